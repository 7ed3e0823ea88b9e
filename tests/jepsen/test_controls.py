"""Control runs: real members with one planted bug each, which the right check must find.

A harness that has never failed proves nothing. Each run here must fail, and has a counterpart that
must pass.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from jepsen.environment.disk import why_no_hanging_disks
from jepsen.environment.network import why_no_namespaces
from tests.released.checkout import AbsentError, lay_out
from tests.support.members import CHECKOUT

PATIENCE_S = 900
PASSED, BROKEN = 0, 1

pytestmark = pytest.mark.slow


def classes_of(out: Path, *flags: str, verb: str = "run") -> set[str]:
    """Run the harness; return the classes of its findings, none if the run passed."""
    command = [sys.executable, "-m", "server.main", "jepsen", verb, "--seed=1", f"--out={out}"]
    done = subprocess.run(
        [*command, *flags], cwd=CHECKOUT, capture_output=True, text=True, timeout=PATIENCE_S
    )
    assert done.returncode in (PASSED, BROKEN), done.stdout + done.stderr
    results = json.loads((out / "results.json").read_text(encoding="utf-8"))
    assert results["passed"] is (done.returncode == PASSED)
    return {finding["class"] for finding in results["findings"]}


def test_a_stale_local_read_is_not_linear(tmp_path: Path) -> None:
    flags = ("--planted=any_member_answers_reads", "--workload=register", "--time=15")
    assert "linear/stale-read" in classes_of(tmp_path, *flags)


def test_an_answer_before_the_sync_is_a_lost_write(tmp_path: Path) -> None:
    flags = ("--members=1", "--workload=register,set", "--nemesis=kill", "--time=20")
    bug = classes_of(tmp_path / "bug", "--planted=answers_before_sync", *flags)
    assert "durability/lost-write" in bug
    assert classes_of(tmp_path / "none", "--planted=no_bug", *flags) == set()


def test_a_lost_watch_event_makes_a_watch_unreliable(tmp_path: Path) -> None:
    flags = ("--workload=watch", "--nemesis=kill", "--watchers=12", "--time=30")
    found = classes_of(tmp_path, "--planted=watch_resumes_too_late", *flags)
    assert found & {"watch/resumable", "watch/reliable"}
    assert not {klass for klass in found if klass.startswith("linear/")}


def test_a_follower_that_expires_leases_ends_them_early(tmp_path: Path) -> None:
    flags = ("--planted=followers_expire_leases", "--workload=lease", "--time=30")
    assert classes_of(tmp_path, *flags) == {"lease/early"}


def test_serializable_reads_are_not_linearizable(tmp_path: Path) -> None:
    flags = ("--workload=register", "--time=20")
    assert "linear/stale-read" in classes_of(tmp_path / "strict", "--as-linear", *flags)
    assert classes_of(tmp_path / "plain", *flags) == set()


def test_a_lock_of_a_lease_loses_updates_without_a_fence(tmp_path: Path) -> None:
    flags = ("--workload=lock,fenced", "--time=20")
    assert classes_of(tmp_path, *flags) == {"lock/lost-update"}
    rows = json.loads((tmp_path / "results.json").read_text(encoding="utf-8"))["rows"]
    outcomes = {row["workload"]: row["outcome"] for row in rows if row["check"] == "lock"}
    assert outcomes == {"lock": "fail", "fenced": "pass"}


@pytest.mark.parametrize("nemesis", ["wipe", "rollback"])
def test_a_member_that_votes_after_it_lost_its_data_is_found(nemesis: str, tmp_path: Path) -> None:
    try:
        forgetful = lay_out(tmp_path / "released")
    except AbsentError as error:
        pytest.skip(str(error))
    flags = ("--workload=register,set", f"--nemesis={nemesis}", "--time=30", "--seed=7")
    found = classes_of(tmp_path / "old", f"--server=trine:{forgetful}", *flags)
    assert "faults/broken" in found
    assert classes_of(tmp_path / "new", *flags) == set()


@pytest.fixture
def hasty(tmp_path: Path) -> str:
    """Return the flag for release 0.1.1, which obeys late greetings and leads without its disk."""
    if why_not := why_no_namespaces() or why_no_hanging_disks():
        pytest.skip(why_not)
    try:
        return f"--server=trine:{lay_out(tmp_path / 'released', '0.1.1')}"
    except AbsentError as error:
        pytest.skip(str(error))


def test_a_sound_member_that_gives_up_its_data_is_found(hasty: str, tmp_path: Path) -> None:
    found = classes_of(tmp_path / "run", "outages", hasty, "--count=80", verb="drill")
    assert "faults/gave-up-data" in found


def test_a_leader_that_goes_on_without_its_disk_is_found(hasty: str, tmp_path: Path) -> None:
    flags = ("hanging-disk", "--count=5")
    found = classes_of(tmp_path / "old", *flags, hasty, verb="drill")
    assert "faults/stalled" in found
    assert classes_of(tmp_path / "new", *flags, verb="drill") == set()
