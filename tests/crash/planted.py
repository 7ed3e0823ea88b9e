"""Bugs that are put into a member, to prove that the crash tests find them.

Each bug only changes the moment at which something happens; the rest is the shipped code.
"""

from collections.abc import Callable, Sequence

from net.event_loop.driver import Driver
from net.raft import replicator as raft
from sim.environment.single_member import Plant

__all__ = ["Plant", "answers_before_sync", "drops_early", "switches_early"]


def answers_before_sync(driver: Driver) -> None:
    """Treat written data as durable: the answer does not wait for fdatasync."""
    persist = driver.persist_all

    def hasty(writes: Sequence[raft.Persist]) -> int:
        refused = persist(writes)
        if not refused:
            driver._raft_inputs += [raft.Persisted(one.sequence) for one in writes if one.sequence]
        return refused

    driver.persist_all = hasty  # type: ignore[method-assign]  # the bug


def drops_early(driver: Driver) -> None:
    """Delete parts of the journal once rows are written, not once they are durable."""
    after = driver.end_turn

    def hasty(now_ms: int) -> None:
        after(now_ms)
        driver._raft_inputs.append(raft.SnapshotTaken(driver.store.applied[0], 0))

    driver.end_turn = hasty  # type: ignore[method-assign]  # the bug


def switches_early(driver: Driver) -> None:
    """Use the next generation, and delete this one, before the frame that records it is durable."""
    append = driver.writer.append_switch

    def hasty(generation: int, index: int, then: Callable[[], None]) -> bool:

        done = append(generation, index, lambda: None)
        if done:
            then()
        return done

    driver.writer.append_switch = hasty  # type: ignore[method-assign]  # the bug
