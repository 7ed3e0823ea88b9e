"""Problems that operators had with real members, each as a script that checks the right behaviour.

    pytest tests/operators                            all that take less than a minute
    pytest tests/operators -k readable-files          one
    tests/operators/cases/readable-files              by hand, with trine and etcdctl on the PATH
    SERVER=etcd tests/operators/cases/readable-files  the same with etcd, if the script can

A script begins with a comment on what happened and what is right. It makes its own directory and
members, and exits with 0 (right), 1 (wrong) or 2 (it could not be set up); its last line says what
it saw. The scripts mostly wait, so several run at a time: all selected ones start with the first
test.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Generator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from pathlib import Path

import pytest
from attrs import frozen

from tests.support.programs import OLD_ETCD, OLDEST_ETCD
from tests.support.sources import CHECKOUT

CASES = Path(__file__).parent / "cases"
AT_A_TIME = 6
PATIENCE_S = 300
RIGHT, WRONG = 0, 1
SLOW = frozenset(
    {
        "full-btrfs-member-starts",
        "full-btrfs-member-stops-reading",
        "full-disk-after-a-clean-stop",
        "leader-whose-disk-hangs",
        "recover-with-a-mounted-journal",
        "refused-puts-use-up-the-reserve",
        "snapshot-needs-room-on-the-leader",
        "stop-as-process-1",
    }
)
"""These need root, and are skipped without it."""
AS_ROOT = SLOW | {
    "ipv6-client-of-0.0.0.0",
    "kubeadm-directory-of-user-etcd",
    "own-url-by-another-name",
    "restore-drops-tls",
}
"""So do those with a namespace of their own, or with another owner of their files."""


@frozen
class Outcome:
    """The exit code of a script, and its last line."""

    code: int
    said: str


def run(case: str, etcdctl: Path) -> Outcome:
    """Run a script against this checkout, with the programs beside etcdctl on its PATH."""
    tools = f"{etcdctl.parent}:{Path(sys.executable).parent}"
    paths = {"PATH": f"{tools}:{os.environ['PATH']}", "PYTHONPATH": str(CHECKOUT)}
    paths |= {"OLD_ETCD": str(OLD_ETCD.path()), "ETCD34": str(OLDEST_ETCD.path().parent)}
    script = subprocess.Popen(
        [str(CASES / case)], env={**os.environ, **paths}, stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL, text=True, errors="replace", start_new_session=True,
    )  # fmt: skip
    with script:
        try:
            said, _ = script.communicate(timeout=PATIENCE_S)
        except subprocess.TimeoutExpired:
            # On SIGTERM the script ends its members.
            os.killpg(script.pid, signal.SIGTERM)
            said = f"no end after {PATIENCE_S} s"
    return Outcome(script.returncode, (said.strip().splitlines() or ["nothing"])[-1])


@pytest.fixture(scope="module")
def outcomes(
    request: pytest.FixtureRequest, etcdctl: Path
) -> Generator[Mapping[str, Future[Outcome]]]:
    """Run all scripts that this session selects, several at a time; return their outcomes."""
    asked = [
        item.callspec.params["case"]
        for item in request.session.items
        if isinstance(item, pytest.Function) and item.path == request.path
        if hasattr(item, "callspec") and not item.get_closest_marker("skip")
    ]
    with ThreadPoolExecutor(AT_A_TIME) as pool:
        yield {case: pool.submit(run, case, etcdctl) for case in asked}
        pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(path.name, marks=[pytest.mark.slow] if path.name in SLOW else [])
        for path in sorted(CASES.iterdir())
    ],
)
def test_a_member_does_right(
    case: str, etcdctl: Path, outcomes: Mapping[str, Future[Outcome]]
) -> None:
    if case in AS_ROOT and os.geteuid():
        pytest.skip("it needs root")
    outcome = outcomes[case].result()
    if outcome.code != RIGHT:
        # Scripts have time limits: one that failed runs again alone, without load from the others.
        wait(outcomes.values())
        outcome = run(case, etcdctl)
    assert outcome.code in (RIGHT, WRONG), f"the set-up failed: {outcome.said}"
    assert outcome.code == RIGHT, outcome.said
