"""Limits of commands: the quota, sizes and the number of proposals refuse exactly at the limit."""

from typing import Final

from attrs import evolve

from core.events import inputs
from core.events.effects import Propose
from core.model import codec, errors, limits, operations as ops
from core.model.codec import ProposalId
from core.model.errors import Failure
from core.node import Node
from core.requests import commands
from sim.environment.swapping import swapped
from sim.fuzzers.core_fuzzer import CONFIG, ME, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer

_LEASE: Final = ops.LeaseGrant(7, 60)
_ALARM: Final = ops.AlarmSet(ME, ops.AlarmKind.NOSPACE, True)


class LimitsFuzzer(StateFuzzer):
    """Each step asks a new leader, whose limits lie at the size of the command."""

    STEPS = 40

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._waiting_max = self.limit(commands, "PROPOSALS_WAITING_MAX", 2, 3)

    def actions(self) -> Actions:
        return {self._write: 1, self._ask: 8, self._ask_all: 4, self._ask_long: 2}

    def finish(self) -> None:
        self._ask()

    def _write(self) -> None:
        self.apply(ops.Put(b"k", bytes(self.pick(0, 100))))

    def _leader(self, *, room_bytes: int = 1 << 40, size_max: int = 99, waiting: int = 0) -> Node:
        quota_bytes = self.state.resident_bytes + room_bytes
        self.note("room:", room_bytes, "largest request:", size_max, "proposals:", waiting)
        node = Node(self.state, evolve(CONFIG, quota_bytes=quota_bytes, request_bytes_max=size_max))
        node.step(inputs.Elected(1))
        for _ in range(waiting):
            node.step(inputs.CommandReceived("other", ops.DeleteRange(b"k"), 1))
        return node

    def _ask(self) -> None:
        put, fixed = ops.Put(b"key", b"value"), limits.KEY_COST_BYTES + limits.VERSION_COST_BYTES
        costs: dict[ops.Command, int] = {
            put: fixed + 11, ops.Txn((), (), (put,)): fixed + 11, _LEASE: limits.LEASE_COST_BYTES,
            ops.DeleteRange(b"k"): 0, ops.AlarmSet(ME, ops.AlarmKind.CORRUPT, False): 0,
        }  # fmt: skip
        command, size = self.pick(*costs), 10
        room = self.pick(costs[command], costs[command] + 1, 1 << 40, 1 << 40)
        size_max, waiting = self.pick(size - 1, size, size), self._waiting_max - self.odds(0.7)
        node = self._leader(room_bytes=room, size_max=size_max, waiting=waiting)
        due: Failure | None = errors.REQUEST_TOO_LARGE if size > size_max else None
        if waiting == self._waiting_max and not isinstance(command, ops.AlarmSet):
            due = errors.TOO_MANY_REQUESTS
        elif 0 < room <= costs[command]:
            due = errors.NO_SPACE
        self.note(command)
        effects = node.step(inputs.CommandReceived(0, command, size))
        same("refusal", answers_in(effects).get(0), due)
        proposed = [codec.decode(each.payload).command for each in only(Propose, effects)]
        same("proposals", proposed, [_ALARM] if due == errors.NO_SPACE else [command] * (not due))

    def _ask_all(self) -> None:
        """Commands are proposed as a batch if no limit is near, and none is costly."""
        size, is_costly, waiting = 10, self.odds(0.15), self.pick(0, 0, 1)
        is_full, is_large, is_long = self.odds(0.15), self.odds(0.15), self.odds(0.15)
        room = limits.GROWTH_PER_BYTE_MAX * (size + 1) + (not is_full)
        node = self._leader(room_bytes=room, size_max=size - is_large, waiting=waiting)
        batch = [
            inputs.CommandReceived("a", ops.Put(b"a", ignore_value=is_costly), 1),
            inputs.CommandReceived("b", ops.Put(b"b"), size),
        ]
        fits = (
            not (is_full or is_large or is_long or is_costly) and waiting + 2 <= self._waiting_max
        )
        with swapped(
            commands, "PACK_BYTES_MAX", size * limits.ENCODED_PER_BYTE_MAX + (not is_long)
        ):
            same("they are a batch", node.admits_all(batch), fits)

    def _ask_long(self) -> None:
        node, put = self._leader(), ops.Put(b"k", bytes(20))
        size = len(codec.encode(ProposalId(CONFIG.origin, 1), put))
        pack_max, command_max = self.pick((size, 0), (size - 1, size), (size - 1, size - 1))
        with (
            swapped(commands, "PACK_BYTES_MAX", pack_max),
            swapped(commands, "COMMAND_BYTES_MAX", command_max),
        ):
            refusal = answers_in(node.step(inputs.CommandReceived(0, put, 1))).get(0)
        fits = size <= max(pack_max, command_max)
        same(f"refusal of {size} bytes", refusal, None if fits else errors.REQUEST_TOO_LARGE)
