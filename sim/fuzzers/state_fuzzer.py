"""What the fuzzers of small parts of the core share: a bare `State`, without node, log or codec."""

from core.apply.machine import Applied, apply
from core.model.operations import Command
from core.model.records import Version
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Fuzzer, Setting


class StateFuzzer(Fuzzer):
    """A state, and all changes that it has had."""

    STEPS = 80

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.state = State()
        self.counts = PageCounts()
        self.changes: list[Version] = []
        """In the order of their numbers, which count from 1."""

    def apply(self, command: Command) -> Applied:
        """Apply a command as a pack of its own."""
        state = self.state
        state.applied_index, state.applied_term = state.applied_index + 1, 7
        applied = apply(state, command, state.applied_index, state.applied_term, self.counts)
        self.changes += applied.changes
        self.note(command)
        return applied

    def limit(self, owner: object, name: str, *values: int) -> int:
        """Give a limit of the product one of these values until the run ends, and return it."""
        value = self.pick(*values)
        self.cleanup.enter_context(swapped(owner, name, value))
        return value


def is_within(key: bytes, begin: bytes, end: bytes) -> bool:
    """Whether a range in any of etcd's forms has a key."""
    if not end:
        return key == begin
    return begin <= key and (end == b"\0" or key < end)
