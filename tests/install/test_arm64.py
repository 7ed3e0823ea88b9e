"""The package and the image for arm64, under emulation. Its speed is not measured.

With PACKAGE_OUT of an earlier build, the tests use the results in its folder `arm64`.
"""

import json
import os
import platform
import shutil
import socket
import subprocess
import sys
import time
from base64 import b64encode
from contextlib import ExitStack, contextmanager
from importlib.metadata import version
from random import Random
from urllib.request import ProxyHandler, build_opener

import pytest

from server.version import TRINE_VERSION
from tests.support.sources import CHECKOUT

TOOLS = ("qemu-aarch64-static", "aarch64-linux-gnu-gcc")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(platform.machine() != "x86_64", reason="the other members need x86-64"),
    pytest.mark.skipif(
        not all(map(shutil.which, TOOLS)),
        reason="apt-get install qemu-user-static gcc-aarch64-linux-gnu libc6-dev-arm64-cross",
    ),
]
PATIENCE_S = 240
PYTHON = "/usr/lib/trine/bin/python"


def build(places, kind, result):
    out = places.out / "arm64"
    if not (out / result).exists():
        given = {"PACKAGE_OUT": out, "PACKAGE_ROOT": f"{places.clean_root}-arm64"}
        given = {**os.environ, **given, "PACKAGE_ARCH": "arm64"}
        subprocess.run([CHECKOUT / ".ci/package", kind], env=given, check=True)
    return out / result


@pytest.fixture(scope="module")
def root(places, tmp_path_factory):
    """The package and what it depends on, unpacked: their scripts take minutes under emulation."""
    root, package = tmp_path_factory.mktemp("arm64"), build(places, "deb", "trine.deb")
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    fetch = ["debootstrap", "--download-only", "--arch=arm64", "--variant=minbase"]
    subprocess.run([*fetch, "--include=python3", release, root], check=True)
    for each in (*root.glob("var/cache/apt/archives/*.deb"), package):
        subprocess.run(["dpkg-deb", "--extract", each, root], check=True)
    (root / "var/lib/trine").mkdir(exist_ok=True)
    return root


def emulated(root, *command):
    mounts = 'mount --rbind /proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" "$@"'
    clean = ["env", "-i", "PATH=/usr/bin:/bin"]
    return [CHECKOUT / ".ci/packaging/emulated", "sh", "-ec", mounts, root, *clean, *command]


def free_url():
    with socket.create_server(("127.0.0.1", 0)) as sock:
        return f"http://127.0.0.1:{sock.getsockname()[1]}"


def call(url, path, **fields):
    """Call the gateway, again and again until the member answers."""
    ends = time.monotonic() + PATIENCE_S
    while True:
        try:
            opener = build_opener(ProxyHandler({}))
            with opener.open(f"{url}/v3/{path}", json.dumps(fields).encode(), 30) as answer:
                return json.load(answer)
        except OSError:
            if time.monotonic() > ends:
                raise
            time.sleep(0.5)


def write(url, seed):
    """Write versions of several sizes that resemble each other, and delete one key."""
    chance = Random(seed)
    for number in range(40):
        value = Random(number % 8).randbytes(5 ** (number % 8)) + chance.randbytes(3)
        key = b64encode(b"/registry/pods/%d" % (number % 8)).decode()
        call(url, "kv/put", key=key, value=b64encode(value).decode())
    call(url, "kv/deleterange", key=key)


def content(url):
    """Return all keys, and the hash of their history."""
    keys = call(url, "kv/range", key="AA==", range_end="AA==")
    revision = keys["header"]["revision"]
    return revision, keys["kvs"], call(url, "maintenance/hashkv", revision=revision)["hash"]


@contextmanager
def member(root, name, peer_url, *flags, is_arm64):
    url, data = free_url(), f"var/lib/trine/{name}"
    flags += (f"--name={name}", f"--listen-client-urls={url}", "--election-timeout=5000")
    flags += (f"--listen-peer-urls={peer_url}", f"--initial-advertise-peer-urls={peer_url}")
    if is_arm64:
        command = emulated(root, "trine", "serve", f"--data-dir=/{data}", *flags)
    else:
        trine = os.path.join(os.path.dirname(sys.executable), "trine")
        command = [trine, "serve", f"--data-dir={root / data}", *flags]
    with subprocess.Popen(command) as process:
        try:
            yield url
            process.terminate()
            assert process.wait(PATIENCE_S) == 0
        finally:
            process.kill()


def test_each_architecture_opens_the_directory_of_the_other(root):
    peer_url, left = free_url(), None
    for seed, is_arm64 in enumerate((False, True, False)):
        with member(root, "alone", peer_url, is_arm64=is_arm64) as url:
            assert left is None or content(url) == left
            write(url, seed)
            left = content(url)


def test_it_forms_a_cluster_with_two_members_of_x86_64(root):
    peers = {name: free_url() for name in ("arm", "b", "c")}
    listed = "--initial-cluster=" + ",".join(map("=".join, peers.items()))
    with ExitStack() as stack:
        urls = [
            stack.enter_context(member(root, name, url, listed, is_arm64=name == "arm"))
            for name, url in peers.items()
        ]
        for seed, url in enumerate(urls):
            write(url, seed)
        first, *others = map(content, urls)
        assert others == [first, first]


def test_the_c_module_passes_its_tests(root):
    told = subprocess.check_output(emulated(root, "trine", "version"), text=True)
    assert "Wire: native" in told.splitlines()
    # Without the checkout's sources, so the tests import the package.
    skipped = shutil.ignore_patterns("__pycache__")
    shutil.copytree(CHECKOUT / "tests", root / "check/tests", ignore=skipped)
    shutil.copy(CHECKOUT / "pyproject.toml", root / "check")
    tools = [f"{name}=={version(name)}" for name in ("pytest", "pytest-xdist", "hypothesis")]
    wheels = [f"--platform=manylinux{each}_aarch64" for each in ("2014", "_2_17", "_2_28")]
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--only-binary=:all:", *wheels]
    subprocess.run([*pip, f"--target={root}/check/tools", *tools], check=True)
    inside = ["env", "--chdir=/check", "PYTHONPATH=/check/tools", PYTHON, "-m", "pytest"]
    # That one compiles the module again, and the root has no compiler.
    chosen = ["tests/native", "-k", "not test_sanitizers_find_nothing"]
    subprocess.run(emulated(root, *inside, "-rs", *chosen), check=True)


def test_the_image_runs(places, tmp_path):
    subprocess.run(
        ["tar", "-xf", build(places, "image", "trine-image.tar")], cwd=tmp_path, check=True
    )
    image = f"--image=.:localhost/trine:{TRINE_VERSION}"
    subprocess.run(["umoci", "unpack", image, "bundle"], cwd=tmp_path, check=True)
    config = json.loads((tmp_path / "bundle/config.json").read_text())
    assert config["annotations"]["org.opencontainers.image.architecture"] == "arm64"
    command = emulated(tmp_path / "bundle/rootfs", *config["process"]["args"][:-1], "version")
    assert "Wire: native" in subprocess.check_output(command, text=True).splitlines()
