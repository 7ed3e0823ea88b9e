"""The restore drill: each backup of a jepsen run restores to a state that the cluster was in.

The cluster's states come from the events that the run's witnesses saw, not from its files.
"""

import shutil
import subprocess
import sys
from random import Random

import grpc
import pytest

from jepsen.checkers.witnesses import is_witness
from server.destinations.catalogue import backups_among
from server.destinations.destination import Directory
from sim.client_wire import words
from sim.histories.history_file import read_history
from sim.histories.ops import Range
from tests.support import command
from tests.support.members import CHECKOUT, running, trine

SEED = 1
EVERYTHING = Range("\0", "\0")


@pytest.mark.slow
def test_backups_at_random_moments_restore_to_states_that_clients_saw(tmp_path):
    backups, out = tmp_path / "backups", tmp_path / "run"
    seconds = ",".join(map(str, Random(SEED).sample(range(60), 20)))
    flags = (f"schedule={seconds} * * * * *", f"dir={backups}", "retention=0")
    run = [sys.executable, "-m", "server.main", "jepsen", "run", "--workload=all", "--nemesis=kill"]
    run += ["--time=420", "--fault-interval=20", "--rate=40", "--loopback", "--links=direct"]
    run += [f"--seed={SEED}", f"--out={out}"]
    run += [f"--server-flag=--backup-{flag}" for flag in flags]
    subprocess.run(run, cwd=CHECKOUT, check=True)
    history = read_history(out / "history.jsonl")
    witnessed = (seen for one in filter(is_witness, history.watchers) for seen in one.seen)
    changes = {(each.kv.mod, each.kv.key): each for seen in witnessed for each in seen.events}
    events = [changes[place] for place in sorted(changes)]
    taken = backups_among(Directory(str(backups)).files())
    taken = [each for each in taken if 1 < each.revision < events[-1].kv.mod]
    planted_found = 0
    for backup in taken:
        found = restored(backups / backup.name, backup.revision, tmp_path / backup.name[:-3])
        assert found == state_at(events, backup.revision), backup.name
        # The control: a backup that is one revision off must not pass.
        planted_found += found != state_at(events, backup.revision - 1)
    kills = [fault.detail for fault in history.faults if fault.on]
    of_leaders = sum(detail.endswith(("leader", "all")) for detail in kills)
    print(f"{len(taken)} backups restored; {len(kills)} kills, {of_leaders} with the leader")
    assert (len(taken) >= 20, of_leaders >= 3, planted_found) == (True, True, len(taken))
    logs = "".join(path.read_text() for path in (out / "members").glob("*.log"))
    assert "it restores to" not in logs, "a member's own verification failed"


def state_at(events, revision):
    """Return the live keys at a revision, with values, revisions, versions and leases."""
    last = {event.kv.key: event for event in events if event.kv.mod <= revision}
    return sorted(event.kv for event in last.values() if event.kind == "put")


def restored(file, revision, directory):
    """Restore a backup as an operator does, start a member on it, and return all its keys."""
    assert command.trine("snapshot", "restore", str(file), f"--data-dir={directory}").code == 0
    # At the restored revision, because leases expire from the start on.
    read = EVERYTHING._replace(rev=revision + 1_000_000_000)
    method, request = words.request(read)
    with running(trine(directory)) as member, grpc.insecure_channel(member.endpoint) as channel:
        answer = channel.unary_unary(method)(request, timeout=60)
    shutil.rmtree(directory)
    return list(words.result(read, [answer]).kvs)
