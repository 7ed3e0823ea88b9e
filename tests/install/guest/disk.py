"""Builds what every guest starts from: Debian 12 with containerd and kubelet, and without Trine.

All lies in `cache()`. A result gets its name only once it is whole, so a build may be stopped.
"""

import hashlib
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.install.guest import images
from tests.support import programs

KUBERNETES = "1.34.3"
ADDRESS = "10.0.0.1"
INSIDE = Path(__file__).with_name("inside")
PACKAGES = """
    linux-image-cloud-amd64 zstd systemd-sysv udev dbus kmod e2fsprogs procps iproute2 iptables
    conntrack ethtool containerd runc containernetworking-plugins podman busybox-static
    python3 python3-venv ca-certificates curl openssl
"""
UNWANTED_UNITS = """
    apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service getty.target cni-dhcp.service
    cni-dhcp.socket podman.service podman.socket podman-auto-update.service
    podman-auto-update.timer podman-restart.service
"""
_WHILE_INSTALLING = {
    "usr/sbin/policy-rc.d": "#!/bin/sh\nexit 101\n",
    "etc/dpkg/dpkg.cfg.d/build": "force-unsafe-io\n",
    "etc/initramfs-tools/conf.d/small": "MODULES=list\nCOMPRESS=zstd\n",
    "usr/share/initramfs-tools/modules.d/guest": "virtio_pci\nvirtio_blk\next4\n",
}


class Base(NamedTuple):
    kernel: Path
    initrd: Path
    disk: Path
    images: Path
    """A directory of the OCI archives that kubeadm needs."""


def cache() -> Path:
    return programs.cache().with_name("guest")


def base(say) -> Base:
    """Return the base, which is built anew whenever one of the files that describe it changes."""
    recipe = [Path(__file__), Path(images.__file__), *_files(INSIDE / "root")]
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in recipe)).hexdigest()
    directory = cache() / f"base-{digest[:8]}"
    made = Base(*(directory / name for name in ("vmlinuz", "initrd", "disk.raw", "images")))
    if not directory.exists():
        debian, kubernetes = _debian(say), _kubernetes(say)
        say("building the guest's disk and the images of Kubernetes")
        for outdated in cache().glob("base-*"):
            shutil.rmtree(outdated)
        with making(directory) as work:
            _build(debian, kubernetes, Base(*(work / path.name for path in made)))
    return made


@contextmanager
def making(directory):
    """Yield an empty directory, which becomes `directory` if the block succeeds."""
    work = directory.with_name(f"{directory.name}.unfinished")
    if work.exists():
        shutil.rmtree(work)
    work.mkdir(parents=True)
    yield work
    work.rename(directory)


def run(*command, **options):
    """Run a program of the build with mounts of its own: debootstrap's must not outlive it."""
    done = subprocess.run(
        ["unshare", "--mount", *command], text=True, umask=0o022,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options,
    )  # fmt: skip
    assert done.returncode == 0, f"{command}\n{done.stdout[-4000:]}"


def _debian(say):
    minimal = cache() / "debian"
    full = cache() / f"debian-{hashlib.sha256(PACKAGES.encode()).hexdigest()[:8]}"
    if not minimal.exists():
        say("fetching Debian 12")
        with making(minimal) as root:
            run("debootstrap", "--variant=minbase", "bookworm", root)
    if not full.exists():
        say("installing Linux, systemd and containerd")
        with making(full) as root:
            run("cp", "-aT", minimal, root)
            for name in ("hosts", "resolv.conf"):
                shutil.copy(Path("/etc", name), root / "etc")
            for name, text in _WHILE_INSTALLING.items():
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                (root / name).write_text(text)
                (root / name).chmod(0o755)
            install = f"apt-get install -y --no-install-recommends {' '.join(PACKAGES.split())}"
            _within(root, f"mount -t proc proc /proc; apt-get update; {install}; apt-get clean")
            for name in _WHILE_INSTALLING:
                (root / name).unlink()
    return full


def _kubernetes(say):
    directory = cache() / f"kubernetes-{KUBERNETES}"
    if not directory.exists():
        say(f"fetching Kubernetes {KUBERNETES}")
        with making(directory) as work:
            mamba = work / "mamba"
            run(
                *("micromamba", "create", "--yes", "--no-deps", "--root-prefix", mamba),
                *("--prefix", mamba / "env", "--override-channels", "--channel", "conda-forge"),
                *(f"kubernetes-{part}={KUBERNETES}" for part in ("server", "node", "client")),
                env={**os.environ, "CONDA_PKGS_DIRS": str(mamba / "packages")},
            )
            for name in ("kubeadm", "kubelet", "kubectl", *images.CONTROL_PLANE):
                shutil.copy(mamba / "env/bin" / name, work)
            shutil.rmtree(mamba)
    return directory


def _build(debian, kubernetes, made):
    root = made.disk.with_name("root")
    run("cp", "-aT", debian, root)
    for path in _files(INSIDE / "root"):
        target = root / path.relative_to(INSIDE / "root")
        run("install", "-D", "--mode=u=rwX,go=rX", path, target)
    for name in ("kubeadm", "kubelet", "kubectl"):
        shutil.copy(kubernetes / name, root / "usr/bin")
    for program in (programs.ETCDCTL, programs.ETCDUTL):
        shutil.copy(program.path(), root / "usr/local/bin")
    # The guest knows no server: neither a package source nor a resolver.
    _within(
        root,
        f"""
        rm -r /var/lib/apt/lists/*; : >/etc/apt/sources.list; : >/etc/resolv.conf
        echo a >/etc/hostname; printf '127.0.0.1 localhost\\n{ADDRESS} a\\n' >/etc/hosts
        echo '/dev/vda / ext4 defaults 0 1' >/etc/fstab
        systemctl enable dummy-network agent; systemctl disable containerd
        systemctl mask {" ".join(UNWANTED_UNITS.split())}
        """,
    )
    shutil.copy(*root.glob("boot/vmlinuz-*"), made.kernel)
    shutil.copy(*root.glob("boot/initrd.img-*"), made.initrd)
    eager = "lazy_itable_init=0,lazy_journal_init=0"
    run("mke2fs", "-t", "ext4", "-E", eager, "-d", root, made.disk, "16G")
    images.write_all(made.images, kubernetes, programs.ETCD.path(), root / "bin/busybox")
    shutil.rmtree(root)


def _within(root, script):
    environment = {"PATH": "/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive"}
    run("chroot", root, "sh", "-ec", script, env=environment)


def _files(directory):
    return sorted(path for path in directory.rglob("*") if path.is_file())
