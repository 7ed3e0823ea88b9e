"""INV-QUOTA: a write is refused for space if and only if there is none.

    at admission   a member refuses what could reach its quota, and nothing else
    at apply       the alarm NOSPACE refuses what may add data, and nothing else
    after a pack   a member whose account has reached its quota raises the alarm

A member that compacts for room counts its old versions as free. Sizes and alarms are derived from
the commands here, not by the core's functions.
"""

from collections.abc import Iterator, Sequence

from core.apply.machine import Applied, plain
from core.events.effects import Effect, Propose, Reply
from core.events.inputs import CommandReceived, Committed
from core.model.errors import NO_SPACE, Failure
from core.model.limits import KEY_COST_BYTES, LEASE_COST_BYTES, VERSION_COST_BYTES
from core.model.operations import AlarmKind, AlarmSet, Command, LeaseGrant, Operation, Put, Txn
from core.node import Node
from sim.audit.prefixes import free_bytes


class QuotaRules:
    """The rules for one life of a member. Its methods yield what is wrong."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._alarms = set(node.state.alarms)
        self._raising: set[int] = set()
        """The member's proposals that raise an alarm and have no outcome yet."""

    def installed(self) -> None:
        """Continue with the alarms of a snapshot."""
        self._alarms = set(self._node.state.alarms)

    def proposed(self, effects: Sequence[Effect]) -> None:
        """Note an alarm among the effects of a step."""
        for each in effects:
            if type(each) is Propose and type(each.command) is AlarmSet and each.command.raised:
                self._raising.add(each.sequence)

    def given_up(self, sequences: Sequence[int]) -> None:
        """Note proposals that were lost or refused."""
        self._raising.difference_update(sequences)

    def admitted(self, given: CommandReceived, effects: Sequence[Effect]) -> Iterator[str]:
        """Check the step that admitted or refused a command."""
        self.proposed(effects)
        answer = next((each.answer for each in effects if type(each) is Reply), None)
        size = _added_bytes(plain(given.command))
        room = self._room_bytes(size)
        if answer == NO_SPACE and not (size and size >= room):
            yield f"refuses a write of {size} bytes with {room} bytes left"
        elif answer is None and size and size >= room:
            yield f"admits a write of {size} bytes with {room} bytes left"
        elif answer == NO_SPACE and not self._is_alarmed():
            yield "refuses a write for space, and raises no alarm"

    def applied(self, given: Committed, effects: Sequence[Effect]) -> Iterator[str]:
        """Check the step that applied a pack."""
        done = [each for each in effects if type(each) is Applied]
        for proposed, (answer, _, _) in zip(given.commands, done, strict=False):
            command = plain(proposed.command)
            if type(command) is AlarmSet and type(answer) is not Failure:
                if proposed.id.origin == self._node.config.origin:
                    self._raising.discard(proposed.id.sequence)
                change = self._alarms.add if command.raised else self._alarms.discard
                change((command.member, command.kind))
            elif self._alarms or answer == NO_SPACE:
                kinds = {kind for _, kind in self._alarms}
                is_due = kinds == {AlarmKind.NOSPACE} and _added_bytes(command) > 0
                if is_due != (answer == NO_SPACE):
                    does = "applies" if is_due else "refuses"
                    yield f"{does} {command!r:.200} under the alarms {sorted(self._alarms)}"
        over = -self._room_bytes(0)
        if over >= 0:
            self.proposed(effects)
            has_put = any(change.version for each in done for change in each.changes)
            if has_put and not self._is_alarmed():
                yield f"is {over} bytes over its quota, and raises no alarm"

    def _room_bytes(self, wanted_bytes: int) -> int:
        config = self._node.config
        room = config.quota_bytes - self._node.state.resident_bytes
        return free_bytes(self._node) if config.compacts_for_room and room <= wanted_bytes else room

    def _is_alarmed(self) -> bool:
        own = (self._node.config.member_id, AlarmKind.NOSPACE)
        return bool(self._raising) or own in self._alarms


def _added_bytes(command: Command | Operation) -> int:
    """Return what a command is charged before it is applied: every put as one of a new key."""
    if type(command) is Put:
        return KEY_COST_BYTES + VERSION_COST_BYTES + 2 * len(command.key) + len(command.value)
    if type(command) is Txn:
        return max(sum(map(_added_bytes, each)) for each in (command.success, command.failure))
    return LEASE_COST_BYTES if type(command) is LeaseGrant else 0
