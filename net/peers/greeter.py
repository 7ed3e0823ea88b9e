"""The part of a greeting between members about data directories: sends this one's, checks theirs.

There is one object from start to stop, over any kind of links. It gathers the facts, and
`core.cluster` decides (`incarnations`, `conduct`, `strangers`). What is learned about another
member is durable before that member is accepted (`net.peers.known_members`), since a vote may
follow at once.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from attrs import Factory, define, field, frozen

from core.apply.agreement import Finding, Mark
from core.apply.batches import has_batch_after
from core.auth.command_codec import NEWEST_AUTH_KIND
from core.cluster.conduct import (
    Conduct,
    Doubt,
    Naming,
    Posture,
    Step,
    conduct_of,
    doubt_after,
    is_answer,
    lapses,
    must_ask,
    posture_of,
    restrained,
    step_after,
)
from core.cluster.disputes import Dispute, Matter, matter_of
from core.cluster.incarnations import (
    NO_MEMBER,
    Claim,
    LastSeen,
    LocalView,
    Standing,
    Verdict,
    applicant,
    judge,
    supersedes,
)
from core.cluster.landmarks import Landmark, merged
from core.cluster.strangers import (
    Stranger,
    doubt_from,
    step_towards,
    stranger_applicant,
    stranger_matter,
)
from core.events.inputs import Greeted, StatesDiffer
from core.management.commands import MANAGEMENT_KIND
from core.model.codec import BATCH_KIND, NEWEST_KIND
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput
from net.peers.consent import Consent
from net.peers.hello import Contact, Hello
from net.peers.known_members import KnownMembers
from net.peers.limits import ASK_MS, STRANGER_GONE_MS, STRANGERS_MAX
from net.peers.unapplied import may_hold_writes
from net.raft.replicator import Withhold

_SELF = 0
"""The key of a doubt that this member found by itself; other doubts have a peer's id as key."""
_UNKNOWN = Claim(0, ())
"""Stands for a stranger that has made no claim: it may have data."""
_OTHER = (Verdict.OTHER_HISTORY, Verdict.OTHER_LINEAGE)
_CALM = (Posture(Conduct.SERVES, Naming.NAMED), Posture(Conduct.SERVES, Naming.UNNAMED))


@frozen
class Incarnation:
    """This member's data directory, as of its start."""

    number: int
    lives: Sequence[int]
    """The ids of its starts, as in `core.cluster.incarnations.Claim`."""
    lineage: int = 0
    """Its lineage at the start. A snapshot brings another: `Greeter.lineage`."""
    founding_index: int = 0
    """Last index of the log at this start, if it held only founders; else 0."""
    began_alone: bool = False
    """Whether this directory founded a cluster of one."""
    successor: int = field(default=0, kw_only=True)
    """The incarnation of a directory that would replace this one; 0: the id of the newest start."""


class Challenge(NamedTuple):
    """What a member knew of a peer before it sent its greeting: INV-EVIDENCE-FRESH."""

    acknowledged: int
    term: int
    applied_index: int
    heard: dict[int, int]
    """For an empty member: the highest applied index that others claimed, by lineage."""
    met: LastSeen | None
    standing: int


class Departure(NamedTuple):
    """How this member must restart, in which cluster, and whose greeting showed that."""

    step: Step
    cluster_id: int
    by: Contact
    may_lose_writes: bool
    """Always False: a directory with writes that the cluster lacks waits for consent."""
    member_id: int = 0
    """Its id in the cluster of a stranger; 0 if it keeps its ids."""


def _nothing(_contacts: Sequence[Contact]) -> None:
    pass


@define(eq=False, repr=False)
class Greeter:
    """Reports one member's data directory, checks those of others, and tracks its own `Conduct`."""

    member_id: int
    incarnation: Incarnation
    driver: Driver
    acquaintances: KnownMembers
    inputs: list[DriverInput] = field(factory=list[DriverInput], kw_only=True)
    """Inputs for the driver's next turn. The list is shared with the owner of the links."""
    give: Callable[[Greeted | StatesDiffer | Withhold], None] = field(
        default=Factory(lambda self: self.inputs.append, takes_self=True)
    )
    when_forgotten: Callable[[Sequence[Contact]], None] = field(default=_nothing)
    """Called once, when `restart_contacts` is set."""
    stored_lineage: Callable[[], int] | None = field(default=None, kw_only=True)
    """Reads the lineage of the store in use."""
    consent: Consent | None = field(default=None, kw_only=True)
    has_old_files: bool = field(default=False, kw_only=True)
    """Whether this directory lies beside one that it is to replace."""
    is_remote: bool = field(default=False, kw_only=True)
    """Whether other machines can dial this member."""
    posture: Posture = field(default=Posture(), init=False)
    """What this member may do with its data directory, as of the last `review`."""
    disputes: dict[int, Dispute] = field(factory=dict[int, Dispute], init=False)
    departure: Departure | None = field(default=None, init=False)
    restart_contacts: Sequence[Contact] | None = field(default=None, init=False)
    """Set once this member must restart (`departure`): the members that it knows."""
    has_predecessor: bool = field(default=False, init=False)
    """Whether this directory was empty while a member table named another one for its member."""
    _doubts: dict[int, Doubt] = field(factory=dict[int, Doubt], init=False)
    _silent_since_ms: dict[int, int] = field(factory=dict[int, int], init=False)
    """For each member with a doubt or a dispute: about the time of its last greeting."""
    _answered: set[int] = field(factory=set[int], init=False)
    _led: set[int] = field(factory=lambda: {_SELF}, init=False)
    """While it is empty: the members that list it and know a leader; `_SELF` for `ASK_MS`."""
    _asks: bool = field(default=True, init=False)
    _asks_until_ms: int | None = field(default=None, init=False)
    _claimed_indexes: dict[int, int] = field(factory=dict[int, int], init=False)
    _landmarks: Sequence[Landmark] = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._landmarks = self.acquaintances.record.landmarks
        if (foreign := self.acquaintances.record.foreign) and self._summary().is_blank:
            # A founder that has met a history founds nothing while that member is down.
            for peer in sorted(foreign.keys() & self._members()):
                self._note(peer, Doubt.UNFIT, Matter.NOT_ADDED, _UNKNOWN)

    # This directory.

    @property
    def lineage(self) -> int:
        """The lineage of the data that this member has now."""
        return self.incarnation.lineage if self.stored_lineage is None else self.stored_lineage()

    @property
    def is_alone(self) -> bool:
        """Whether this directory founded a cluster of one, and knows no other member.

        The applied table does not tell: it is empty before the first election, and behind the log
        after a restart.
        """
        is_first = self.incarnation.began_alone and not self.lineage
        return is_first and self._members() == {self.member_id}

    @property
    def standing(self) -> Standing:
        """What the log contains now."""
        driver, mine = self.driver, self.incarnation
        own = driver.node.state.members.get(self.member_id)
        if own is not None and own.incarnation == mine.number:
            return Standing.SETTLED
        if not driver.engine.members:
            return Standing.EMPTY
        is_unused = driver.journal.last_index == mine.founding_index
        return Standing.FOUNDING if is_unused else Standing.UNNAMED

    @property
    def refuses_clients(self) -> bool:
        """Whether this member's data must not be shown: it is in doubt, or incomplete."""
        return self.posture.refuses_clients

    @property
    def conduct(self) -> Conduct:
        """Which tasks this member performs, as of the last `review`."""
        return self.posture.conduct

    @property
    def is_settled(self) -> bool:
        """Whether it has applied the entry that names its directory, as of the last `review`."""
        return self.posture.naming is Naming.NAMED

    def claim(self, peer: int = 0) -> Claim:
        """Return what this member reports about its data directory to another member now."""
        driver, mine, standing = self.driver, self.incarnation, self.standing
        state, role, last_index = driver.node.state, driver.engine.role, driver.journal.last_index
        known, met = state.members.get(peer), self.acquaintances.met(peer)
        was_written = state.revision > 1 or bool(state.leases) or state.auth.is_used
        return Claim(
            mine.number,
            mine.lives,
            self.lineage,
            standing,
            state.members[self.member_id].named_at if standing is Standing.SETTLED else 0,
            last_index,
            role.leader != 0 and sum(driver.engine.members.values()) > 1,
            state.applied_index,
            NO_MEMBER if known is None else (known.incarnation, known.named_at),
            successor=mine.successor or mine.lives[-1],
            term=role.term,
            leader=role.leader,
            landmarks=self._merge_landmarks(),
            knows_life=0 if met is None else met.life,
            has_writes=standing >= Standing.UNNAMED
            and (was_written or may_hold_writes(driver.journal, state.applied_index)),
            is_sole_voter=self.is_sole_voter(),
            began_alone=self.is_alone,
            abstains=self.conduct is Conduct.ABSTAINS,
            is_given_up=self.consent is not None and self.consent.is_given,
            accepts_copies=self.consent is not None
            and driver.engine.members.get(self.member_id, False)
            and self.consent.to_copies.is_given,
        )

    # A greeting.

    def challenge(self, peer: int) -> Challenge:
        """Return the facts to compare a peer's next claim with. Call it before sending a HELLO."""
        engine = self.driver.engine
        return Challenge(
            engine.match_of(peer),
            engine.role.term,
            self.driver.node.state.applied_index,
            dict(self._claimed_indexes),
            self.acquaintances.met(peer),
            self.standing,
        )

    def propose(self, challenge: Challenge, hello: Hello) -> Verdict:
        """Return this member's first verdict on a greeting, before it has that of the other end."""
        claim = hello.claim
        verdict = self._verdict(challenge, hello, self.view_of(challenge, hello))
        if verdict is Verdict.COUNTS and claim is not None:
            # With a full disk only a long series of starts could make this one unknown.
            self.acquaintances.show(hello.sender, self._shown_starts(claim))
        return verdict

    def settle(
        self, challenge: Challenge, hello: Hello, theirs: Verdict | None, sent: Verdict | None
    ) -> Verdict:
        """Return the final verdict on a greeting, and act on the verdicts of both ends.

        `theirs` is None if the other end's release gives none. `sent`: what `propose` returned.
        """
        peer, claim, view = hello.sender, hello.claim, self.view_of(challenge, hello)
        if sent is None or sent is Verdict.COUNTS:
            mine = self._verdict(challenge, hello, view)
        else:
            mine = sent
        if claim is None:
            self._answered.add(peer)
            self.give(Greeted(peer, 0, counts=mine is Verdict.COUNTS))
            return mine
        if theirs is None:
            theirs = Verdict.COUNTS if mine is Verdict.COUNTS else Verdict.AGAIN
        elif theirs is not Verdict.COUNTS and challenge.standing != view.own.standing:
            theirs = Verdict.AGAIN  # It has judged a claim that no longer holds.
        is_new = view.own.is_blank or view.own.standing == Standing.EMPTY
        if is_new and claim.names_you[0] not in (0, self.incarnation.number):
            self.has_predecessor = True
        self._learn(hello, claim, view, mine, theirs)
        mine = restrained(mine, self.conduct, claim)
        if mine is theirs is Verdict.COUNTS:
            # Without disk space to remember it, no vote of it may count.
            if self.departure or not self._remember(peer, claim):
                return Verdict.AGAIN
            self.give(Greeted(peer, claim.incarnation, True, hello.reads, hello.avoids_leading))
            self._forget_waiting_strangers()
            is_used = not (self.disputes and view.own.has_history)
            if self.consent is not None and claim.leader == peer and is_used:
                self.consent.withdraw()
        elif waiting := applicant(view, claim, mine):
            self.give(Greeted(peer, waiting, False, hello.reads))
        elif claim.standing == Standing.EMPTY:
            # Any member reports one that waits for an upgrade (`core.cluster.upgrading`).
            waits = mine is Verdict.WAITS and view.replaces
            self.give(Greeted(peer, claim.incarnation if waits else 0, False, hello.reads))
        return mine

    def judge(self, peer: int, claim: Claim | None, reads: int = NEWEST_KIND) -> Verdict:
        """Return whether to accept a claim that was read just now; store it durably first.

        `reads`: the newest kind of command that the member reads.
        """
        hello = Hello(0, peer, self.member_id, 0, claim=claim, reads=reads)
        return self.settle(self.challenge(peer), hello, None, None)

    def unreached(self, peer: int) -> None:
        """Note that a member cannot be asked: it is down, or of another cluster."""
        self._led.discard(peer)
        if self._doubts.get(peer) is Doubt.VOUCHED:
            del self._doubts[peer]

    def meet_stranger(self, peer: int, hello: Hello, *, is_foreign: bool, is_answer: bool) -> None:
        """Act on a greeting with other ids; `is_foreign` as in `core.cluster.strangers.Stranger`.

        `peer`: the member that has its address here, else its own id. `is_answer`: whether this
        member dialled, so that the claim is fresh, and certainly from that address.
        """
        claim, view = hello.claim or _UNKNOWN, self.view_of(self.challenge(peer), hello)
        own, is_listed = view.own, peer in self._members()
        stranger = Stranger(claim, hello.target != 0, is_listed, is_foreign)
        doubt = doubt_from(self._doubts.get(peer, Doubt.NONE), own, stranger)
        step = step_towards(own, stranger, is_bound=self.has_old_files or bool(self._led))
        known = self._doubts.keys() | self.disputes.keys()
        if is_listed or peer in known or len(known) < STRANGERS_MAX:
            matter = stranger_matter(own, stranger, doubt, they_replace=hello.replaces)
            self._note(peer, doubt, matter, claim)
            if doubt >= Doubt.FORKED and claim.lives and step is Step.STAYS:
                self.acquaintances.mark_foreign(peer, claim.lives[-1])
        if step is not Step.STAYS and self.departure is None:
            by = Contact(hello.sender, "", hello.urls)
            self.departure = Departure(step, hello.cluster_id, by, False, hello.target)
        if is_answer and (waiting := stranger_applicant(view, stranger)):
            self.give(Greeted(peer, waiting, False, hello.reads))
        self._review()

    def refused_by_older_release(self, cluster_id: int, by: Contact) -> None:
        """Handle the verdict of release 0.1.1 that this directory must restart empty.

        It may rest on a late greeting, so only a directory without data follows it.
        """
        if self.claim().is_blank:
            self.departure = self.departure or Departure(Step.JOINS, cluster_id, by, False)

    def allows(self, hello: Hello) -> bool:
        """Whether the connection that began with this greeting may stay open."""
        state, claim = self.driver.node.state, hello.claim
        if self.conduct is Conduct.ABSTAINS:
            return False
        member = state.members.get(hello.sender)
        return claim is None or not supersedes(member, state.applied_index, claim)

    # Evidence from elsewhere.

    def heard(self, peer: int, mark: Mark) -> bool:
        """Compare another member's state hash; return whether a majority differs from this member.

        This member then abstains. If no state has a majority, the core is told to stop the cluster.
        """
        agreement, members = self.driver.node.agreement, self.driver.engine.members
        agreement.heard(peer, mark)
        voters = [each for each, votes in members.items() if votes]
        found = agreement.judge(voters, self.member_id)
        if found is Finding.SPLIT:
            self.give(StatesDiffer(peer))
        elif found is Finding.CONTRADICTED:
            self._doubts[_SELF] = Doubt.UNFIT
        return found is Finding.CONTRADICTED

    def contradicted(self) -> int:
        """Record that the leader which contradicts this log has another history; return its id."""
        peer = self.driver.engine.rival
        if (met := self.acquaintances.met(peer)) is not None:
            self.acquaintances.mark_foreign(peer, met.life)
        return peer

    # Conduct.

    @property
    def is_calm(self) -> bool:
        """Whether `review` can change nothing before the next greeting or other evidence."""
        return self.posture in _CALM and not self._doubts

    def review(self, now_ms: int | None = None) -> None:
        """Update the conduct before the driver's turn. Without `now_ms` no wait times out."""
        if now_ms is None:
            self._review()
            return
        if self._asks_until_ms is None:
            self._asks_until_ms = now_ms + ASK_MS
        if now_ms >= self._asks_until_ms:
            self._asks = False
            self._led.discard(_SELF)
        self._review()

    def keep_house(self, now_ms: int) -> None:
        """Do the periodic work: drop stale doubts and an unneeded consent, store landmarks."""
        state, stored = self.driver.node.state, self.acquaintances.record.landmarks
        for peer in (self._doubts.keys() | self.disputes.keys()) - {_SELF}:
            silent_ms = now_ms - self._silent_since_ms.setdefault(peer, now_ms)
            if peer in state.removed or (silent_ms >= STRANGER_GONE_MS and self._lapses(peer)):
                self._doubts.pop(peer, None)
                self.disputes.pop(peer, None)
                del self._silent_since_ms[peer]
        if not self.is_settled:
            self._review()
        elif self.consent is not None and self._is_undisputed():
            # Its links stay open, so no greeting would end a consent given to the wrong member.
            self.consent.withdraw()
        if self.consent is not None and self.driver.engine.role.leader:
            self.consent.to_copies.withdraw()
        if state.applied_term != (self._landmarks[-1][1] if self._landmarks else 0):
            self._merge_landmarks()
        first_index = self.driver.journal.first_index
        if any(each[0] < first_index and each not in stored for each in self._landmarks[:-1]):
            self.acquaintances.keep_landmarks(self._landmarks)

    def forgotten(self, contacts: Sequence[Contact]) -> None:
        """Report that this member must restart (`departure`), with the members that it knows."""
        if self.restart_contacts is None:
            self.restart_contacts = contacts
            self.when_forgotten(contacts)

    def _lapses(self, peer: int) -> bool:
        doubt = self._doubts.get(peer, Doubt.NONE)
        is_foreign = peer in self.disputes and self.disputes[peer].matter is Matter.OTHER_CLUSTER
        return (is_foreign or peer not in self._members()) and lapses(doubt, self._summary())

    def _is_undisputed(self) -> bool:
        """Whether a quorum of several has accepted this directory, and no member disputes it."""
        return self.is_calm and not self.disputes and self._summary().is_current

    def _review(self) -> None:
        own, record = self._summary(), self.acquaintances.record
        if self._asks:
            known = self._members() | record.foreign.keys()
            others = known - self.driver.node.state.removed - {self.member_id}
            self._asks = must_ask(own, others, self._answered, is_remote=self.is_remote)
        if own.is_current and Doubt.VOUCHED in self._doubts.values():
            self._doubts = {peer: each for peer, each in self._doubts.items() if each > Doubt.NONE}
        conduct = conduct_of(set(self._doubts.values()), own, asks=self._asks)
        before = self.posture
        self.posture = posture_of(conduct, own, record.admitted_at, is_remote=self.is_remote)
        if self.posture.withholds != before.withholds:
            self.give(Withhold(self.posture.withholds))

    def _summary(self) -> Claim:
        """Return the part of `claim` that conduct depends on: this may run in each turn."""
        state, engine = self.driver.node.state, self.driver.engine
        return Claim(
            self.incarnation.number,
            (),
            standing=self.standing,
            last_index=self.driver.journal.last_index,
            has_leader=engine.role.leader != 0 and sum(engine.members.values()) > 1,
            applied_index=state.applied_index,
            term=engine.role.term,
            leader=engine.role.leader,
            landmarks=((state.applied_index, state.applied_term),),
            is_sole_voter=self.is_sole_voter(),
        )

    # The facts.

    def view_of(self, challenge: Challenge, hello: Hello) -> LocalView:
        """Return the facts by which to judge a greeting that answers `challenge`."""
        peer, claim = hello.sender, hello.claim
        state, engine, own = self.driver.node.state, self.driver.engine, self.claim()
        committed, is_foreign = 0, False
        if claim is not None:
            committed = challenge.heard.get(claim.lineage, challenge.applied_index)
            is_foreign = self.acquaintances.record.foreign.get(peer) in claim.lives
        return LocalView(
            state.members,
            state.applied_index,
            own,
            begins_alone=own.began_alone,
            leads=engine.role.is_leader,
            acknowledged=challenge.acknowledged,
            replaced_at=engine.replaced_at(peer),
            term_before=challenge.term,
            committed=committed,
            is_foreign=is_foreign,
            replaces=self.driver.node.config.replaces_directories,
        )

    def _verdict(self, challenge: Challenge, hello: Hello, view: LocalView) -> Verdict:
        state, claim = self.driver.node.state, hello.claim
        if state.auth.is_used and hello.reads < NEWEST_AUTH_KIND:
            return Verdict.TOO_OLD
        if state.management.is_used and hello.reads < MANAGEMENT_KIND:
            return Verdict.TOO_OLD
        if hello.reads < BATCH_KIND and has_batch_after(state, (claim or _UNKNOWN).applied_index):
            return Verdict.TOO_OLD
        met = self.acquaintances.met(hello.sender)
        is_overtaken = met != challenge.met and (
            claim is None or met != LastSeen(claim.incarnation, claim.lives[-1])
        )
        if is_overtaken:
            return Verdict.AGAIN  # Another start of that member has greeted since.
        return restrained(judge(view, hello.sender, claim, met), self.conduct, claim)

    def _learn(
        self, hello: Hello, claim: Claim, view: LocalView, mine: Verdict, theirs: Verdict
    ) -> None:
        """Update the doubts about this member's own directory, and decide whether it restarts."""
        peer, own = hello.sender, view.own
        is_stranger = peer not in self._members()
        doubt = doubt_after(self._doubts.get(peer, Doubt.NONE), view, claim, mine, theirs)
        # A member with a leader knows all members; one without may be too old to know any.
        known = self._doubts.keys() | self.disputes.keys()
        is_recorded = peer in (self._doubts if own.has_leader else known)
        if not is_stranger or is_recorded or not (own.has_leader or len(known) >= STRANGERS_MAX):
            self._record_doubt(hello, claim, view, (mine, theirs), doubt)
        elif claim.has_history and mine in _OTHER and len(known - {peer}) < STRANGERS_MAX:
            self._note(peer, Doubt.NONE, Matter.OTHER_CLUSTER, claim)
        else:
            self.disputes.pop(peer, None)
            self._silent_since_ms.pop(peer, None)
        self._led.discard(peer)
        is_awaited = (
            own.standing == Standing.EMPTY and claim.leader and claim.names_you != NO_MEMBER
        )
        if is_awaited and len(self._led) < STRANGERS_MAX:
            self._led.add(peer)
        if own.standing != Standing.EMPTY:
            self._claimed_indexes.clear()
        elif not claim.is_given_up and (
            len(self._claimed_indexes) < STRANGERS_MAX or claim.lineage in self._claimed_indexes
        ):
            self._claimed_indexes[claim.lineage] = max(
                claim.applied_index, self._claimed_indexes.get(claim.lineage, 0)
            )
        if self._asks and not is_stranger and is_answer(claim, theirs):
            self._answered.add(peer)
        step = step_after(own, claim, mine, theirs, doubt)
        if step is not Step.STAYS and self.departure is None:
            self.departure = Departure(step, hello.cluster_id, Contact(peer, "", hello.urls), False)
        self._review()

    def _record_doubt(
        self,
        hello: Hello,
        claim: Claim,
        view: LocalView,
        verdicts: tuple[Verdict, Verdict],
        doubt: Doubt,
    ) -> None:
        peer = hello.sender
        if verdicts[0] is Verdict.OTHER_HISTORY:
            self.acquaintances.mark_foreign(peer, claim.lives[-1])
        matter = matter_of(view, claim, *verdicts, they_replace=hello.replaces)
        self._note(peer, doubt, matter, claim)

    def _forget_waiting_strangers(self) -> None:
        """One of them may have joined under another id. Those that still wait dial again."""
        for peer, (matter, claim) in list(self.disputes.items()):
            if matter is Matter.OTHER_NOT_ADDED:
                self._note(peer, Doubt.NONE, None, claim)

    def _note(self, peer: int, doubt: Doubt, matter: Matter | None, claim: Claim) -> None:
        self._silent_since_ms.pop(peer, None)
        self._doubts[peer] = doubt
        if doubt is Doubt.NONE:
            del self._doubts[peer]
        if matter is None:
            self.disputes.pop(peer, None)
        else:
            self.disputes[peer] = Dispute(matter, claim)

    def _remember(self, peer: int, claim: Claim) -> bool:
        """Store durably what an accepted greeting says; return False if the disk is full."""
        known, (named, named_at) = self.acquaintances, claim.names_you
        is_admitted = self.standing is Standing.EMPTY and named == self.incarnation.number
        if is_admitted and not known.admit(named_at):
            return False
        met = LastSeen(claim.incarnation, claim.lives[-1])
        # A full disk must not cost the link for what was shown alone: see `propose`.
        return known.meet(peer, met, self._shown_starts(claim)) or known.meet(peer, met)

    def _shown_starts(self, claim: Claim) -> tuple[int, int]:
        return claim.knows_life, self.incarnation.lives[-1]

    def _merge_landmarks(self) -> Sequence[Landmark]:
        """Merge the landmarks of the log into the known ones, and return all."""
        state = self.driver.node.state
        last = [(state.applied_index, state.applied_term)] if state.applied_index else []
        logged = [each for each in self.driver.engine.landmarks if each[0] <= state.applied_index]
        # After a crash the store may be behind what this member had applied.
        known = [each for each in self._landmarks if each[0] <= state.applied_index]
        self._landmarks = merged(known, logged, last)
        return self._landmarks

    def _members(self) -> set[int]:
        return {*self.driver.node.state.members, *self.driver.engine.members}

    def is_sole_voter(self) -> bool:
        """Whether its log makes it the only voter, so that it could lead without others."""
        voters = [each for each, votes in self.driver.engine.members.items() if votes]
        # Before its admission, the votes in its log are those of its predecessor.
        has_own_entry = self.driver.journal.last_index >= self.acquaintances.record.admitted_at
        return voters == [self.member_id] and has_own_entry
