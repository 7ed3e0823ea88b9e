"""A member that lost data counts against the quorum until it has joined again."""

from net.raft.alone import engine_alone
from net.raft.replicator import Entry, LogBounds
from sim.consensus.raft_checker import RaftChecker
from sim.environment.machines import Machines
from sim.environment.world import World
from sim.fault_injection.budget import Budget

FIRST, SECOND = Entry(1, 1, b"first"), Entry(2, 1, b"second")


def test_an_old_copy_with_the_whole_log_counts_until_the_member_has_a_later_entry() -> None:
    world = World(1)
    disks = {member: {FIRST} for member in (1, 2, 3)}
    voters = {1: True, 2: True, 3: True}
    truth = RaftChecker(
        world, lambda member, entry: entry in disks[member], lambda change: None, dict(voters)
    )
    truth.entries.append(FIRST)
    truth.engines[1] = engine_alone(1, LogBounds())
    machines = Machines(world, 3, 0, start=lambda machine: None, stop=lambda machine: None)
    budget = Budget(truth, machines, 3, lambda: [voters])

    budget.spend(0)
    assert (budget.allows(0), budget.allows(1)) == (True, False)

    truth.entries.append(SECOND)
    assert not budget.allows(1)

    disks[1].add(SECOND)
    assert not budget.allows(1), "the copy may have had the entry before it was committed"

    truth.engines[1] = engine_alone(1, LogBounds(last_index=2, last_term=1), base=(2, 1))
    assert budget.allows(1)
