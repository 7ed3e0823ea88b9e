"""Options for the etcdctl that is tested, and for the etcd that is compared with Trine.

    pytest tests/etcdctl                           3.7, of .ci/peers; with --slow also 3.5
    pytest tests/etcdctl --etcdctl DIR/etcdctl     this one; compared with the etcd beside it

Environment variables have the same effect: TRINE_ETCDCTL=PATH, and TRINE_ETCD36=PATH for another
etcd.
"""

import os
import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from attrs import frozen

from tests.etcdctl.normal import normal
from tests.etcdctl.run import Ctl, Step
from tests.etcdctl.table import SCRIPTS
from tests.etcdctl.verbs import VERBS, Verb
from tests.support.members import Member, etcd, running, trine_with_peers
from tests.support.programs import ETCDCTL, OLD_ETCD
from tests.support.samples import sample

assert SCRIPTS, "importing them enters their verbs"

CHEAP = "--bcrypt-cost=4"
newest_only = pytest.mark.parametrize("etcdctl", ["3.7"], indirect=True, scope="session")
"""For a test of Trine in which etcdctl is only a means."""


@frozen
class Tools:
    """An etcdctl and the etcd to compare with."""

    etcdctl: Path
    etcd: Path
    version: tuple[int, int]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("etcdctl").addoption("--etcdctl", help="path of the etcdctl to be tried")


@pytest.fixture(scope="session", params=sample(["3.7", "3.5"], in_ci=1))
def etcdctl(request: pytest.FixtureRequest) -> Path:
    """Return the etcdctl to test: that of each release, or only the one that --etcdctl names."""
    given = request.config.getoption("--etcdctl", default=None)
    if request.param == "3.7":
        return Path(given) if given else ETCDCTL.path()
    if given or os.environ.get("TRINE_ETCDCTL") or os.environ.get("TRINE_ETCD36"):
        pytest.skip("another etcdctl or etcd is given")
    return OLD_ETCD.path().with_name("etcdctl")


@pytest.fixture(scope="session")
def tools(etcdctl: Path) -> Tools:
    beside = os.environ.get("TRINE_ETCD36") or etcdctl.with_name("etcd")
    told = subprocess.run([etcdctl, "version"], capture_output=True, text=True, check=True).stdout
    major, minor = told.split()[2].split(".")[:2]
    return Tools(etcdctl, Path(beside), (int(major), int(minor)))


def play(tools: Tools, member: Member, directory: Path, verbs: Sequence[Verb]) -> list[list[Step]]:
    """Run every verb on one running member, one after another; return their steps, normalised."""
    played: list[list[Step]] = []
    directory.mkdir(parents=True)
    for each in verbs:
        is_trine = member.name == "trine"
        ctl = Ctl(tools.etcdctl, member.endpoint, directory, tools.version, is_trine)
        each.script(ctl)
        played.append(normal(ctl.steps))
    return played


Transcripts = dict[str, tuple[list[Step], list[Step]]]


@pytest.fixture(scope="session")
def transcripts(
    request: pytest.FixtureRequest, tools: Tools, tmp_path_factory: pytest.TempPathFactory
) -> Transcripts:
    """Return, by verb, what etcdctl printed against etcd and against Trine."""
    root = tmp_path_factory.mktemp("etcdctl")
    slow = bool(request.config.getoption("--slow"))
    verbs = [each for each in VERBS if each.since <= tools.version and slow >= each.is_slow]
    with (
        running(etcd(tools.etcd, root / "etcd", CHEAP)) as peer,
        running(trine_with_peers(root / "trine", CHEAP)) as own,
        ThreadPoolExecutor(2) as pool,
    ):
        sides = [
            pool.submit(play, tools, member, root / f"in-{member.name}", verbs)
            for member in (peer, own)
        ]
        of_etcd, of_trine = (side.result() for side in sides)
    return {
        each.name: (theirs, ours)
        for each, theirs, ours in zip(verbs, of_etcd, of_trine, strict=True)
    }
