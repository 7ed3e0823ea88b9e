"""A member's starts and greetings, as `net.peers.greeter` carries them out.

This file gathers facts and obeys. Every decision is a call into `core.cluster`.

    1 dialler:  HELLO, its challenge          3 dialler:  its claim, and its verdict
    2 acceptor: its claim and challenge       4 acceptor: its verdict; it opens
                                              then the dialler opens
"""

from functools import cache
from typing import NamedTuple

from core.cluster.conduct import (
    Conduct,
    Doubt,
    Step,
    conduct_of,
    doubt_after,
    is_answer,
    must_ask,
    posture_of,
    restrained,
    step_after,
)
from core.cluster.incarnations import (
    LIVES_MAX,
    NO_MEMBER,
    Claim,
    LastSeen,
    LocalView,
    Standing,
    Verdict,
    applicant,
    judge,
    kept_lives,
    supersedes,
)
from core.cluster.strangers import Stranger, doubt_from, step_towards, stranger_applicant
from core.model.operations import MemberAdd
from sim.search.logs import DRAWN, Entry, Log
from sim.search.states import (
    SUCCESSOR,
    Before,
    Contact,
    Directory,
    End,
    Flaw,
    Greeting,
    Ids,
    Known,
    Node,
)


class Received(NamedTuple):
    """A member after a message of a greeting, and the greeting with its answer, if it sends one."""

    node: Node
    answer: Greeting | None = None
    opens: bool = False
    """Whether it has opened its end of the connection."""


class Shell:
    """What one member does by itself. It keeps its results, so other rules need another object."""

    messages = 4
    """How many messages a greeting has."""
    is_remote = True
    """Whether a founder that lost its disk waits to be dialled. At the first founding there is no
    other member, so the wait would only lengthen schedules."""

    def __init__(self, lives_max: int = LIVES_MAX) -> None:
        self.lives_max = lives_max
        """A small number lets a short crash loop overflow the list of starts."""
        self.own = cache(self._own)
        self.claim = cache(self._claim)
        self.conduct = cache(self._conduct)
        self.reviewed = cache(self._reviewed)
        self.started = cache(self._started)

    # Starts.

    def _started(self, node: Node, disk: Directory) -> Node:
        """Return a member after it has started on a directory."""
        life, log = node.life + 1, disk.log
        is_founding = all(map(_adds_founders, log.after(disk.base))) and log.last_index > disk.base
        is_blank = is_founding and not disk.applied_index
        contacts = tuple(
            Contact(doubt=Doubt.UNFIT)
            if is_blank and each.foreign_life and peer in log.table
            else Contact()
            for peer, each in enumerate(disk.known)
        )
        return self.reviewed(
            Node(
                node.id,
                node.founders,
                life,
                disk._replace(lives=self._kept(disk, life)),
                contacts,
                asks=True,
                founding_index=log.last_index if is_founding else 0,
                token=node.token,
            )
        )

    def _kept(self, disk: Directory, life: int) -> tuple[int, ...]:
        pinned = {each for known in disk.known for each in known.pins}
        return tuple(kept_lives((*disk.lives, life), pinned, self.lives_max))

    def emptied(self, node: Node, flaw: Flaw) -> Node:
        """Return a member after it has started with its flags in an empty directory."""
        if not node.founders:
            return self.joining(node, node.life + 1)
        ids = Ids(node.founders, node.token, node.token)
        disk = founded(self._empty(node, node.life + 1)._replace(ids=ids), node.founders)
        return self.started(node, disk._replace(began_alone=len(node.founders) == 1, flaw=flaw))

    def joining(self, node: Node, incarnation: int, ids: Ids | None = None) -> Node:
        """Return a member after it has started in an empty directory, to join its cluster."""
        disk = self._empty(node, incarnation)._replace(is_joining=True, ids=ids or node.disk.ids)
        return self.started(node, disk)

    def _empty(self, node: Node, incarnation: int) -> Directory:
        return Directory(incarnation, (Known(),) * len(node.contacts))

    # Facts.

    def _own(self, node: Node) -> Claim:
        """Return a member's claim, without the parts that depend on the receiver."""
        disk = node.disk
        log, applied = disk.log, disk.applied
        row = applied.table.get(node.id)
        named_at = 0
        if row is not None and row.incarnation == disk.incarnation:
            standing, named_at = Standing.SETTLED, row.named_at
        elif not log.table:
            standing = Standing.EMPTY
        elif log.last_index == node.founding_index:
            standing = Standing.FOUNDING
        else:
            standing = Standing.UNNAMED
        return Claim(
            disk.incarnation,
            disk.lives,
            log.lineage,
            standing,
            named_at,
            log.last_index,
            node.leader != 0 and len(log.voters) > 1,
            disk.applied_index,
            successor=node.life + SUCCESSOR,
            term=disk.term,
            leader=node.leader,
            landmarks=applied.landmarks(disk.base),
            has_writes=standing > Standing.FOUNDING and bool(log.writes),
            is_sole_voter=list(log.voters) == [node.id] and log.last_index >= disk.admitted_at,
            began_alone=disk.began_alone and list(log.table) == [node.id],
            is_given_up=disk.is_given_up,
            accepts_copies=disk.accepts_copies and node.id in log.voters,
        )

    def _claim(self, node: Node, peer: int) -> Claim:
        """Return what a member reports to another now."""
        row, met = node.disk.applied.table.get(peer), node.disk.known[peer].met
        return self.own(node)._replace(
            names_you=NO_MEMBER if row is None else (row.incarnation, row.named_at),
            knows_life=0 if met is None else met.life,
            abstains=self.conduct(node) is Conduct.ABSTAINS,
        )

    def _conduct(self, node: Node) -> Conduct:
        doubts = {each.doubt for each in node.contacts}
        return conduct_of(doubts, self.own(node), asks=node.asks)

    def may_lead(self, node: Node) -> bool:
        """Whether a member may campaign and lead."""
        posture = posture_of(self.conduct(node), self.own(node), node.disk.admitted_at)
        return _may_vote(node) and not posture.withholds

    def dials(self, node: Node, peer: int) -> bool:
        """Whether a member knows the address of another, and has no connection to it."""
        disk = node.disk
        if peer == node.id or node.contacts[peer].link is not None:
            return False
        if peer in disk.log.table:
            return peer in disk.applied.table or not disk.began_alone
        return disk.is_joining and not disk.applied.table

    def _reviewed(self, node: Node) -> Node:
        """Return a member after it has drawn the consequences of a change of its own state."""
        own, disk = self.own(node), node.disk
        if disk.is_joining and own.standing == Standing.SETTLED:
            return self.reviewed(node.with_disk(disk._replace(is_joining=False)))
        if disk.accepts_copies and node.leader:
            return self.reviewed(node.with_disk(disk._replace(accepts_copies=False)))
        for peer, contact in enumerate(node.contacts):
            if contact.doubt is Doubt.VOUCHED and own.is_current:
                node = node.with_contact(peer, contact._replace(doubt=Doubt.NONE))
        if node.asks and not self._must_ask(node):
            node = self.done_asking(node)
        for peer, contact in enumerate(node.contacts):
            if contact.link and not self._allows(node, peer, contact.link):
                node = node.without_link(peer)
        if node.leads and not self.may_lead(node):
            return self.reviewed(following(node, 0, disk.term))
        return node

    def _allows(self, node: Node, peer: int, link: Claim) -> bool:
        row, applied_index = node.disk.applied.table.get(peer), node.disk.applied_index
        return not (self.conduct(node) is Conduct.ABSTAINS or supersedes(row, applied_index, link))

    def _must_ask(self, node: Node) -> bool:
        """A member that is not reached counts as one that does not answer: see `done_asking`."""
        own = self.own(node)
        if own.began_alone and own.is_blank:
            return True  # It knows no address, so it waits to be dialled.
        answered = {peer for peer, each in enumerate(node.contacts) if each.has_answered}
        foreign = {peer for peer, each in enumerate(node.disk.known) if each.foreign_life}
        others = node.disk.log.table.keys() - {node.id} | foreign
        return must_ask(own, others, answered, is_remote=self.is_remote and bool(node.disk.flaw))

    def done_asking(self, node: Node) -> Node:
        """Return a member that waits for no more answers."""
        is_sound = not node.disk.flaw
        contacts = tuple(
            each._replace(has_answered=False, was_asked=each.was_asked and not is_sound)
            for each in node.contacts
        )
        return node._replace(asks=False, contacts=contacts)

    # Strangers.

    def refuses_ids(self, acceptor: Node, dialler: Node) -> bool:
        """Whether a greeting ends at once: for another cluster, member, or a removed sender."""
        return not (_has_ids_of(dialler, acceptor) and _has_ids_of(acceptor, dialler))

    def meet(self, node: Node, other: Node, *, is_answer: bool, is_bound: bool) -> Node:
        """Return a member after the HELLO or the INTRODUCTION of a stranger."""
        peer, disk, token = other.id, node.disk, other.disk.log.tokens.get(node.id)
        if token is not None and _has_ids_of(other, node):
            return node
        own, claim = self.own(node), self.claim(other, node.id)
        is_new_id = token == DRAWN and disk.log.tokens.get(node.id) != DRAWN
        is_foreign = disk.ids.cluster != other.disk.ids.cluster or is_new_id
        stranger = Stranger(claim, token is not None, peer in disk.log.table, is_foreign)
        step = step_towards(own, stranger, is_bound=is_bound)
        if step is not Step.STAYS:
            incarnation = own.successor if step is Step.REJOINS else node.life + 1
            return self.joining(node, incarnation, other.disk.ids._replace(token=token or 0))
        contact = node.contacts[peer]
        contact = contact._replace(doubt=doubt_from(contact.doubt, own, stranger))
        if contact.doubt >= Doubt.FORKED:
            node = node.with_known(peer, disk.known[peer]._replace(foreign_life=claim.lives[-1]))
        view = self._outlook(node, peer, self._before(node, peer), claim)
        if is_answer and (waiting := stranger_applicant(view, stranger)):
            contact = contact._replace(applicant=waiting)
        return self.reviewed(node.with_contact(peer, contact))

    # A greeting.

    def dial(self, node: Node, dialler: End, acceptor: End) -> Greeting:
        """Return the greeting that a member begins."""
        return Greeting(1, dialler._replace(before=self._before(node, acceptor.id)), acceptor)

    def receive(self, node: Node, greeting: Greeting) -> Received:
        """Return what a member does with the next message of a greeting."""
        _, (peer, _, _, claim, verdict, _), mine = greeting
        if claim is None:
            before, claim = self._before(node, peer), self.claim(node, peer)
            mine = End(node.id, node.life, before, claim, None, mine.knows_better)
            return Received(node, Greeting(2, mine, greeting.sender))
        assert mine.before is not None
        view = self._outlook(node, peer, mine.before, claim)
        if mine.verdict in (None, Verdict.COUNTS):
            judged = self._verdict(node, peer, view, mine.before, claim)
            if judged is Verdict.COUNTS:
                node = self._pinned(node, peer, claim)
            mine = End(*mine[:3], mine.claim or self.claim(node, peer), judged, mine.knows_better)
        if verdict is None:
            return Received(node, Greeting(3, mine, greeting.sender))
        return self._settled(node, view, mine, greeting)

    def _before(self, node: Node, peer: int) -> Before:
        disk, standing = node.disk, self.own(node).standing
        match, met = node.contacts[peer].match, disk.known[peer].met
        return Before(match, disk.term, disk.applied_index, node.seen_applied, met, standing)

    def _outlook(self, node: Node, peer: int, before: Before, claim: Claim) -> LocalView:
        disk, own = node.disk, self.own(node)
        replaced_at = disk.log.replaced_at.get(peer, 0)
        return LocalView(
            disk.applied.table,
            disk.applied_index,
            own,
            begins_alone=own.began_alone,
            leads=node.leads,
            acknowledged=before.acknowledged,
            replaced_at=replaced_at if replaced_at > disk.base else 0,
            term_before=before.term,
            committed=dict(before.seen_applied).get(claim.lineage, before.applied_index),
            is_foreign=disk.known[peer].foreign_life in claim.lives,
        )

    def _verdict(
        self, node: Node, peer: int, view: LocalView, before: Before, claim: Claim
    ) -> Verdict:
        met = node.disk.known[peer].met
        if met != before.met and met != (claim.incarnation, claim.lives[-1]):
            return Verdict.AGAIN
        return restrained(judge(view, peer, claim, met), self.conduct(node), claim)

    def _pinned(self, node: Node, peer: int, claim: Claim) -> Node:
        if self.lives_max == LIVES_MAX:
            return node  # No search has so many starts, and pins would only multiply states.
        pins = frozenset({claim.knows_life, node.life})
        return node.with_known(peer, node.disk.known[peer]._replace(pins=pins))

    def _settled(self, node: Node, view: LocalView, end: End, greeting: Greeting) -> Received:
        """Act on both verdicts."""
        other, own, mine = greeting.sender, view.own, end.verdict
        peer, claim, theirs = other.id, other.claim, other.verdict
        assert claim is not None
        assert mine is not None
        assert theirs is not None
        assert end.before is not None
        if theirs is not Verdict.COUNTS and end.before.standing != own.standing:
            theirs = Verdict.AGAIN
        doubt = doubt_after(node.contacts[peer].doubt, view, claim, mine, theirs)
        step = step_after(own, claim, mine, theirs, doubt)
        if step is Step.STAYS:
            node = self._learned(noted(node, other), peer, claim, (mine, theirs), doubt)
            mine = restrained(mine, self.conduct(node), claim)
        else:
            node = self.joining(node, own.successor if step is Step.REJOINS else node.life + 1)
            mine = Verdict.AGAIN if mine is Verdict.COUNTS else mine
        opens = mine is theirs is Verdict.COUNTS
        if opens:
            if not is_member(node, peer, claim):
                return Received(node)
            node = opened(_admitted(node, peer, claim), peer, claim)
        elif node.leads and (
            (waiting := applicant(view, claim, mine)) or claim.standing == Standing.EMPTY
        ):
            node = node.with_contact(peer, node.contacts[peer]._replace(applicant=waiting))
        if greeting.sent == self.messages:
            return Received(node, None, opens)
        return Received(node, Greeting(4, End(*end[:4], mine, end.knows_better), other), opens)

    def _learned(
        self, node: Node, peer: int, claim: Claim, verdicts: tuple[Verdict, Verdict], doubt: Doubt
    ) -> Node:
        own, contact = self.own(node), node.contacts[peer]
        is_known = peer in node.disk.log.table
        if is_known or contact.doubt or not own.has_leader:
            if doubt is not contact.doubt:
                contact = contact._replace(doubt=doubt)
            if verdicts[0] is Verdict.OTHER_HISTORY:
                known = node.disk.known[peer]
                node = node.with_known(peer, known._replace(foreign_life=claim.lives[-1]))
        if own.standing == Standing.EMPTY and claim.applied_index and not claim.is_given_up:
            seen = dict(node.seen_applied)
            seen[claim.lineage] = max(claim.applied_index, seen.get(claim.lineage, 0))
            node = node._replace(seen_applied=tuple(sorted(seen.items())))
        if node.asks and is_known and is_answer(claim, verdicts[1]):
            contact = contact._replace(has_answered=True)
        return self.reviewed(node.with_contact(peer, contact))


def is_member(node: Node, peer: int, claim: Claim) -> bool:
    """Whether a member's log has a peer, or may still get the entry that adds it."""
    disk = node.disk
    return peer in disk.log.table or not disk.log.table or claim.named_at > disk.applied_index


def founded(disk: Directory, founders: frozenset[int]) -> Directory:
    """Return a directory with the entries of its founders appended."""
    term = max(disk.term, 1)
    adds = frozenset(MemberAdd(each, ()) for each in founders)
    return disk._replace(log=disk.log.plus(Entry(term, adds, token=disk.ids.token)), term=term)


def following(node: Node, leader: int, term: int) -> Node:
    """Return a member that knows another leader or term, without what it knew as a leader."""
    if node.leads:
        contacts = tuple(each._replace(match=0, applicant=0) for each in node.contacts)
        node = node._replace(contacts=contacts)
    disk = node.disk if term == node.disk.term else node.disk._replace(term=term)
    return node._replace(leader=leader, disk=disk)


def contradicted(node: Node, leader: int) -> Node:
    """Return a member after a leader has sent other entries than it has applied."""
    known = node.disk.known[leader]
    assert known.met is not None
    return node.with_known(leader, known._replace(foreign_life=known.met.life)).without_link(leader)


def noted(node: Node, theirs: End) -> Node:
    """Return a member with the ghost's record of a greeting."""
    if not (node.asks or node.disk.flaw):
        return node
    contact = node.contacts[theirs.id]
    standing = Standing.EMPTY if theirs.claim is None else theirs.claim.standing
    contact = contact._replace(
        was_asked=contact.was_asked or standing != Standing.EMPTY,
        has_warned=theirs.knows_better or (contact.has_warned and standing < Standing.UNNAMED),
    )
    return node.with_contact(theirs.id, contact)


def opened(node: Node, peer: int, claim: Claim) -> Node:
    """Return a member that has durably accepted a directory, and opened its end."""
    met = LastSeen(claim.incarnation, claim.lives[-1])
    link = Claim(claim.incarnation, (), named_at=claim.named_at)
    node = node.with_known(peer, Known(met, 0, node.disk.known[peer].pins))
    return node.with_contact(peer, node.contacts[peer]._replace(link=link, applicant=0))


def _has_ids_of(node: Node, other: Node) -> bool:
    """Whether a member is of another's cluster, and has no other id for that address."""
    ids = other.disk.ids
    token = node.disk.log.tokens.get(other.id, ids.token)
    return node.disk.ids.cluster == ids.cluster and token == ids.token


def _admitted(node: Node, peer: int, claim: Claim) -> Node:
    """Return a member with what else it stores when it accepts a peer."""
    disk = node.disk
    if not disk.log.table and claim.names_you[0] == disk.incarnation:
        disk = disk._replace(admitted_at=claim.names_you[1])
    if disk.is_given_up and claim.leader == peer and not any(each.doubt for each in node.contacts):
        disk = disk._replace(is_given_up=False)
    return node.with_disk(disk)


def _may_vote(node: Node) -> bool:
    """Whether a member votes, or did before a change that it does not know to be committed."""
    log = node.disk.log
    earlier = reversed(log.prefixes[node.disk.applied_index :])
    before = next((each.voters for each in earlier if each.voters != log.voters), log.voters)
    return node.id in log.voters or node.id in before


def _adds_founders(log: Log) -> bool:
    return bool(log.entry.commands) and not log.entry.author[0]
