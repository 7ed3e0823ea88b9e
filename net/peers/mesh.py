"""The connections to all other members: when to dial, which peers to accept, which link to keep.

    There is one connection for each pair of members, and both ends may dial.
    The member with the higher id dials first. The other one waits `FIRST_MS` after its start and
    `YIELD_MS` after a lost connection before it dials.
    Of two connections, the one dialled by the higher id is kept, else the newer one. A connection
    from before a member's restart is always replaced.

Sans-IO: ports dial and adopt the sockets. A peer is accepted if the log names it as a member, its
certificate is valid for that member, and it wants this member of this cluster. Others are told the
reason, and cost one log line per interval; `core.cluster.removal` decides when a member believes
that it was removed. A link is up while it has its connection; messages of a replaced connection
are dropped. A peer with other ids gets no link, but the greeter hears it
(`core.cluster.strangers`).
"""

from collections.abc import Callable, Mapping, Set
from typing import Protocol

from attrs import define, evolve, field, frozen

from core.apply.agreement import Mark
from core.cluster.conduct import Conduct
from core.cluster.disputes import ADVICE
from core.cluster.incarnations import Standing, Verdict
from core.cluster.removal import RemovalReports
from core.cluster.timeouts import DEFAULT_ELECTION_MS
from core.model.codec import NEWEST_KIND
from net.observe.telemetry import Logger
from net.peers.backoff import Backoff
from net.peers.connection import NOT_NOW, PeerConnection
from net.peers.greeter import Challenge, Greeter
from net.peers.hello import (
    REFUSALS,
    STATE,
    Contact,
    Hello,
    Refusal,
    decode_mark,
    encode_mark,
)
from net.peers.identity import may_connect_as, speaks_for
from net.peers.limits import (
    FAREWELL_MS,
    FIRST_MS,
    FRAME_BYTES_MAX,
    HALF_OPEN_MAX,
    LINK_LINE_MS,
    LINK_LINES_MAX,
    LOST_QUORUM_LOG_MS,
    MISSING_MS,
    RETRY_MS_MAX,
    ROSTER_MS,
    ROSTER_MS_MAX,
    STEADY_MS,
    STRANGER_LOG_MS,
    YIELD_MS,
)
from net.peers.links import Arrivals, Timeouts
from net.transport.application import Codec
from net.transport.boundary import vital
from net.transport.listen import PeerInfo

_DUPLICATE = "there is a connection already"
"""The reason for closing the second connection of a pair, which is not logged."""
_FOR_IDS = (Refusal.WRONG_CLUSTER, Refusal.NOT_ME, Refusal.REMOVED_MEMBER)


class Dialler(Protocol):
    """Opens connections: in threads, or in a test."""

    def start(self, wake: Callable[[], None]) -> None:
        """Start; `wake` makes the owner call `deliver` soon."""
        ...

    def dial(self, contact: Contact, done: Callable[["Dialled | str"], None]) -> None:
        """Try the member's URLs; `deliver` calls `done` with the result."""
        ...

    def deliver(self) -> None:
        """Call `done` of each attempt that has ended, with its error or its connection."""
        ...

    def close(self) -> None:
        """Abort every attempt."""
        ...


class Dialled(Protocol):
    """A connection that this end opened, after the TLS handshake."""

    @property
    def info(self) -> PeerInfo:
        """Address and certificate of the other end."""
        ...

    def adopt(self, codec: Codec) -> None:
        """Serve the connection with this codec from now on."""
        ...

    def abandon(self) -> None:
        """Close the connection unused."""
        ...


class Roster(Protocol):
    """The members of the cluster, as far as this member knows."""

    @property
    def contacts(self) -> Mapping[int, Contact]:
        """Every member in the applied member table, this one included."""
        ...

    @property
    def known(self) -> Set[int]:
        """Ids of all members, also of those whose log entry is not applied yet."""
        ...

    @property
    def removed(self) -> Set[int]:
        """Ids of removed members, which are never used again."""
        ...


@frozen
class Self:
    """This member's identity, from start to stop."""

    cluster_id: int
    member_id: int
    life: int
    is_pinned: bool = False
    """Whether all members share one certificate, which proves only the cluster."""
    frame_bytes_max: int = FRAME_BYTES_MAX
    election_ms: int = field(default=DEFAULT_ELECTION_MS, kw_only=True)


@define(eq=False, repr=False)
class _Peer:
    """The state of the link to one other member."""

    backoff: Backoff
    due_ms: int
    is_dialling: bool = False
    connection: PeerConnection | None = None
    opened_ms: int = 0
    leaves_ms: int = 0
    """When a removed member's link is closed; until then it can learn of its removal. Else 0."""
    logged_error: str = ""
    """The last failure that was logged; the same one is not logged again."""
    lines: int = LINK_LINES_MAX
    lines_ms: int = 0

    def may_log(self, now_ms: int) -> bool:
        """Whether to log one more line about this link: an unstable one must not fill the disk."""
        earned = (now_ms - self.lines_ms) // LINK_LINE_MS
        self.lines = min(LINK_LINES_MAX, self.lines + earned)
        self.lines_ms += earned * LINK_LINE_MS
        self.lines -= self.lines > 0
        return self.lines > 0


@define(eq=False, repr=False)
class Mesh:
    """`net.peers.links.Links` over real connections, owned by the reactor's task."""

    me: Self
    roster: Roster
    dialler: Dialler
    log: Logger
    bits: Callable[[int], int]
    clock_us: Callable[[], int] = lambda: 0
    """A clock for round-trip times alone."""
    greeter: Greeter | None = None
    """Sends this member's data directory and checks those of others; None accepts every
    directory."""
    on_directory_change: Callable[[], None] = field(default=lambda: None, kw_only=True)
    """Called when the greeter's `refuses_clients`, `is_settled` or `restart_contacts` changes."""
    _reported: tuple[bool, bool, bool] = field(default=(False, False, False), init=False)
    _dirty: list[Codec] = field(factory=list[Codec], init=False)
    _arrivals: Arrivals = field(init=False)
    _peers: dict[int, _Peer] = field(factory=dict[int, _Peer], init=False)
    _ahead: set[int] = field(factory=set[int], init=False)
    """Members whose entry in the log this member does not have yet."""
    _missing_ms: int = field(default=0, init=False)
    """Last time that no member was missing, or that missing ones were logged."""
    _sent_mark: Mark | None = field(default=None, init=False)
    _removal: RemovalReports = field(factory=RemovalReports, init=False)
    _strangers: dict[PeerConnection, None] = field(factory=dict[PeerConnection, None], init=False)
    _challenges: dict[PeerConnection, Challenge] = field(
        factory=dict[PeerConnection, Challenge], init=False
    )
    """For each connection that is not open yet: what this member knew before its HELLO."""
    _now_ms: int = field(default=0, init=False)
    _roster_due_ms: int = field(default=0, init=False)
    _is_closed: bool = field(default=False, init=False)

    # Links.

    def open(self, arrivals: Arrivals, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Start dialling; see `Links.open`."""
        self._arrivals = arrivals
        self._dirty = dirty
        self.dialler.start(wake)
        if self.greeter is not None:
            self.greeter.review()
            self._report(self.greeter)

    def tick(self, now_ms: int) -> int | None:
        """Dial members whose attempt is due; return the time of the next call in ms."""
        self._now_ms = now_ms
        if self._is_closed:
            return None
        self.dialler.deliver()
        if (greeter := self.greeter) is not None and not greeter.is_calm:
            self._review(greeter)
        if now_ms >= self._roster_due_ms:
            self._roster_due_ms = now_ms + ROSTER_MS
            self._follow_roster()
            if self._removal.reporters:
                self._judge_removal()
            if greeter is not None:
                greeter.keep_house(now_ms)
                self._report(greeter)
                self._judge_links(greeter)
                self._send_state_hash(greeter)
                self._warn_of_missing(greeter)
        due_ms = self._roster_due_ms - ROSTER_MS + ROSTER_MS_MAX
        for member, peer in self._peers.items():
            if peer.connection is not None or peer.is_dialling:
                continue
            contact = self.roster.contacts.get(member)
            if contact is None or not contact.urls:
                continue
            if now_ms >= peer.due_ms:
                self._dial(peer, contact)
            elif peer.due_ms < due_ms:
                due_ms = peer.due_ms
        return due_ms

    def send(self, peer: int, channel: int, body: bytes) -> bool:
        """Queue a message to a member; return False without a link, or if its outbox is full."""
        known = self._peers.get(peer)
        if known is None or known.connection is None:
            return False
        self._dirty.append(known.connection)
        return known.connection.send(channel, body)

    def end(self, peer: int, reason: str) -> None:
        """Close the connection to a member."""
        known = self._peers.get(peer)
        if known is not None and known.connection is not None:
            self._dirty.append(known.connection)
            known.connection.close(reason)

    def accepted(self, info: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of an incoming connection; `HALF_OPEN_MAX` may be unidentified."""
        self._now_ms = now_ms
        connection = self._connection(info, None)
        if len(self._strangers) >= HALF_OPEN_MAX or self._is_closed:
            connection.close("too many connections have not identified themselves")
        else:
            self._strangers[connection] = None
        return connection

    def close(self) -> None:
        """Stop dialling, and close all connections."""
        self._is_closed = True
        self.dialler.close()
        for peer in self._peers.values():
            if peer.connection is not None:
                peer.connection.close("this member is stopping")

    # For connections.

    def judge(self, connection: PeerConnection, hello: Hello) -> Hello | tuple[Refusal, str]:
        """Return why the other end is refused, or else this end's greeting."""
        greeter = self.greeter
        refused = self._refusal(connection, hello)
        if refused is None and greeter is not None:
            if not connection.is_dialled:
                self._challenges[connection] = greeter.challenge(hello.sender)
            if not hello.exchanges_verdicts:
                refused = self._judge_older_release(greeter, connection, hello)
        elif refused is None:
            refused = self._non_member_refusal(hello)
        elif refused[0] in _FOR_IDS and greeter is not None and not connection.is_dialled:
            self._called_by_stranger(greeter, connection, hello)
        refused = refused or self._duplicate_refusal(connection, hello)
        return refused or self._greeting(hello.sender, hello)

    def weigh(
        self, connection: PeerConnection, theirs: Verdict | None
    ) -> Verdict | tuple[Refusal, str]:
        """Return the verdict on the other end's data directory, or another reason to refuse it."""
        greeter, hello, challenge = self.greeter, connection.theirs, self._challenges[connection]
        assert greeter is not None, "INV-INCARNATION-COUNTED"
        assert hello is not None, "INV-PEER-JUDGED"
        if theirs is None:
            return greeter.propose(challenge, hello)
        if (refused := self._refusal(connection, hello)) is not None:
            return refused
        verdict = greeter.settle(challenge, hello, theirs, connection.verdict)
        self._after_greeting(greeter, hello)
        if verdict is theirs is Verdict.COUNTS:
            return (
                self._non_member_refusal(hello)
                or self._duplicate_refusal(connection, hello)
                or verdict
            )
        return verdict

    @vital
    def opened(self, connection: PeerConnection) -> None:
        """Make this connection the member's link, in place of an older one."""
        self._strangers.pop(connection, None)
        self._challenges.pop(connection, None)
        member = connection.peer
        peer = self._peers.get(member) or self._add_peer(member)
        self._removal.withdrawn(member)
        if connection.is_dialled:
            peer.is_dialling = False
        before, peer.connection = peer.connection, connection
        if before is not None:
            self._dirty.append(before)
            before.close("replaced by a newer connection")
            self._arrivals.link_down(member)
        peer.opened_ms = self._now_ms
        peer.logged_error = ""
        if peer.may_log(self._now_ms):
            self.log.info(
                "connected to a member",
                member=f"{member:x}",
                remote_addr=connection.info.address,
                dialled=connection.is_dialled,
                tls=connection.info.is_secure,
            )
        self._arrivals.link_up(member)

    def heard(self, connection: PeerConnection, channel: int, body: bytes) -> None:
        """Deliver a message, unless the connection was replaced."""
        member = connection.peer
        if self._peers[member].connection is not connection:
            return
        if channel == STATE:
            self._compare_state_hash(connection, body)
        else:
            self._arrivals.arrived(member, channel, body)

    def measured(self, connection: PeerConnection, round_trip_us: int) -> None:
        """Report a round-trip time."""
        self._arrivals.measured(connection.peer, round_trip_us)

    @vital
    def ended(self, connection: PeerConnection) -> None:
        """Handle the end of a connection, and schedule the next attempt."""
        self._strangers.pop(connection, None)
        self._challenges.pop(connection, None)
        if connection.refusal is Refusal.FORGOTTEN and self.greeter is not None:
            self._check_forgotten(self.greeter, connection)
        if not connection.is_open:
            self._failed(connection)
            return
        member = connection.peer
        peer = self._peers.get(member)
        if peer is None or peer.connection is not connection:
            return
        peer.connection = None
        if self._now_ms - peer.opened_ms >= STEADY_MS:
            peer.backoff.succeeded()
        wait_ms = 0 if self._dials_first(member) else YIELD_MS
        peer.due_ms = self._now_ms + wait_ms + peer.backoff.failed()
        if not self._is_closed and peer.may_log(self._now_ms):
            self.log.warn(
                "lost the connection to a member",
                member=f"{member:x}",
                remote_addr=connection.info.address,
                error=connection.reason,
            )
        if connection.has_timed_out and isinstance(self._arrivals, Timeouts):
            self._arrivals.link_timed_out(member)
        else:
            self._arrivals.link_down(member)

    def _check_forgotten(self, greeter: Greeter, connection: PeerConnection) -> None:
        """Pass on a refusal of release 0.1.1, if it comes from a member of this cluster."""
        theirs, mine = connection.theirs, connection.mine
        member = theirs.sender if theirs is not None else mine.target if mine is not None else 0
        contact = self.roster.contacts.get(member)
        if contact is None and theirs is not None:
            # Its greeting was accepted. An outdated directory may know none of today's members.
            contact = Contact(member, "", theirs.urls)
        if contact is not None and (
            self.me.is_pinned or speaks_for(connection.info, member, self.roster.contacts)
        ):
            greeter.refused_by_older_release(self.me.cluster_id, contact)
            self._depart(greeter)

    # Checks of a greeting.

    def _refusal(self, connection: PeerConnection, hello: Hello) -> tuple[Refusal, str] | None:
        me, roster, sender = self.me, self.roster, hello.sender
        if hello.version is None:
            return (
                Refusal.WRONG_VERSION,
                f"it supports protocol versions {hello.oldest} to {hello.newest}",
            )
        if hello.cluster_id != me.cluster_id:
            return (
                Refusal.WRONG_CLUSTER,
                f"cluster {hello.cluster_id:x} is not {me.cluster_id:x}",
            )
        if hello.target != me.member_id or sender == me.member_id:
            return Refusal.NOT_ME, f"member {hello.target:x} is not {me.member_id:x}"
        if connection.mine is not None and connection.mine.target != sender:
            return Refusal.NOT_ME, f"member {sender:x} answers for {connection.mine.target:x}"
        if sender in roster.removed:
            return Refusal.REMOVED_MEMBER, f"member {sender:x} was removed from the cluster"
        proves = speaks_for if connection.is_dialled else may_connect_as
        if not self.me.is_pinned and not proves(connection.info, sender, roster.contacts):
            return Refusal.WRONG_CERTIFICATE, f"its certificate does not speak for {sender:x}"
        return None

    def _judge_older_release(
        self, greeter: Greeter, connection: PeerConnection, hello: Hello
    ) -> tuple[Refusal, str] | None:
        """Judge the one greeting that a release up to 0.1.1 sends. It may be late."""
        verdict = greeter.settle(self._challenges[connection], hello, None, None)
        self._after_greeting(greeter, hello)
        return REFUSALS.get(verdict) or self._non_member_refusal(hello)

    def _non_member_refusal(self, hello: Hello) -> tuple[Refusal, str] | None:
        """Refuse a peer that is not a member."""
        if self._lacks_entry_of(hello):
            self._ahead.add(hello.sender)
        elif hello.sender not in self.roster.known:
            return Refusal.UNKNOWN_MEMBER, f"member {hello.sender:x} is not in the member list"
        return None

    def _lacks_entry_of(self, hello: Hello) -> bool:
        """Whether a member is unknown because the entry that adds it is not applied here yet."""
        greeter, claim = self.greeter, hello.claim
        if greeter is None or claim is None or hello.sender in self.roster.known:
            return False
        is_behind = claim.named_at > greeter.driver.node.state.applied_index
        return is_behind or greeter.standing is Standing.EMPTY

    def _duplicate_refusal(
        self, connection: PeerConnection, hello: Hello
    ) -> tuple[Refusal, str] | None:
        """Refuse the second connection of a pair if the higher id dialled the first one."""
        peer = self._peers.get(hello.sender)
        current = peer.connection if peer is not None else None
        if current is None or current.theirs is None or current.theirs.life != hello.life:
            return None
        dials_first = self._dials_first(hello.sender)
        if current.is_dialled == dials_first and connection.is_dialled != dials_first:
            return Refusal.CONNECTED, _DUPLICATE
        return None

    def _dials_first(self, member: int) -> bool:
        """Whether this member is the one that should dial the other: it has the higher id."""
        return self.me.member_id > member

    def _greeting(self, target: int, theirs: Hello | None = None) -> Hello:
        """Return this member's greeting as of now; `theirs`: the one that it answers."""
        me, greeter = self.me, self.greeter
        if greeter is None:
            return Hello(me.cluster_id, me.member_id, target, me.life)
        own, claim = self.roster.contacts.get(me.member_id), greeter.claim(target)
        if theirs is None or not theirs.exchanges_verdicts:
            claim = claim._replace(landmarks=())
        return Hello(
            me.cluster_id,
            me.member_id,
            target,
            me.life,
            claim=claim,
            urls=() if own is None else own.urls,
            reads=NEWEST_KIND,
            replaces=greeter.driver.node.config.replaces_directories,
            reads_introductions=True,
            avoids_leading=greeter.driver.node.config.avoids_leading,
        )

    # Strangers.

    def _called_by_stranger(
        self, greeter: Greeter, connection: PeerConnection, hello: Hello
    ) -> None:
        """Hear a peer that has dialled this member with other ids, and tell it who answers here."""
        contacts, urls = self.roster.contacts, set(hello.urls)
        listed = next((each.id for each in contacts.values() if urls.intersection(each.urls)), 0)
        peer = listed or hello.sender
        if hello.claim is None or not (peer and hello.target):
            return
        if self.me.is_pinned or may_connect_as(connection.info, peer, contacts):
            self._meet(greeter, peer, hello, is_answer=False)
            if hello.reads_introductions:
                # Two machines can claim one URL, such as the default: it is no place for the other.
                connection.introduce(self._greeting(0 if listed == self.me.member_id else listed))

    def _refused_by_stranger(
        self, greeter: Greeter, connection: PeerConnection, contact: Contact
    ) -> None:
        """Hear the peer that has refused this member's ids at the address of `contact`."""
        hello = connection.introduction
        if hello is not None and hello.claim is not None:
            hello = evolve(hello, urls=hello.urls or contact.urls)
            self._meet(greeter, contact.id, hello, is_answer=True)
        elif connection.refusal is not Refusal.REMOVED_MEMBER and greeter.claim().is_blank:
            # A release up to 0.2.0 does not say whether it has a history.
            unknown = Hello(0, contact.id, 0, 0, urls=contact.urls)
            self._meet(greeter, contact.id, unknown, is_answer=False)

    def _meet(self, greeter: Greeter, peer: int, hello: Hello, *, is_answer: bool) -> None:
        me, roster = self.me, self.roster
        if (hello.cluster_id, hello.target) == (me.cluster_id, me.member_id):
            return  # It has this member's ids right, so the usual greeting decides.
        if hello.life == me.life:
            return  # The address of another member leads to this one.
        is_known = hello.target in {0, *roster.known, *roster.removed}
        is_foreign = hello.cluster_id != me.cluster_id or not is_known
        greeter.meet_stranger(peer, hello, is_foreign=is_foreign, is_answer=is_answer)
        self._after_greeting(greeter, evolve(hello, sender=peer))

    # What follows from greetings.

    def contradicted(self) -> None:
        """Close the link to a leader that lacks committed entries; it has another history."""
        if self.greeter is not None:
            self.end(self.greeter.contradicted(), "it lacks entries that this member has committed")

    def _after_greeting(self, greeter: Greeter, hello: Hello) -> None:
        """Log the dispute that a greeting has shown, close outdated links, restart if needed."""
        self._report(greeter)
        self._log_dispute(greeter, hello.sender, hello.urls)
        self._judge_links(greeter)
        self._depart(greeter)

    def _log_dispute(self, greeter: Greeter, peer: int, urls: tuple[str, ...]) -> None:
        if (dispute := greeter.disputes.get(peer)) is not None and not greeter.departure:
            self.log.warn_every(
                LOST_QUORUM_LOG_MS,
                ADVICE[dispute.matter],
                member=f"{peer:x}",
                urls=urls,
                its_applied_index=dispute.claim.applied_index,
                applied_index=greeter.driver.node.state.applied_index,
            )

    def _review(self, greeter: Greeter) -> None:
        greeter.review(self._now_ms)
        self._report(greeter)
        if greeter.conduct is Conduct.ABSTAINS:
            self._judge_links(greeter)

    def _judge_links(self, greeter: Greeter) -> None:
        """Close the links that the member table or this member's conduct no longer allows."""
        for member, peer in self._peers.items():
            hello = None if peer.connection is None else peer.connection.theirs
            if hello is not None and not greeter.allows(hello):
                self.end(member, "one of the two data directories must be checked again")

    @vital
    def _depart(self, greeter: Greeter) -> None:
        """Pass the known members to the greeter, if it has decided that this member restarts."""
        if greeter.departure is None:
            return
        by = greeter.departure.by
        known = {by.id: by} if by.urls else {}
        if not greeter.departure.member_id:  # A stranger's cluster has other ids for them too.
            known |= {each: one for each, one in self.roster.contacts.items() if one.urls}
            known.pop(self.me.member_id, None)
        greeter.forgotten(tuple(known.values()))
        self._report(greeter)

    def _report(self, greeter: Greeter) -> None:
        now = greeter.refuses_clients, greeter.is_settled, greeter.restart_contacts is not None
        if now != self._reported:
            self._reported = now
            self.on_directory_change()

    # State hashes.

    def _send_state_hash(self, greeter: Greeter) -> None:
        """Send this member's newest state hash to all members that can compare it."""
        mark = greeter.driver.node.agreement.latest
        if mark is None or mark == self._sent_mark:
            return
        self._sent_mark = mark
        for peer in self._peers.values():
            connection = peer.connection
            if connection is None or connection.theirs is None or connection.theirs.claim is None:
                continue
            if connection.send(STATE, encode_mark(mark)):
                self._dirty.append(connection)

    def _warn_of_missing(self, greeter: Greeter) -> None:
        """Warn of members that were never started: until then, a lost disk can lose a write."""
        table = greeter.driver.node.state.members
        own = table.get(self.me.member_id)
        missing = [each for each in table.values() if not each.incarnation]
        if own is None or not own.incarnation or not missing:
            self._missing_ms = self._now_ms
        elif self._now_ms - self._missing_ms >= MISSING_MS:
            self._missing_ms = self._now_ms
            self.log.warn(
                "some members of this cluster were never started: until they are, losing the disk "
                "of another member can lose acknowledged writes; start them or remove them",
                members=[f"{each.id:x}" for each in missing],
                urls=[url for each in missing for url in each.peer_urls],
            )

    def _compare_state_hash(self, connection: PeerConnection, body: bytes) -> None:
        mark = decode_mark(body)
        if self.greeter is None or mark is None:
            return
        if self.greeter.heard(connection.peer, mark):
            self.log.error(
                "the data of this member differs from that of a majority at the same index; it "
                "serves no client, and gets the data anew once the leader has agreed",
                index=mark.at,
            )
            self._review(self.greeter)

    # Dialling.

    def _follow_roster(self) -> None:
        """Start links to new members, and close those to removed members after `FAREWELL_MS`."""
        known, me = self.roster.known, self.me.member_id
        self._ahead -= known | self.roster.removed
        known = known | self._ahead
        for member in sorted(known):
            if member not in self._peers and member != me:
                self._add_peer(member)
        for member, peer in list(self._peers.items()):
            if member in known:
                peer.leaves_ms = 0
            elif not peer.leaves_ms:
                peer.leaves_ms = self._now_ms + FAREWELL_MS
            elif self._now_ms >= peer.leaves_ms:
                self.end(member, "it is a member no more")
                del self._peers[member]
                self._removal.withdrawn(member)

    def _add_peer(self, member: int) -> _Peer:
        wait_ms = 0 if self._dials_first(member) else FIRST_MS
        peer = self._peers[member] = _Peer(Backoff(self.bits), self._now_ms + wait_ms)
        return peer

    def _dial(self, peer: _Peer, contact: Contact) -> None:
        peer.is_dialling = True

        def done(result: Dialled | str) -> None:
            peer.is_dialling = False
            if isinstance(result, str):
                self._removal.withdrawn(contact.id)
                self._unreached(contact)
                self._schedule_retry(peer, contact, result)
            elif self._is_closed or peer.connection is not None:
                result.abandon()
            else:
                connection = self._connection(result.info, self._greeting(contact.id))
                if self.greeter is not None:
                    self._challenges[connection] = self.greeter.challenge(contact.id)
                peer.is_dialling = True  # Until the other end has accepted or refused.
                result.adopt(connection)

        self.dialler.dial(contact, done)

    def _connection(self, info: PeerInfo, mine: Hello | None) -> PeerConnection:
        return PeerConnection(
            info,
            self,
            self._now_ms,
            mine,
            clock_us=self.clock_us,
            frame_bytes_max=self.me.frame_bytes_max,
            election_ms=self.me.election_ms,
        )

    def _failed(self, connection: PeerConnection) -> None:
        """Handle a connection that ended before it was accepted: log it, and dial again."""
        if connection.mine is None:
            if connection.reason not in (_DUPLICATE, NOT_NOW):
                self._log_refused(connection, connection.reason)
            return
        member = connection.mine.target
        peer = self._peers.get(member)
        contact = self.roster.contacts.get(member)
        if peer is None or contact is None:
            return
        peer.is_dialling = False
        is_certain = self.me.is_pinned or speaks_for(connection.info, member, self.roster.contacts)
        if is_certain and connection.refusal in _FOR_IDS and self.greeter is not None:
            self._refused_by_stranger(self.greeter, connection, contact)
        says_removed = connection.refusal is Refusal.REMOVED_MEMBER and is_certain
        counts = says_removed and self._removal.reported(
            member, was_started=bool(contact.name), is_certified=connection.info.is_certified
        )
        if not counts:
            self._removal.withdrawn(member)
            is_greeted = connection.verdict is not None
            if not is_greeted and connection.refusal not in (Refusal.NOT_NAMED, Refusal.CONNECTED):
                self._unreached(contact)
        self._schedule_retry(peer, contact, connection.reason)

    def _judge_removal(self) -> None:
        linked = {each for each, peer in self._peers.items() if peer.connection is not None}
        has_leader = self.greeter is None or self.greeter.driver.engine.role.leader != 0
        if self._removal.are_believed(linked, self._now_ms, has_leader=has_leader):
            for member in sorted(self._removal.reporters):
                self._arrivals.removed(member)

    def _unreached(self, contact: Contact) -> None:
        if (greeter := self.greeter) is not None:
            greeter.unreached(contact.id)
            if greeter.conduct is Conduct.ABSTAINS:
                self._log_dispute(greeter, contact.id, contact.urls)

    def _schedule_retry(self, peer: _Peer, contact: Contact, reason: str) -> None:
        peer.due_ms = self._now_ms + peer.backoff.failed()
        if peer.connection is None and not self._is_closed:
            self._arrivals.unreached(contact.id)
        if (
            peer.connection is None
            and reason not in (peer.logged_error, NOT_NOW)
            and not self._is_closed
        ):
            peer.logged_error = reason
            self.log.warn(
                "cannot connect to a member; retrying",
                member=f"{contact.id:x}",
                name=contact.name,
                urls=contact.urls,
                error=reason,
                at_least_every_ms=RETRY_MS_MAX,
            )

    def _log_refused(self, connection: PeerConnection, reason: str) -> None:
        self.log.warn_every(
            STRANGER_LOG_MS,
            "refused a connection on a peer port",
            remote_addr=connection.info.address,
            common_name=connection.info.common_name or "",
            error=reason,
        )
