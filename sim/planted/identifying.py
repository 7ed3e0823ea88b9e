"""Planted bugs of members' identity: data directories are accepted that must not count.

Each disables one of the checks in `core.cluster.incarnations` and its users. A schedule of
`sim.runs.schedules`, or a similar plan, shows the result. Those with a scenario bring back what
release 0.1.1 did.
"""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Callable, Collection, Generator, Sequence

from core.cluster import conduct, incarnations
from core.cluster.conduct import Doubt, Step
from core.cluster.incarnations import LIVES_MAX, Claim, LastSeen, LocalView, Standing, Verdict
from core.model.members import Change, ChangeKind
from net.journal import Journal
from net.peers import greeter
from net.peers.greeter import Challenge, Greeter, Incarnation
from net.peers.hello import Hello
from net.peers.known_members import KnownMembers
from net.raft.membership import Membership
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.store import meta
from net.store.store import Store
from server.directory import opening
from server.directory.incarnation import identify
from server.directory.refusals import RefusedToStartError
from sim.environment.swapping import swapped
from sim.histories.ops import Put
from sim.plans.plan import Item, Plan
from sim.planted.bug import Catalogue, ask, drawn, fault, script
from sim.runs.schedules import SCHEDULES
from sim.tier_1 import papers
from sim.tier_1.papers import Papers

IDENTIFYING = Catalogue()


def _never(*_: object, **__: object) -> bool:
    return False


def _played(name: str, *more: Item) -> Callable[[], Plan]:
    """Return a function that creates a schedule's plan with additional items."""

    def make() -> Plan:
        plan = SCHEDULES[name].plan()
        return plan.with_items(tuple(sorted((*plan.items, *more), key=lambda item: item.time_ms)))

    return make


@IDENTIFYING.bug(
    "raft-safety", budget=0, engine="raft", members=3, directed=_played("lost_disk_then_outage")
)
def empty_disks_count() -> Generator[None]:
    """A member with an empty disk counts as if it still had its entries and votes."""
    judge = incarnations.judge

    def trusting(view: LocalView, peer: int, claim: Claim | None, met: LastSeen | None) -> Verdict:
        found = judge(view, peer, claim, met)
        is_empty = claim is not None and claim.standing <= Standing.FOUNDING
        is_known = peer in view.members
        return Verdict.COUNTS if (is_empty and is_known) or view.own.is_blank else found

    with swapped(greeter, "judge", trusting), swapped(greeter, "supersedes", _never):
        yield


@IDENTIFYING.bug(
    "raft-safety", budget=0, engine="raft", members=3, directed=_played("old_copy_then_outage")
)
def old_copies_are_trusted() -> Generator[None]:
    """An old copy of a data directory counts, although it lacks a start that others met."""
    judge = incarnations.judge

    def trusting(view: LocalView, peer: int, claim: Claim | None, met: LastSeen | None) -> Verdict:
        if met is not None and claim is not None and met.life not in claim.lives:
            met = met._replace(life=claim.lives[-1])
        return judge(view, peer, claim, met)

    with swapped(greeter, "judge", trusting):
        yield


@IDENTIFYING.bug(
    "raft-safety",
    budget=0,
    engine="raft",
    members=3,
    directed=_played("replaced_disk_returns"),
)
def replaced_disks_count() -> Generator[None]:
    """A replaced disk counts until the entry that replaces it is applied."""

    def never(_: Membership, __: int) -> int:
        return 0

    with swapped(Membership, "replaced_at", never):
        yield


@IDENTIFYING.bug(
    "raft-safety",
    budget=0,
    engine="raft",
    members=3,
    directed=_played(
        "old_copy_then_outage", fault(4_560, "crash", member=2, down_ms=100, survival="none")
    ),
)
def meetings_are_forgotten() -> Generator[None]:
    """A member does not store which members it met: after a restart it knows none."""
    begin = Papers.begin

    def forgetful(self: Papers, bits: Callable[[int], int]) -> None:
        self.record = self.record._replace(met={})
        begin(self, bits)

    with swapped(Papers, "begin", forgetful):
        yield


@IDENTIFYING.bug(
    "liveness",
    budget=0,
    klass="liveness/not-whole",
    engine="raft",
    members=3,
    directed=script(
        fault(0, "transfer", member=0),
        *(ask(100 + 20 * n, Put("k", str(n)), client=n % 4) for n in range(40)),
        fault(1_500, "disk_lost", member=1, down_ms=100, always=False),
        engine="raft",
        end_ms=2_000,
    ),
)
def replaced_members_keep_their_progress() -> Generator[None]:
    """A leader counts the entries on a member's lost disk for its new, empty one."""
    change = Leader.append_change

    def remembering(self: Leader, token: int, payload: bytes, what: Change) -> int:
        match = self.follower(what.member).match
        index = change(self, token, payload, what)
        if index and what.kind is ChangeKind.REPLACE:
            self.follower(what.member).reaches(match)
        return index

    with swapped(Leader, "append_change", remembering):
        yield


@IDENTIFYING.bug(
    "convergence",
    budget=0,
    engine="raft",
    members=3,
    directed=_played("contradicted_member_returns"),
)
def clusters_founded_twice_are_one() -> Generator[None]:
    """The logs of two foundings of a cluster count as one if their terms are equal."""
    with swapped(incarnations, "is_other_history", _never):
        yield


@IDENTIFYING.bug(
    "serializable",
    budget=0,
    engine="raft",
    members=3,
    directed=_played(
        "contradicted_member_returns",
        *(fault(16_000 + 200 * n, "transfer", member=1 + n % 2) for n in range(15)),
    ),
)
def contradicted_members_go_on() -> Generator[None]:
    """A member goes on answering after a quorum has committed other entries than it."""

    def deaf(_: Follower, __: int, ___: int) -> None:
        pass

    # Every directory is accepted, so that only the comparison of the logs is left.
    with swapped(greeter, "judge", _accept_all), swapped(Follower, "note_contradiction", deaf):
        yield


def _accept_all(_: LocalView, __: int, ___: Claim | None, ____: LastSeen | None) -> Verdict:
    return Verdict.COUNTS


@IDENTIFYING.bug(
    "raft-safety",
    budget=0,
    tier=2,
    engine="raft",
    members=3,
    directed=script(
        *(ask(100 + 20 * n, Put("k", str(n)), client=n % 4) for n in range(120)),
        fault(1_000, "journal_left", member=1, age_ms=1_000, down_ms=100),
        engine="raft",
        end_ms=4_000,
    ),
)
def old_journals_are_applied() -> Generator[None]:
    """A restored store continues with the journal from before the restore."""

    def careless(
        journal: Journal,
        store: Store,
        bits: Callable[[int], int],
        known: KnownMembers | None,
        successor: int,
    ) -> Incarnation:
        try:
            return identify(journal, store, bits, known, successor)
        except RefusedToStartError:
            return Incarnation(meta.noted_id(store.meta, meta.INCARNATION_NOTE), (bits(64),))

    with swapped(opening, "identify", careless):
        yield


@IDENTIFYING.bug(
    "durability",
    klass="durability/INV-SOUND-DATA-KEPT",
    budget=2,
    scenario="lossy_links",
    directed=drawn("lossy_links", 1, members=3, duration_ms=45_000, link_ms=1, faults=[]),
)
def late_greetings_wipe_members() -> Generator[None]:
    """A late greeting is held against newer acknowledgements, and its sender obeys the verdict."""
    view_of, step_after = Greeter.view_of, conduct.step_after

    def of_now(self: Greeter, _challenge: Challenge, hello: Hello) -> LocalView:
        return view_of(self, self.challenge(hello.sender), hello)

    def obeying(own: Claim, claim: Claim, mine: Verdict, theirs: Verdict, doubt: Doubt) -> Step:
        is_told = theirs is Verdict.OUTDATED
        return Step.JOINS if is_told else step_after(own, claim, mine, theirs, doubt)

    with swapped(Greeter, "view_of", of_now), swapped(greeter, "step_after", obeying):
        yield


@IDENTIFYING.bug(
    "raft-safety",
    klass="raft-safety/INV-NO-SECOND-HISTORY",
    budget=2,
    scenario="majority_lost",
    directed=drawn("majority_lost", 1),
)
def empty_majorities_found_a_cluster() -> Generator[None]:
    """An empty founder asks no member, and gives way only to one that has a leader."""
    step_after, doubt_after = conduct.step_after, conduct.doubt_after

    def step(own: Claim, claim: Claim, mine: Verdict, theirs: Verdict, doubt: Doubt) -> Step:
        return step_after(own, claim, mine, theirs, doubt) if claim.has_leader else Step.STAYS

    def doubt(
        before: Doubt, view: LocalView, claim: Claim, mine: Verdict, theirs: Verdict
    ) -> Doubt:
        return doubt_after(before, view, claim, mine, theirs) if claim.has_leader else Doubt.NONE

    with (
        swapped(greeter, "must_ask", _never),
        swapped(greeter, "step_after", step),
        swapped(greeter, "doubt_after", doubt),
    ):
        yield


@IDENTIFYING.bug(
    "liveness",
    klass="liveness/INV-ALL-CATCH-UP",
    budget=1,
    tier=2,
    scenario="growth",
    directed=drawn("growth", 1, tier=2),
)
def joiners_keep_their_first_lineage() -> Generator[None]:
    """A member that joined a restored cluster greets with the lineage of its empty store."""

    def at_the_start(self: Greeter) -> int:
        return self.incarnation.lineage

    with swapped(Greeter, "lineage", property(at_the_start)):
        yield


@IDENTIFYING.bug("liveness", budget=2, scenario="failed_starts", directed=drawn("failed_starts", 2))
def failed_starts_displace_known_ones() -> Generator[None]:
    """A greeting lists only the newest starts, so a crash loop looks like an old copy."""

    def newest(lives: Sequence[int], _known: Collection[int]) -> list[int]:
        return list(lives[-LIVES_MAX:])

    with swapped(papers, "kept_lives", newest):
        yield


@IDENTIFYING.bug(
    "raft-safety", budget=1, scenario="old_only_voter", directed=drawn("old_only_voter", 0)
)
def only_voters_lead_at_once() -> Generator[None]:
    """A member whose log makes it the only voter leads without asking the members it knows."""
    with swapped(greeter, "must_ask", _never), swapped(Greeter, "is_sole_voter", _never):
        yield
