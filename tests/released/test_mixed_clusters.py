"""Members of an earlier release and of this one work in one cluster, and can replace each other.

The clients' history is checked as in `tests/cluster`: no acknowledged write is lost, no read is
stale, and all members have the same hash.

    pytest tests/released/test_mixed_clusters.py          three members, under half a minute
    pytest tests/released/test_mixed_clusters.py --slow   all workloads too, by `trine jepsen`
"""

import json
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from server.version import TRINE_BUILD
from tests.cluster.test_leader_faults import MEBIBYTES, passed
from tests.cluster.trial import CLIENTS, under_load
from tests.released.checkout import COMMITS, PREVIOUS, AbsentError, lay_out
from tests.released.observing import hash_of
from tests.support.clusters import Cluster, running
from tests.support.command import trine
from tests.support.members import CHECKOUT, Member
from tests.support.samples import sample
from tests.support.waiting import until

pytestmark = pytest.mark.full

TODAY = CHECKOUT
JEPSEN = (sys.executable, "-m", "server.main", "jepsen", "run")
PATIENCE_S = 900


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a checkout of the first release."""
    try:
        return lay_out(tmp_path_factory.mktemp("released"))
    except AbsentError as error:
        pytest.skip(str(error))


@pytest.mark.parametrize("clients", sample([4, CLIENTS], in_ci=1))
def test_members_are_upgraded_one_by_one_and_back_before_the_last(
    released: Path, tmp_path: Path, clients: int
) -> None:
    checkouts = (released, TODAY, released)
    with under_load(tmp_path, 3, seed=6, clients=clients, checkouts=checkouts) as trial:
        trial.kill_leader()
        trial.restart(2, TODAY)
        trial.kill_leader()
        for number in (1, 2):
            trial.restart(number, released)
        trial.kill_leader()
        for number in range(3):
            trial.restart(number, TODAY)
        trial.kill_leader()
        passed(trial, tmp_path)


@pytest.mark.parametrize(
    ("release", "reported"),
    [(PREVIOUS, PREVIOUS), pytest.param("0.1.1", "0.1.0", marks=pytest.mark.slow)],
)
def test_members_of_a_release_work_beside_this_one_and_are_told_apart(
    tmp_path: Path, release: str, reported: str
) -> None:
    try:
        previous = lay_out(tmp_path / "previous", release)
    except AbsentError as error:
        pytest.skip(str(error))
    with under_load(tmp_path, 3, seed=7, clients=2, checkouts=(previous, TODAY, previous)) as trial:
        old, new, _ = trial.cluster.members
        assert [each["version"] for each in new.log_lines("starting trine")] == [TRINE_BUILD]
        (was,) = (each["version"] for each in old.log_lines("starting trine"))
        assert was.partition("+")[0] == reported
        for member, build in ((old, was), (new, TRINE_BUILD)):
            assert member.metrics()[f'trine_version{{version="{build}"}}'] == 1
            doctor = partial(trine, "doctor", f"--endpoints={member.endpoint}")
            mixed = f"Members run different releases: {was}, {TRINE_BUILD}."
            until(lambda: mixed in doctor().out, "the doctor sees one release")  # noqa: B023
        status = trine("status", f"--endpoints={old.endpoint},{new.endpoint}", "-wjson")
        shown = None if release == "0.1.1" else was
        assert [each.get("Trine") for each in json.loads(status.out)] == [shown, TRINE_BUILD]
        trial.restart(0, TODAY)
        trial.kill_leader()
        trial.restart(1, previous)
        passed(trial, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("release", COMMITS)
@pytest.mark.parametrize("sends", [True, False], ids=["sends", "receives"])
def test_a_member_of_a_release_exchanges_snapshots_with_this_one(
    tmp_path: Path, release: str, sends: bool
) -> None:
    try:
        old = lay_out(tmp_path / "old", release)
    except AbsentError as error:
        pytest.skip(str(error))
    checkouts = (old, old, TODAY) if sends else (TODAY, TODAY, old)
    with under_load(tmp_path, 3, seed=8, clients=2, checkouts=checkouts) as trial:
        trial.leave_behind(MEBIBYTES, 2)
        assert trial.member(2).log_lines("took over a snapshot")
        assert not trial.member(2).log_lines("discarded a received snapshot")
        passed(trial, None)


def test_new_and_upgraded_members_answer_with_the_hash_of_a_released_one(
    released: Path, etcdctl: Path, tmp_path: Path
) -> None:
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    old, upgraded, _ = cluster.members
    old.checkout = upgraded.checkout = released
    with running(cluster):
        cluster.ctl(old, "put", "key", "value")
        expected = {str(hash_of(old.endpoint))}
        assert cluster.hashes() == expected
        old.kill()
        upgraded.checkout = TODAY
        for _ in range(2):
            upgraded.kill()
            upgraded.start()
            assert cluster.hashes() == expected


def test_the_management_database_is_written_only_after_the_last_upgrade(
    released: Path, etcdctl: Path, tmp_path: Path
) -> None:
    def recorded(member: Member) -> str:
        where = ("--database=k8sd", f"--data-dir={member.directory}")
        return trine("sql", *where, "-wcsv", "SELECT count(*) FROM backups").out.split()[-1]

    def upgrade(member: Member, *flags: str) -> None:
        member.stop()
        member.checkout = TODAY
        member.start(*flags)

    cluster = Cluster.of(tmp_path, etcdctl, 2)
    new, old = cluster.members
    new.checkout = old.checkout = released
    with running(cluster):
        cluster.ctl(old, "put", "key", "before")
        upgrade(new, "--backup-schedule=@yearly", f"--backup-dir={tmp_path}/backups")
        cluster.ctl(cluster.leader(), "move-leader", f"{cluster.status(new)['id']:x}")
        until(lambda: bool(new.log_lines("finished and verified backup")), "no backup is taken")
        # From now on the upgraded member tries each second to record its backup.
        cluster.ctl(old, "put", "key", "after")
        assert (len(cluster.hashes()), old.is_running(), recorded(new)) == (1, True, "0")
        upgrade(old)
        until(lambda: recorded(new) == recorded(old) == "1", "the backup is not recorded")


@pytest.mark.slow
def test_a_lost_disk_that_waits_for_the_upgrade_is_told_in_log_and_doctor(
    released: Path, etcdctl: Path, tmp_path: Path
) -> None:
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    old, new, lost = cluster.members
    old.checkout = released
    with running(cluster):
        cluster.ctl(lost, "put", "key", "value")
        cluster.wait_equal()
        lost.kill()
        shutil.rmtree(lost.directory)
        lost.start(wait=False)
        until(lambda: "complete the upgrade" in new.log_text(), "the log does not tell")
        doctor = partial(trine, "doctor", f"--endpoints={new.endpoint}")
        until(lambda: "while release 0.1.0 runs on m1" in doctor().out, "the doctor does not tell")
        assert "firewall" not in doctor().out


@pytest.mark.slow
def test_all_workloads_pass_while_builds_change(released: Path, tmp_path: Path) -> None:
    out = tmp_path / "run"
    builds = (f"--server=trine:{released}", f"--upgrade-to=trine:{CHECKOUT}")
    words = ("--workload=all", "--nemesis=upgrade,kill", "--seed=1", "--time=90", f"--out={out}")
    done = subprocess.run(
        [*JEPSEN, *builds, *words], cwd=CHECKOUT, capture_output=True, text=True, check=False,
        timeout=PATIENCE_S,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    notes = " ".join(json.loads((out / "results.json").read_text())["notes"])
    assert "upgrade mix" in notes
    assert "upgrade roll" in notes
