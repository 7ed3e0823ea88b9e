"""Makes the images that kubeadm asks for, from programs alone: the guest can pull none.

They are named localhost/NAME:TAG. Layers are not compressed, since an emulated CPU unpacks slowly.
"""

import hashlib
import io
import json
import subprocess
import tarfile
from pathlib import Path

CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
# conda-forge's programs name the loader, and some the C library.
_LIBRARIES = (
    "lib64/ld-linux-x86-64.so.2",
    *(f"lib/x86_64-linux-gnu/lib{name}" for name in ("c.so.6", "pthread.so.0", "resolv.so.2")),
    "lib/x86_64-linux-gnu/libdl.so.2",
)
# The health check of `kubeadm upgrade` runs `pause -v`, and waits for its end.
_PAUSE = '[ "$1" != -v ] || exit 0; trap exit TERM INT; busybox sleep 2147483647 & wait'


def write_all(directory: Path, kubernetes: Path, etcd: Path, busybox: Path) -> None:
    """Write an OCI archive for each. Those of the add-ons, which never run, are copies of pause."""
    kubeadm = kubernetes / "kubeadm"
    version = subprocess.check_output([kubeadm, "version", "--output=short"], text=True).strip()
    flags = [f"--kubernetes-version={version}", "--image-repository=localhost"]
    references = subprocess.check_output([kubeadm, "config", "images", "list", *flags], text=True)
    programs = {"etcd": etcd} | {name: kubernetes / name for name in CONTROL_PLANE}
    directory.mkdir()
    for reference in references.split():
        name = reference.removeprefix("localhost/").partition(":")[0]
        if name in programs:
            files = {path: Path("/", path).read_bytes() for path in _LIBRARIES}
            files[f"usr/local/bin/{name}"] = programs[name].read_bytes()
            entry_point = None
        else:
            files = {"usr/local/bin/busybox": busybox.read_bytes()}
            entry_point = ["busybox", "sh", "-c", _PAUSE, "pause"]
        (directory / f"{name}.tar").write_bytes(_image(reference, files, entry_point))


def _image(reference, files, entry_point):
    blobs = {}

    def described(kind, content):
        digest = hashlib.sha256(content).hexdigest()
        blobs[f"blobs/sha256/{digest}"] = content
        media_type = f"application/vnd.oci.image.{kind}"
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}

    layer = described("layer.v1.tar", _tar(files))
    config = _json(
        architecture="amd64",
        os="linux",
        config={"Env": ["PATH=/usr/local/bin"], "Entrypoint": entry_point},
        rootfs={"type": "layers", "diff_ids": [layer["digest"]]},
    )
    manifest = _json(schemaVersion=2, config=described("config.v1+json", config), layers=[layer])
    name = {"annotations": {"io.containerd.image.name": reference}}
    index = _json(schemaVersion=2, manifests=[described("manifest.v1+json", manifest) | name])
    return _tar({"oci-layout": _json(imageLayoutVersion="1.0.0"), "index.json": index, **blobs})


def _json(**fields):
    return json.dumps(fields).encode()


def _tar(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()
