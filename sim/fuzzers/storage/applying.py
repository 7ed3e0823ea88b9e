"""Slices: a turn applies entries in order, and stops once they amount to its share of work."""

from itertools import count

from core.model.codec import ProposalId, decode_pack, encode, encode_pack
from core.model.operations import Command, DeleteRange, Put, Range, Txn
from net.event_loop.apply_queue import ApplyQueue
from net.event_loop.proposals import Proposals
from net.event_loop.store_buffer import Pace
from net.raft.replicator import Entry
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer


class ApplyingFuzzer(StateFuzzer):
    """A queue of entries whose commands differ much in their work."""

    STEPS = 40

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._work_max = self.pick(1, 8, 20)
        self._queue = ApplyQueue(Pace(apply_commands=self._work_max))
        self._indexes = count(1)

    def actions(self) -> Actions:
        return {self._commit: 4, self._turn: 1}

    def finish(self) -> None:
        while self._queue.waiting:
            self._turn()
        same("applied entries", self.state.applied_index, next(self._indexes) - 1)

    def _commit(self) -> None:
        index, size = next(self._indexes), self.pick(2, 6, 25)
        keys = [b"k%d/%d" % (index % 3, each) for each in range(size)]
        commands: tuple[Command, ...] = (
            Put(keys[0]),
            Txn((), tuple(map(Put, keys)), ()),
            Txn((), (Txn((), tuple(map(Range, keys)), ()),), ()),
            DeleteRange(b"k", b"l"),
        )
        command = self.pick(*commands)
        self._queue.add([Entry(index, 1, encode_pack([encode(ProposalId(9, index), command)]))])

    def _turn(self) -> None:
        queue, work = self._queue, 0
        has_entries = queue.begin_turn()
        for entry, commands in queue.slice(Proposals(1), self.state):
            assert work < self._work_max, f"a turn goes on after the work of {work} puts"
            same("index of the entry", entry.index, self.state.applied_index + 1)
            same("its commands", list(commands), list(decode_pack(entry.payload)))
            command = commands[0].command
            work += max(1, _operations(command), len(self.apply(command).changes))
        same("a turn applies something", work > 0, has_entries)


def _operations(command: object) -> int:
    return sum(map(_operations, command.success)) if isinstance(command, Txn) else 1
