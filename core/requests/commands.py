"""Takes the commands of clients: refuses each, postpones it, or proposes it.

Commands that no limit can refuse need no check of their own, and are proposed as a batch.
"""

from collections.abc import Callable, Sequence
from operator import itemgetter

from core.apply.machine import grows, plain
from core.apply.usual_puts import usual_puts_of
from core.auth.permissions import permits_all, refusal
from core.cluster.pending_change import MembershipQueue
from core.events.effects import Effect, Reply
from core.events.inputs import CommandReceived, CommandsReceived, QueryReceived
from core.model import errors
from core.model.codec import BATCH_KIND, LONG_ENTRY_KIND
from core.model.errors import Failure
from core.model.limits import (
    COMMAND_BYTES_MAX,
    ENCODED_PER_BYTE_MAX,
    GROWTH_PER_BYTE_MAX,
    PACK_BYTES_MAX,
    PROPOSALS_WAITING_MAX,
)
from core.model.operations import (
    AlarmKind,
    AlarmSet,
    AuthenticatedCommand,
    Command,
    Recheck,
    WriteBatch,
    WriteSize,
    sizes_of,
)
from core.model.records import Version
from core.mvcc.quota import cost_of, cost_of_writes
from core.mvcc.state import State
from core.quotas.limits import size_text
from core.requests.admission import Admission, are_harmless, is_harmless
from core.requests.early_refusals import early_refusal, lacks_space
from core.requests.node_view import NodeView
from core.requests.pending_proposals import PendingProposals
from core.requests.read_index import PendingReads

_size_bytes: Callable[[CommandReceived], int] = itemgetter(2)


class Commands:
    """Handles each command from its arrival until it is proposed or refused."""

    def __init__(
        self,
        node: NodeView,
        effects: list[Effect],
        proposals: PendingProposals,
        reads: PendingReads,
        membership: MembershipQueue,
    ) -> None:
        self.admission = Admission(node.config.request_bytes_max, proposals.waiters)
        self._node = node
        self._quotas = node.quotas
        self._effects = effects
        self._proposals = proposals
        self._reads = reads
        self._membership = membership
        self._batch_sequence = 0
        """That of the newest write batch. The next is judged only once this one is applied."""

    def on_command(self, given: CommandReceived) -> None:
        """Take one command."""
        token, command, size_bytes = given
        state = self._node.state
        if self._may_reach_a_limit(1, size_bytes) and (
            failure := self._limit_refusal(command, size_bytes)
        ):
            self._effects.append(Reply(token, failure))
        elif (
            (state.alarms and lacks_space(state, command))
            or (state.auth.enabled and refusal(state, command))
            or (state.resident_bytes >= self._quotas.judges_from_bytes and self._is_limited(given))
        ):
            # This member may lag behind a grant, a disarm, a deletion or the creation of the key:
            # check again after a linearizable read.
            self._reads.gather(QueryReceived(token, Recheck(command)))
        else:
            self._offer(token, command)

    def admits_all(self, commands: Sequence[CommandReceived]) -> bool:
        """Whether `on_command` would propose each of these at once, so they may be one batch."""
        state, largest = self._node.state, max(map(_size_bytes, commands))
        may_be_limited = state.resident_bytes >= self._quotas.judges_from_bytes
        return not (
            state.alarms
            or self._may_reach_a_limit(len(commands), largest)
            or largest * ENCODED_PER_BYTE_MAX >= PACK_BYTES_MAX
            or (state.auth.enabled and not _are_permitted(state, commands))
            or (may_be_limited and any(map(self._is_limited, commands)))
        ) and are_harmless(commands)

    def on_commands(self, given: CommandsReceived) -> None:
        """Propose commands for which `admits_all` holds."""
        tokens, commands, _ = zip(*given.commands, strict=True)
        self._proposals.add_all(tokens, commands)

    def recheck(self, token: object, command: Command) -> None:
        """Check auth, NOSPACE and limits again after a linearizable read; refuse or propose."""
        refused = early_refusal(self._node.state, command) or self._quotas.refuse(plain(command))
        if refused:
            self._effects.append(Reply(token, refused))
        else:
            self._offer(token, command)

    def keep_room(self, changes: Sequence[Version]) -> None:
        """After a pack that leaves little room: compact, or raise the alarm if there is none."""
        node = self._node
        state = node.state
        # Each member admits writes by its own quota: those that others admitted may have used up
        # this member's.
        is_used_up = state.resident_bytes >= node.config.quota_bytes
        if is_used_up and not node.room.fits(state, 0):
            if any(change.version for change in changes):
                self.raise_nospace()
        elif is_used_up or node.leading_term:
            self._proposals.propose_upkeep(node.room.compaction(state))

    def raise_nospace(self) -> None:
        """Propose the alarm NOSPACE for this member."""
        node = self._node
        self._proposals.raise_alarm(node.state, node.config.member_id, AlarmKind.NOSPACE)

    @property
    def may_propose_long(self) -> bool:
        """Whether a command above `PACK_BYTES_MAX` may enter the log: all members accept it."""
        return self._all_read(LONG_ENTRY_KIND)

    def batch_refusal(self, sizes: Sequence[WriteSize]) -> Failure | None:
        """Return why write batches with these writes are not admitted now. It changes nothing.

        Writes that do not fit raise no alarm: the cluster may have room for all others.
        """
        node, cost_bytes = self._node, cost_of_writes(sizes)
        alarms = {kind for _, kind in node.state.alarms}
        if not self._all_read(BATCH_KIND):
            return errors.BATCH_TOO_EARLY
        if AlarmKind.CORRUPT in alarms:
            return errors.CORRUPT
        if any(len(key) + (size or 0) > node.config.request_bytes_max for key, size in sizes):
            return errors.REQUEST_TOO_LARGE
        if cost_bytes and AlarmKind.NOSPACE in alarms:
            return errors.NO_SPACE
        if cost_bytes and not node.room.fits(node.state, cost_bytes):
            return Failure(
                errors.RESOURCE_EXHAUSTED,
                f"trine: the quota of {size_text(node.config.quota_bytes)} has no room for "
                f"{size_text(cost_bytes)} more: write less, or raise --quota-backend-bytes",
            )
        return self._quotas.refusal_of_all(sizes)

    def _all_read(self, kind: int) -> bool:
        state = self._node.state
        is_known = bool(state.members) or self._node.config.are_members_fixed
        return is_known and self._membership.all_read(state, kind)

    def _admit_batch(self, batch: WriteBatch) -> Failure | None:
        """Return why a batch is refused; else propose the compaction that it needs, if any."""
        if self._batch_sequence in self._proposals.waiters:
            return errors.TOO_MANY_REQUESTS
        node, sizes = self._node, sizes_of(batch.writes)
        if failure := self.batch_refusal(sizes):
            return failure
        cost_bytes = cost_of_writes(sizes)
        if node.state.resident_bytes + cost_bytes >= node.config.quota_bytes:
            self._proposals.propose_upkeep(node.room.compaction(node.state, cost_bytes))
        self._batch_sequence = self._proposals.sequence + 1
        return None

    def _is_limited(self, given: CommandReceived) -> bool:
        """Whether the limit of a prefix refuses a command at this member's state."""
        return self._quotas.refusing(plain(given.command)) is not None

    def _may_reach_a_limit(self, count: int, size_bytes: int) -> bool:
        """Whether `_limit_refusal` may refuse one of `count` commands of at most this size."""
        config = self._node.config
        room_bytes = config.quota_bytes - self._node.state.resident_bytes
        return (
            len(self._proposals.waiters) + count > PROPOSALS_WAITING_MAX
            or room_bytes <= GROWTH_PER_BYTE_MAX * (size_bytes + 1)
            or size_bytes > config.request_bytes_max
        )

    def _limit_refusal(self, command: Command, size_bytes: int) -> Failure | None:
        state, config, proposals = self._node.state, self._node.config, self._proposals
        clients = len(proposals.waiters) - proposals.own_count
        if clients >= PROPOSALS_WAITING_MAX and type(command) is not AlarmSet:
            return errors.TOO_MANY_REQUESTS
        cost_bytes = cost_of(command)
        if grows(command) and state.resident_bytes + cost_bytes >= config.quota_bytes:
            if not self._node.room.fits(state, cost_bytes):
                self.raise_nospace()
                return errors.NO_SPACE
            if size_bytes <= config.request_bytes_max:
                proposals.propose_upkeep(self._node.room.compaction(state, cost_bytes))
        return errors.REQUEST_TOO_LARGE if size_bytes > config.request_bytes_max else None

    def _offer(self, token: object, command: Command) -> None:
        """Propose a command, unless `Admission` postpones or refuses it, or it is too long."""
        proposals, failure = self._proposals, None
        bare = command.command if type(command) is AuthenticatedCommand else command
        if type(bare) is WriteBatch:
            failure = self._admit_batch(bare)
            batch = bare._replace(admitted_revision=self._node.state.revision)
            command = (
                command._replace(command=batch) if type(command) is AuthenticatedCommand else batch
            )
        elif not is_harmless(bare):
            node = self._node
            if self.admission.postpones_write(token, command, node.now_ms):
                return
            failure = self.admission.admit(node.state, command, node.counts, proposals.sequence + 1)
        if failure is None:
            payload = proposals.encoded(command)
            if len(payload) <= PACK_BYTES_MAX or (
                len(payload) <= COMMAND_BYTES_MAX and self.may_propose_long
            ):
                proposals.add(token, command, payload)
                return
        self._effects.append(Reply(token, failure or errors.REQUEST_TOO_LARGE))


def _are_permitted(state: State, received: Sequence[CommandReceived]) -> bool:
    commands = [each.command for each in received]
    is_sure = permits_all(state, commands, usual_puts_of(commands))
    return is_sure or not any(refusal(state, each) for each in commands)
