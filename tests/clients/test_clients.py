"""Clients of etcd from PyPI and npm get from Trine what they got from etcd 3.7.3.

Each runs in an environment of its own, made for the test: a script beside this file prints what it
got, and etcd's answers are below. A script also runs by itself, on any server:

    python tests/clients/use_patroni.py 127.0.0.1:2379

    pytest tests/clients            the scripts beside this file
    pytest tests/clients --slow     and the suite that etcd3gw ships
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import venv
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.members import Member, running, trine

pytestmark = pytest.mark.peer

HERE = Path(__file__).parent
RUN_S = 300

TOLD = {
    "use_etcd3_py.py": """\
put True
get b'1'
txn True b'2'
watch True [('PUT', b'w', b'x'), ('DELETE', b'w', None)]
lease True
revoked None
lock True
""",
    "use_aetcd.py": """\
get b'1'
txn True b'2'
watch [('PUT', b'w', b'x'), ('DELETE', b'w', b'')]
lease True
revoked None
lock True
""",
    "use_python_etcd3.py": """\
get b'1'
txn True b'2'
watch [('PutEvent', b'x'), ('DeleteEvent', b'')]
lease True [b'leased']
revoked None
lock True
""",
    "use_patroni.py": """\
initialize True False
members ['a', 'b']
acquire True False
leader a
renew True
config True {'ttl': 30}
failover True
candidate a b
release True
woken [True] True
free True
acquire True b
clear True
delete True
""",
    "use_etcd3.js": """\
get 1
txn true 2
watch put x, delete 
lease 1
revoked null
lock 1
elected me
""",  # noqa: W291  # a deleted key has no value
}

PACKAGES = {
    "use_etcd3_py.py": ["etcd3-py==0.1.6"],
    "use_aetcd.py": ["aetcd==1.0.0"],
    "use_python_etcd3.py": ["etcd3==0.12.0", "protobuf==3.20.3"],
    "use_patroni.py": ["patroni[etcd3,psycopg3]==4.1.5"],
}


def finished(*command: str | Path, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=RUN_S)


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    with running(trine(tmp_path_factory.mktemp("clients") / "a")) as member:
        yield member


@pytest.fixture(scope="module")
def installs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Future[Path]]]:
    """By script, the directory of its client. All install at once: they wait for the network."""
    with ThreadPoolExecutor(len(TOLD)) as pool:
        started = {
            script: pool.submit(from_pypi, tmp_path_factory.mktemp("pypi"), *packages)
            for script, packages in PACKAGES.items()
        }
        yield started | {"use_etcd3.js": pool.submit(from_npm, tmp_path_factory.mktemp("npm"))}


def from_pypi(directory: Path, *packages: str) -> Path:
    """Make a Python environment with packages."""
    # A pip of its own, and bytecode of modules that no script imports, would take most time.
    venv.create(directory, symlinks=True)
    pip = (sys.executable, "-m", "pip", "--python", directory / "bin/python")
    require(finished(*pip, "install", "-q", "--no-compile", "--use-pep517", *packages))
    return directory


def from_npm(directory: Path) -> Path:
    if shutil.which("npm") is None:
        pytest.skip("no npm")
    flags = ("--silent", "--no-audit", "--prefer-offline")
    require(finished("npm", "install", *flags, "--prefix", directory, "etcd3@1.1.2"))
    return directory


def require(installed: subprocess.CompletedProcess[str]) -> None:
    if installed.returncode:
        pytest.skip(f"not installed: {(installed.stdout + installed.stderr)[-500:]}")


@pytest.mark.parametrize("script", PACKAGES)
def test_a_client_of_pypi(script: str, installs: dict[str, Future[Path]], member: Member) -> None:
    done = finished(installs[script].result() / "bin/python", HERE / script, member.endpoint)
    assert done.stdout == TOLD[script], done.stderr


def test_the_client_of_npm(installs: dict[str, Future[Path]], member: Member) -> None:
    script = Path(shutil.copy(HERE / "use_etcd3.js", installs["use_etcd3.js"].result()))
    done = finished("node", script, member.endpoint)
    assert done.stdout == TOLD[script.name], done.stderr


@pytest.mark.slow
def test_the_suite_of_etcd3gw(member: Member, tmp_path: Path) -> None:
    python = from_pypi(tmp_path / "env", "etcd3gw==2.8.0", "oslotest", "pytest") / "bin/python"
    done = subprocess.run(
        [python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--pyargs", "etcd3gw"],
        env={
            **os.environ,
            "TOOZ_TEST_HTTP_URL": member.url,
            "TOOZ_TEST_ETCD_PORT": member.endpoint.partition(":")[2],
        },
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=RUN_S,
    )
    assert re.search(r"^39 passed in", done.stdout, re.M), done.stdout
