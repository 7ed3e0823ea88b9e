"""What the fuzzers of a member's tasks share: three cores, and the fuzzer as their log and clock.

The tasks run under trio, and reach their core through the shipped `server.management.tables`. A
request waits until a step commits or loses it, and its answer until its member applies it.
"""

from abc import abstractmethod
from functools import partial
from types import SimpleNamespace
from typing import Final, cast

import trio
from attrs import evolve
from trio.testing import MockClock, wait_all_tasks_blocked

from core.apply.machine import Applied
from core.events.inputs import ChangeReceived, CommandReceived, Committed, Input, QueryReceived
from core.management.commands import ManagementChange, insert
from core.management.tables import Setting as SettingRow
from core.model.answers import Answer
from core.model.codec import ProposalId, Proposed
from core.model.operations import Command, MemberAdd, Put
from core.mvcc.state import State
from core.node import Node
from net.etcd.calls import Call
from net.etcd.encode import Encoder
from server.management.tables import Tables
from sim.fuzzers.core_fuzzer import CONFIG, only
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting
from sim.tier_2.clock import seed_scheduler

IDS: Final[tuple[int, ...]] = (1, 2, 3)
_BEGIN_S: Final = 1_800_000_000


class TaskFuzzer(Fuzzer):
    """Members with the ids `IDS`. `wall` stands in for the module `time`."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.nodes = {each: Node(State(), evolve(CONFIG, member_id=each)) for each in IDS}
        self.tables = {
            each: Tables(node, partial(self._given, each), lambda: None)
            for each, node in self.nodes.items()
        }
        self.now_s: int = _BEGIN_S
        self.wall = SimpleNamespace(time=lambda: self.now_s)
        self._newest = Node(State(), CONFIG)
        self._clock = MockClock()
        self._log: list[Committed] = []
        self._requests: list[tuple[int, Input]] = []
        self._answers: dict[int, list[tuple[int, Call, Answer]]] = {each: [] for each in IDS}
        """For each member: the index that it must apply first, the request, and its answer."""
        self._wait_s = 0
        for each in IDS:
            self.commit(MemberAdd(each, (peer_url(each),), name=f"m{each}"))
        self._first_answer = self.commit(ManagementChange((insert(SettingRow("used", "")),)))
        for each in IDS:
            self._apply(each, len(self._log))

    @property
    def committed(self) -> State:
        """The state after the whole log."""
        return self._newest.state

    @abstractmethod
    def start(self, nursery: trio.Nursery) -> None:
        """Start the members' tasks."""

    @abstractmethod
    async def conclude(self) -> None:
        """After `finish`, check what the members do without faults."""

    def check(self) -> None:
        """Check what must hold after each step."""

    def actions(self) -> Actions:
        return {
            self._decide: 12, self._follow: 8, self._go_on: 8, self._lose: 1.5, self._wait: 3,
            self._write: 2,
        }  # fmt: skip

    def run(self) -> None:
        seed_scheduler(str(self.chance.random()))
        trio.run(self._play, clock=self._clock)

    async def _play(self) -> None:
        async with trio.open_nursery() as nursery:
            self.start(nursery)
            for action in self.course():
                self.perform(action)
                await wait_all_tasks_blocked()
                wait_s, self._wait_s = self._wait_s, 0
                await self.pass_time(abs(wait_s), is_calm=wait_s < 0)
                self.check()
            self.finish()
            await self.conclude()
            nursery.cancel_scope.cancel()

    async def pass_time(self, seconds: int, *, is_calm: bool = True) -> None:
        """Let time pass. If it is calm, the log commits and answers every request at once."""
        for _ in range(seconds):
            self.now_s += 1
            self._clock.jump(1)
            await wait_all_tasks_blocked()
            if is_calm:
                await self.settle()

    async def settle(self) -> None:
        """Commit and answer until no request is left."""
        for _ in range(100):
            is_busy = bool(self._requests) or any(self._answers.values())
            self._go_on()
            if not is_busy:
                return
            await wait_all_tasks_blocked()
        raise AssertionError("the requests never end")

    def commit(self, command: Command) -> Answer:
        """Append a command to the log, and return its answer."""
        index = len(self._log) + 1
        self._log.append(Committed(index, 1, [Proposed(ProposalId(9, 1), command)]))
        (applied,) = only(Applied, self._newest.step(self._log[-1]))
        self.note(f"index {index}:", command, "->", applied.answer)
        return applied.answer

    def token_hex(self, size_bytes: int) -> str:
        """Stand in for `secrets.token_hex`."""
        return self.chance.randbytes(size_bytes).hex()

    def _given(self, member: int, given: Input) -> None:
        self._requests.append((member, given))

    def _decide(self) -> None:
        if self._requests:
            self._answer(*self._requests.pop(self.chance.randrange(len(self._requests))))

    def _answer(self, member: int, given: Input) -> None:
        assert isinstance(given, QueryReceived | CommandReceived | ChangeReceived), given
        is_read = isinstance(given, QueryReceived)  # Any success will do for it.
        answer = (
            self._first_answer if is_read else self.commit(cast(CommandReceived, given).command)
        )
        self._answers[member].append((len(self._log), cast(Call, given.token), answer))

    def _follow(self) -> None:
        member = self.pick(*IDS)
        index = self.nodes[member].state.applied_index + self.pick(1, 1, 100)
        self.note(member, "applies up to", index)
        self._apply(member, index)

    def _apply(self, member: int, index: int) -> None:
        node, answers = self.nodes[member], self._answers[member]
        for pack in self._log[node.state.applied_index : index]:
            node.step(pack)
        while answers and answers[0][0] <= index:
            _, call, answer = answers.pop(0)
            call.settle(cast(Encoder, None), answer)  # A task's request encodes nothing.

    def _go_on(self) -> None:
        while self._requests:
            self._answer(*self._requests.pop(0))
        for each in IDS:
            self._apply(each, len(self._log))

    def _lose(self) -> None:
        """A request is lost, or its answer."""
        member = self.pick(*IDS)
        self.note(member, "loses the leader")
        self._requests = [each for each in self._requests if each[0] != member]
        self._answers[member].clear()

    def _write(self) -> None:
        self.commit(Put(b"k", b"v"))

    def _wait(self) -> None:
        seconds, is_calm = self.pick(1, 1, 3, 11, 17), self.flag("calm waits", 0.4)
        self.note("waits", seconds, "s", "while the log goes on" * is_calm)
        self._wait_s = -seconds if is_calm else seconds


def peer_url(machine: int) -> str:
    """Return the peer URL of a machine."""
    return f"https://m{machine}:2380"
