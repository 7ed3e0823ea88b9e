"""The compactor moves on only once a compaction has been applied."""

from collections.abc import Callable

import pytest
import trio
from trio.testing import MockClock

from core.model.operations import Command, Compact
from core.mvcc.autocompaction import REVISION_INTERVAL_MS
from core.mvcc.state import State
from core.node import Node
from net.observe.telemetry import SILENT
from server.configuration.config import KeepRevisions, Periodic
from server.process.compactor import Compactor
from tests.support.driver_world import CONFIG


class Asked:
    """A port that records the proposed commands."""

    def __init__(self) -> None:
        self.commands: list[Command] = []
        self.verdicts: list[Callable[[bool], None]] = []

    def offer(self, command: Command, then: Callable[[bool], None]) -> None:
        self.commands.append(command)
        self.verdicts.append(then)


class Stage:
    """A leading node at revision 500, and a compactor that keeps 100 of them."""

    def __init__(self) -> None:
        self.setting: KeepRevisions | Periodic = KeepRevisions(100)
        self.port = Asked()
        self.node = Node(State(revision=500), CONFIG)
        self.node.leading_term = 1
        self.looks = 0

    def play(self, act: Callable[["Stage", int], None], looks: int) -> None:
        """Call `act` in the middle of each interval between two checks."""

        async def main() -> None:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(
                    Compactor(
                        self.setting,
                        self.port,
                        self.node,
                        SILENT,
                        now_ms=lambda: round(trio.current_time() * 1000),
                    ).run
                )
                await trio.sleep(REVISION_INTERVAL_MS / 2000)
                for look in range(looks):
                    await trio.sleep(REVISION_INTERVAL_MS / 1000 + 2)
                    act(self, look)
                nursery.cancel_scope.cancel()

        trio.run(main, clock=MockClock(autojump_threshold=0))


def test_a_compaction_that_was_refused_is_proposed_again() -> None:
    def act(stage: Stage, look: int) -> None:
        stage.port.verdicts.pop()(look == 2)
        if look == 2:
            stage.port.offer(Compact(0), lambda _: None)

    stage = Stage()
    stage.play(act, looks=3)
    assert stage.port.commands == [Compact(400), Compact(400), Compact(400), Compact(0)]


def test_a_compaction_that_was_applied_is_not_proposed_again() -> None:
    def act(stage: Stage, look: int) -> None:
        if look == 0:
            stage.port.verdicts.pop()(True)

    stage = Stage()
    stage.play(act, looks=4)
    assert stage.port.commands == [Compact(400)]


def test_a_compaction_is_not_proposed_while_another_is_on_its_way() -> None:
    def act(stage: Stage, look: int) -> None:
        stage.node.state.revision += 10

    stage = Stage()
    stage.play(act, looks=4)
    assert stage.port.commands == [Compact(400)]


def test_a_compaction_by_another_client_counts() -> None:
    def act(stage: Stage, look: int) -> None:
        if look == 0:
            stage.node.state.compact_revision = 450
            stage.port.verdicts.pop()(False)

    stage = Stage()
    stage.play(act, looks=4)
    assert stage.port.commands == [Compact(400)]


def test_a_follower_proposes_nothing() -> None:
    stage = Stage()
    stage.node.leading_term = 0
    stage.play(lambda stage, look: None, looks=2)
    assert stage.port.commands == []


@pytest.mark.parametrize(("compacted", "proposed"), [(0, [Compact(500)]), (500, [])])
def test_a_new_leader_compacts_what_became_due_while_it_followed(compacted, proposed) -> None:
    def act(stage: Stage, look: int) -> None:
        stage.node.state.compact_revision = compacted
        stage.node.leading_term = 2

    stage = Stage()
    stage.setting, stage.node.leading_term = Periodic(REVISION_INTERVAL_MS + 60_000), 0
    stage.play(act, looks=2)
    assert stage.port.commands == proposed
