"""The leader's queue of membership changes, which it proposes one at a time.

A leader proposes a change only after it has applied the whole log before its term, and with no
other change under way. So the change is applied to exactly the member table that it was checked
against, and Raft's configuration and the table change together or not at all. Other changes wait
in order. INV-CHANGE-FITS.
"""

from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from core.apply.membership import addressed, change_of, refusal
from core.cluster.peer_status import PeerStatus
from core.cluster.reconfig_check import LeaderView, quorum_refusal
from core.cluster.roles import LOST_MS, SMALL, before_leaving, next_assignment
from core.events.effects import Reply
from core.events.inputs import Greeted, Linked, Progressed
from core.model import errors
from core.model.errors import Failure
from core.model.limits import CHANGES_WAITING_MAX
from core.model.members import Change, Member, MemberRole
from core.model.operations import (
    Command,
    MemberIdentify,
    MemberPublish,
    MembersChange,
    RoleAssign,
)
from core.model.settings import NodeConfig
from core.mvcc.state import State

PUBLISH_AGAIN_MS = 5_000
ROLES_LOOK_MS = 1_000
SILENT_ELECTIONS = 10
"""A member's data directory is replaced after the member was silent for so many election
timeouts."""


OWN = object()
"""The token of changes that this member itself proposes: no client waits for them."""

Order = Callable[[object, Command, Change | None], int]
"""Proposes a command; the first argument is the token of the client. Returns its sequence."""


class Leadership(NamedTuple):
    """A node's state, the term in which it leads (else 0), and the leader it follows (else 0)."""

    state: State
    leading_term: int
    leader: int

    @property
    def may_order(self) -> bool:
        """Whether it leads and has applied the log before its term."""
        return bool(self.leading_term) and self.state.applied_term == self.leading_term


class _Waiting(NamedTuple):
    token: object
    command: MembersChange
    since_ms: int


class MembershipQueue:
    """The membership changes that this member was asked for, and its view of other members."""

    def __init__(self, config: NodeConfig, order: Order) -> None:
        self.now_ms = 0
        self.contacts = PeerStatus()
        self.under_way = 0
        """Sequence of the proposed change without a known outcome; 0 for none."""
        self._config = config
        self._order = order
        self._queue: deque[_Waiting] = deque()
        self._publish_at_ms = 0
        self._roles_at_ms = 0
        self._leaving_ms: dict[int, int] = {}
        """When each member asked to become a spare, as it does before it stops."""
        self._avoids_leading: dict[int, bool] = {}

    def ask(self, token: object, command: MembersChange, standing: Leadership) -> list[Reply]:
        """Queue a change, as leader; return the answers that are known at once."""
        if len(self._queue) >= CHANGES_WAITING_MAX:
            return [Reply(token, errors.TOO_MANY_REQUESTS)]
        if self._is_leave(token, command) and command.id in standing.state.members:
            self._leaving_ms[command.id] = self.now_ms
        self._queue.append(_Waiting(token, command, self.now_ms))
        return self.propose_next(standing)

    def keep(self, standing: Leadership) -> list[Reply]:
        """Publish this member's attributes, assign roles, continue the queue; return answers."""
        state = standing.state
        if (standing.leading_term or standing.leader) and (
            publish := self._attributes_to_publish(state)
        ):
            self._order(OWN, publish, None)
        replies: list[Reply] = []
        if standing.may_order and (
            command := self._next_identification(state) or self._assignment(state)
        ):
            replies = self.ask(OWN, command, standing)
        return [*replies, *self.propose_next(standing), *self._overdue()]

    def refused(self, sequence: int) -> Failure:
        """Return the error for a refused proposal. A membership change gets etcd's error."""
        return errors.UNHEALTHY if sequence == self.under_way else errors.NO_LEADER

    def decided(self, sequence: int) -> None:
        """Allow the next change: the outcome of this proposal is known, or will stay unknown."""
        if sequence == self.under_way:
            self.under_way = 0

    def elected(self) -> list[Reply]:
        """Handle this member's election; return the answers to changes that it ends."""
        self.contacts.elected(self.now_ms)
        self._publish_at_ms = self.now_ms
        return self._give_up()

    def deposed(self) -> list[Reply]:
        """Handle a change or loss of the leader; return the answers to changes that it ends."""
        self._publish_at_ms = self.now_ms
        return self._give_up()

    def linked(self, given: Linked) -> None:
        """Record that a connection to another member was established or lost."""
        self.contacts.linked(given.peer, self.now_ms, up=given.up)
        self._leaving_ms.pop(given.peer, None)

    def greeted(self, given: Greeted) -> None:
        """Record the data directory that another member named."""
        peer, incarnation, counts, reads, avoids_leading = given
        if counts:
            self._avoids_leading[peer] = avoids_leading
        self.contacts.greeted(peer, incarnation, self.now_ms, counts=counts, reads=reads)

    def progressed(self, given: Progressed) -> None:
        """Record how far the logs of the other members are."""
        self.contacts.progressed(*given)

    def all_read(self, state: State, kind: int) -> bool:
        """Whether every member that ever started is known to read commands of a kind."""
        contacts, own = self.contacts, self._config.member_id
        return all(
            each.id == own
            or contacts.reads(each.id, kind)
            or not (each.client_urls or contacts.was_linked(each.id))
            for each in state.members.values()
        )

    @property
    def knows_first_release(self) -> bool:
        """Whether this member ran release 0.1.0, or has met a member that did."""
        return self._config.is_upgraded or self.contacts.met_first_release

    def successor(self, state: State) -> int:
        """Return the transferee for leadership: the voter with the oldest connection, as etcd.

        0 if no voter is connected. One that stops, or whose disk is full, is the last choice; one
        that avoids leading comes before those.
        """
        others, leaving = self._other_voters(state), self._leaving()
        return self._longest_connected(
            [e for e in others if e not in leaving]
        ) or self._longest_connected(others)

    def successor_with_room(self, state: State) -> int:
        """Return which member should lead in place of this one, whose disk is full; 0 for none.

        The others must form a majority without it, else the next leader needs this disk as well.
        """
        others, in_sync = self._other_voters(state), self.voters_in_sync(state)
        return self._longest_connected(in_sync) if len(in_sync) > (len(others) + 1) // 2 else 0

    def voters_in_sync(self, state: State) -> list[int]:
        """Return the other voters that could lead at once, by id; last those that avoid it."""
        able = filter(self.contacts.is_in_sync, self._other_voters(state))
        return sorted(able, key=lambda each: (self._avoids_leading.get(each, False), each))

    def _other_voters(self, state: State) -> list[int]:
        own = self._config.member_id
        return [each.id for each in state.members.values() if each.votes and each.id != own]

    def _longest_connected(self, voters: Sequence[int]) -> int:
        """Return the voter with the oldest connection; first those with room that may lead."""
        contacts = self.contacts
        found = [
            (not contacts.has_room(voter), self._avoids_leading.get(voter, False), since, voter)
            for voter in voters
            if (since := contacts.linked_since_ms(voter)) is not None
        ]
        return min(found)[-1] if found else 0

    def is_learner(self, state: State) -> bool:
        """Whether this member is a learner."""
        own = state.members.get(self._config.member_id)
        return own is not None and own.is_learner

    def refuses_as_learner(self, state: State) -> bool:
        """Whether this member refuses requests that need a voter, as etcd's learners do.

        With automatic roles a client cannot know which members vote, so all of them answer.
        """
        return not self._config.voters_wanted and self.is_learner(state)

    def awaits_vote(self, state: State) -> bool:
        """Whether this member is meant to vote, and does not yet. It is then not ready.

        Tools stop the next member once this one is ready, so its vote must count by then. With
        automatic roles each member is meant to vote while the cluster has too few voters.
        """
        own = state.members.get(self._config.member_id)
        if own is None or own.votes:
            return False
        lacks_voters = len(self._other_voters(state)) < self._config.voters_wanted
        return own.role == MemberRole.JOINING or (lacks_voters and len(state.members) >= SMALL)

    def unreachable(self, state: State) -> list[int]:
        """Return the other members that this one has no connection to."""
        others = sorted(state.members.keys() - {self._config.member_id})
        return [each for each in others if not self.contacts.is_linked(each)]

    def is_removed(self, state: State) -> bool:
        """Whether this member was removed from the cluster. Its id is never used again."""
        return self._config.member_id in state.removed

    def role_to_leave_with(self, state: State) -> RoleAssign | None:
        """Return the role to request before this member stops; None if it need not change.

        A stand-by asks too, so that the leader gives it no vote while it stops.
        """
        own = state.members.get(self._config.member_id)
        if not self._config.voters_wanted or own is None:
            return None
        if not own.votes:
            is_stand_by = own.role == MemberRole.STAND_BY
            return RoleAssign(own.id, MemberRole.SPARE) if is_stand_by else None
        others = [each for each in state.members.values() if each.is_learner]
        if not any(self.contacts.is_linked(each.id) for each in others):
            return None
        return RoleAssign(own.id, MemberRole.SPARE)

    def next_due_ms(self, state: State, leading_term: int) -> int | None:
        """Return when the next tick has something to do, in ms; `leading_term`: 0 unless leader."""
        if leading_term and (self._queue or len(state.members) > 1):
            return self.now_ms if self._joining(state) else self._roles_at_ms
        if self._must_publish(state):
            return self._publish_at_ms
        return None

    def _give_up(self) -> list[Reply]:
        """Refuse all queued changes. None of them was proposed."""
        self.under_way = 0
        replies = [Reply(each.token, errors.NO_LEADER) for each in self._queue]
        self._queue.clear()
        return _for_clients(replies)

    def propose_next(self, standing: Leadership) -> list[Reply]:
        """Propose the next valid change once the one before is applied; return answers."""
        replies: list[Reply] = []
        state = standing.state
        while standing.may_order and self._queue and not self.under_way:
            asked = self._queue.popleft()
            token, command, _ = asked
            first = None
            if self._is_leave(token, command):
                first = before_leaving(self._view(state), command.id, self._config.voters_wanted)
            if isinstance(first, RoleAssign):
                token, command = OWN, first
            command = addressed(state.members, command)
            failure = first if isinstance(first, Failure) else self._judge(state, command)
            if failure is not None:
                replies.append(Reply(asked.token, failure))
                continue
            self.under_way = self._order(token, command, change_of(state.members, command))
            if first is not None:
                self._queue.appendleft(asked)
        return _for_clients(replies)

    def _is_leave(self, token: object, command: MembersChange) -> bool:
        """Whether a stopping member asks to become a spare, in a cluster with automatic roles."""
        is_spare = isinstance(command, RoleAssign) and command.role == MemberRole.SPARE
        return is_spare and token is not OWN and self._config.voters_wanted > 0

    def _leaving(self) -> list[int]:
        """Return the members that announced within `LOST_MS` that they stop."""
        return [each for each, at_ms in self._leaving_ms.items() if self.now_ms - at_ms < LOST_MS]

    def _view(self, state: State) -> LeaderView:
        own = self._config.member_id
        return LeaderView(state.members, own, self.contacts, self.now_ms, self._leaving())

    def _judge(self, state: State, command: MembersChange) -> Failure | None:
        """Return why a change is refused before it is proposed; None if it is valid."""
        config = self._config
        failure = quorum_refusal(self._view(state), command, strict=config.is_strict)
        failure = failure or refusal(state, command)
        is_fixed = config.are_members_fixed
        if failure is None and is_fixed and change_of(state.members, command):
            return errors.MEMBERS_FIXED
        return failure

    def _overdue(self) -> list[Reply]:
        """Answer changes that waited longer than the request timeout."""
        limit_ms = self._config.request_timeout_ms
        replies: list[Reply] = []
        while limit_ms and self._queue and self.now_ms - self._queue[0].since_ms >= limit_ms:
            replies.append(Reply(self._queue.popleft().token, errors.TIMED_OUT))
        return _for_clients(replies)

    def _must_publish(self, state: State) -> bool:
        """Whether the member table lacks this member's name, client URLs or failure domain."""
        config = self._config
        known = state.members.get(config.member_id)
        if known is None or not config.name:
            return False
        published = (known.name, known.client_urls, known.failure_domain)
        return published != (config.name, config.client_urls, config.failure_domain)

    def _attributes_to_publish(self, state: State) -> MemberPublish | None:
        """Return the attributes to publish, at most every 5 s while the table lacks them."""
        if self.now_ms < self._publish_at_ms or not self._must_publish(state):
            return None
        self._publish_at_ms = self.now_ms + PUBLISH_AGAIN_MS
        config = self._config
        return MemberPublish(
            config.member_id, config.name, config.client_urls, config.failure_domain
        )

    def _next_identification(self, state: State) -> MemberIdentify | None:
        """Return the incarnation that the leader should enter into the member table next.

        Releases that cannot read such an entry must not get one: the first waits until every
        member has shown that it can.
        """
        config, contacts, members = self._config, self.contacts, state.members
        if not config.incarnation or config.are_members_fixed or self.under_way or self._queue:
            return None
        others = [member for _, member in sorted(members.items()) if member.id != config.member_id]
        own = members.get(config.member_id)
        if own is None:
            return None
        if not own.incarnation:
            started = (each for each in others if each.client_urls or contacts.is_linked(each.id))
            if not all(contacts.names_incarnation(each.id) for each in started):
                return None
            return MemberIdentify(own.id, config.incarnation)
        for member in others:
            if contacts.is_linked(member.id):
                incarnation = 0 if member.incarnation else contacts.incarnation(member.id)
                if incarnation:
                    return MemberIdentify(member.id, incarnation)
                continue
            waiting = contacts.waiting(member.id, self.now_ms)
            if waiting not in (0, member.incarnation) and self._is_lost(member):
                return MemberIdentify(member.id, waiting, member.incarnation, replaces=True)
        return None

    def _is_lost(self, member: Member) -> bool:
        """Whether a member's current data directory was silent for long, or never connected.

        A running member keeps its place against another machine with its name.
        """
        was_there = member.incarnation or member.client_urls or self.contacts.was_linked(member.id)
        silent_ms = SILENT_ELECTIONS * self._config.election_timeout_ms
        return not was_there or self.contacts.missing_ms(member.id, self.now_ms) >= silent_ms

    def _joining(self, state: State) -> list[int]:
        """Return the connected members that get a vote once they have caught up."""
        return [
            each.id
            for each in state.members.values()
            if each.role == MemberRole.JOINING and self.contacts.is_linked(each.id)
        ]

    def _assignment(self, state: State) -> RoleAssign | None:
        """Return the next role to assign while no change waits.

        A joining member gets its vote at once. Automatic roles are looked up once a second.
        """
        if self.under_way or self._queue:
            return None
        if caught_up := min(filter(self.contacts.is_in_sync, self._joining(state)), default=0):
            return RoleAssign(caught_up, MemberRole.VOTER)
        if self.now_ms < self._roles_at_ms:
            return None
        self._roles_at_ms = self.now_ms + ROLES_LOOK_MS
        config = self._config
        if not config.voters_wanted:
            return None
        return next_assignment(self._view(state), config.voters_wanted, config.stand_bys_wanted)


def _for_clients(replies: list[Reply]) -> list[Reply]:
    """Return the answers that clients wait for."""
    return [each for each in replies if each.token is not OWN]
