"""Batches this member's commands into packs, and tracks each pack until its outcome is known.

A pack is remembered until it is applied, refused or lost, and no longer. Its token is the sequence
number of its first command, so a forwarded pack is recognised when it comes back from the leader.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, get_args

from core.auth.commands import AuthChange, Authenticate
from core.events.effects import Propose, ProposeChange
from core.management.commands import ManagementChange
from core.model.codec import CodecError, ProposalId, Proposed, decode_pack, encode, encode_pack
from core.model.limits import PACK_BYTES_MAX, PACK_COMMANDS_MAX
from core.model.operations import (
    AlarmSet,
    AuthenticatedCommand,
    Compact,
    DeleteRange,
    LeaseExpire,
    LeaseGrant,
    LeaseRevoke,
    MemberPublish,
    Put,
    Txn,
    WriteBatch,
)
from core.model.tuples import new
from net.faultpoint import faultpoint
from net.raft import replicator as raft
from net.raft.changes import framed, pack_of

AGAIN_MS = 50
"""Pause before commands that the engine refused are proposed again."""
_MAY_WAIT = frozenset(
    (
        Put, DeleteRange, Txn, Compact, LeaseGrant, LeaseRevoke, AlarmSet, MemberPublish,
        WriteBatch,
        LeaseExpire, AuthenticatedCommand, ManagementChange, Authenticate, *get_args(AuthChange),
    )
)  # fmt: skip
"""Commands that may be proposed again under another leader: they mean the same whenever they are
applied. Membership changes are not among them, because one leader has checked them."""


class _Own(NamedTuple):
    """A pack that this member made, and the commands in it."""

    pack: bytes
    commands: list[Proposed]
    token: int


class Proposals:
    """Commands that wait for a pack, and packs whose outcome is unknown."""

    __slots__ = (
        "_origin",
        "_own",
        "_retry_ms",
        "_since_ms",
        "_tokens",
        "changes",
        "dropped_to",
        "held",
        "patience_ms",
        "verify",
        "waiting",
    )

    def __init__(self, origin: int, patience_ms: int = 0) -> None:
        self.patience_ms = patience_ms
        """How long a command waits for a leader before it fails; 0: it does not wait."""
        self.waiting: list[Propose] = []
        """Commands for the next pack."""
        self.changes: list[ProposeChange] = []
        """Membership changes. Each needs a pack of its own, because the engine reads it."""
        self.dropped_to = 0
        """Commands up to this sequence number are never proposed again."""
        self.verify = False
        """For tests: decode this member's own packs too, and compare."""
        self.held: list[Propose] = []
        """Commands that wait for a leader."""
        self._since_ms: dict[int, int] = {}
        """When each command began to wait for a leader, by sequence number."""
        self._retry_ms = 0
        """When refused commands may be proposed again."""
        self._origin = origin
        self._own: dict[int, _Own] = {}
        """Packs that this member made, by `id` of their bytes: applying them needs no decoding."""
        self._tokens: dict[int, int] = {}
        """Maps each proposal's token to a key of `_own`."""

    def hold(self, now_ms: int) -> None:
        """There is no leader: keep the waiting commands until there is one."""
        for effect in self.waiting:
            self._since_ms.setdefault(effect.sequence, now_ms)
        self.held += self.waiting
        self.waiting = []

    def drop_overdue(self, now_ms: int) -> list[int]:
        """Drop commands that have waited too long for a leader; return their sequence numbers."""
        since_ms = self._since_ms
        late = [
            each.sequence
            for each in self.held
            if now_ms - since_ms[each.sequence] >= self.patience_ms
        ]
        if late:
            gone = set(late)
            self.held = [each for each in self.held if each.sequence not in gone]
            self._forget(late)
        return late

    def drop_to(self, sequence: int) -> list[int]:
        """Drop the commands up to a sequence number that are in no pack; return their numbers.

        Their clients have been answered, and may have written something newer since.
        """
        self.dropped_to = sequence
        dropped = [each for each in self._queued() if each <= sequence]
        if dropped:
            self.held = [each for each in self.held if each.sequence > sequence]
            self.waiting = [each for each in self.waiting if each.sequence > sequence]
            self.changes = [each for each in self.changes if each.sequence > sequence]
            self._forget(dropped)
        return dropped

    def drop_all(self) -> list[int]:
        """Drop all commands that are in no pack; return their numbers.

        Packs that are under way will not be proposed again if the engine refuses them.
        """
        return self.drop_to(max([self.dropped_to, *self._queued(), *self._tokens]))

    def _queued(self) -> list[int]:
        commands = [each.sequence for each in self.held + self.waiting]
        return commands + [each.sequence for each in self.changes]

    def drop_changes(self) -> list[int]:
        """Drop the waiting membership changes, because a different leader had checked them.

        Return their sequence numbers.
        """
        changes, self.changes = self.changes, []
        return [each.sequence for each in changes]

    def take_back(self, token: int, now_ms: int) -> bool:
        """Queue the commands of a refused pack again; False if the pack must fail instead."""
        may_wait = self.patience_ms and token > self.dropped_to
        own = self._own.get(self._tokens.get(token, 0)) if may_wait else None
        if own is None or not _MAY_WAIT.issuperset(type(each.command) for each in own.commands):
            return False
        del self._own[self._tokens.pop(token)]
        for (origin, sequence), command in own.commands:
            self._since_ms.setdefault(sequence, now_ms)
            payload = encode((origin, sequence), command)
            self.held.append(Propose(sequence, payload, command))
        self._retry_ms = now_ms + AGAIN_MS
        return True

    def release(self, now_ms: int) -> None:
        """There is a leader: put the commands that waited for one back in line, in order."""
        if self.held and now_ms >= self._retry_ms:
            self.waiting = self.held + self.waiting
            self.held = []

    def make(self) -> Iterator[raft.Propose]:
        """Yield proposals with packs of all waiting commands."""
        batch, self.waiting = self.waiting, []
        while batch:
            token = batch[0].sequence
            # The native `make_pack` does not see the simulator's lower limit.
            pack, commands = make_pack(batch[:PACK_COMMANDS_MAX], self._origin)
            batch = batch[len(commands) :]
            self._remember(token, pack, commands)
            yield new(raft.Propose, (token, pack))

    def make_changes(self) -> Iterator[raft.ChangeMember]:
        """Yield a proposal per waiting membership change, with a header for the engine."""
        batch, self.changes = self.changes, []
        for sequence, payload, command, change in batch:
            pack = framed(change, encode_pack([payload]))
            self._remember(sequence, pack, [Proposed(ProposalId(self._origin, sequence), command)])
            yield raft.ChangeMember(sequence, pack, change)

    def _forget(self, sequences: Iterable[int]) -> None:
        for sequence in sequences:
            self._since_ms.pop(sequence, None)

    def _remember(self, token: int, pack: bytes, commands: list[Proposed]) -> None:
        self._own[id(pack)] = new(_Own, (pack, commands, token))
        self._tokens[token] = id(pack)

    def give_up(self, token: int) -> list[int]:
        """Forget a pack that was refused or lost; return the sequence numbers of its commands."""
        own = self._own.pop(self._tokens.pop(token, 0), None)
        sequences = [] if own is None else [proposed.id.sequence for proposed in own.commands]
        self._forget(sequences)
        return sequences

    def commands(self, entry: raft.Entry) -> Sequence[Proposed]:
        """Return the commands of an entry to apply, and forget the pack if this member made it."""
        faultpoint("apply.before")
        own = self._own.pop(id(entry.payload), None)
        if own is not None and own.pack is entry.payload:
            del self._tokens[own.token]
            if self._since_ms:
                self._forget([proposed.id.sequence for proposed in own.commands])
            if self.verify:
                assert decode_entry(entry) == own.commands, "INV-CODEC-EXACT"
            return own.commands
        commands = decode_entry(entry)
        if self._tokens and commands and commands[0].id.origin == self._origin:
            self.give_up(commands[0].id.sequence)
        return commands


def make_pack(batch: list[Propose], origin: int, /) -> tuple[bytes, list[Proposed]]:
    """Return a pack of as many of the first commands as fit, at least one, and these commands."""
    size = 0
    payloads: list[bytes] = []
    for effect in batch[:PACK_COMMANDS_MAX]:
        payload = effect.payload or encode((origin, effect.sequence), effect.command)
        size += len(payload)
        if size > PACK_BYTES_MAX and payloads:
            break
        payloads.append(payload)
    return encode_pack(payloads), [
        new(Proposed, (new(ProposalId, (origin, sequence)), command))
        for sequence, _, command in batch[: len(payloads)]
    ]


def decode_entry(entry: raft.Entry) -> Sequence[Proposed]:
    """Return an entry's commands. Raises CodecError, which ends the member."""
    try:
        return decode_pack(pack_of(entry.payload))
    except CodecError as error:
        raise CodecError(f"log index {entry.index}: {error}") from error
