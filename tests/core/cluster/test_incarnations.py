"""Which data directory is accepted for a member: each row is a greeting and its verdict."""

import pytest

from core.cluster.incarnations import NO_MEMBER, Claim, Met, Outlook, Standing, Verdict, judge
from core.model.members import Member

ME, PEER = 1, 2
EMPTY, FOUNDING, UNNAMED, SETTLED = Standing
COUNTS, WAITS, FORGOTTEN, YIELDS, OTHER, OLD = Verdict


def outlook(
    standing: int = SETTLED,
    *,
    named: int = 0,
    named_me_at: int = 0,
    votes: bool = True,
    leads: bool = True,
    **more: object,
) -> Outlook:
    """Return a member's view: a table, applied up to 50, with itself and (as `named`) the peer."""
    table = {
        ME: Member(ME, "me", (), incarnation=100),
        PEER: Member(PEER, "peer", (), role=0 if votes else 1, incarnation=named),
    }
    own = Claim(100, [1], standing=standing, named_at=named_me_at, has_leader=leads)
    return Outlook(table, 50, own, **more)  # type: ignore[arg-type]


def evolved(knows: Outlook, **more: object) -> Outlook:
    return knows._replace(**more)  # type: ignore[arg-type]  # its fields


def claim(incarnation: int = 200, standing: int = SETTLED, **more: object) -> Claim:
    """Return a greeting of the peer, whose table names this member correctly."""
    more = {"names_you": (100, 0), **more}
    return Claim(incarnation, [7, 8], standing=standing, **more)  # type: ignore[arg-type]


CASES = {
    "an empty one, at an empty member": (outlook(EMPTY), claim(standing=EMPTY), None, WAITS),
    "a used one of another lineage": (outlook(named=200), claim(lineage=5), None, OTHER),
    "one replaced just now": (outlook(named=201, replaced_at=50), claim(), None, FORGOTTEN),
    "one that claims the entry which names another": (
        outlook(named=201), claim(named_at=50), None, FORGOTTEN,
    ),
    "an unnamed one of another history": (
        outlook(named=200), claim(standing=UNNAMED, names_you=(101, 0)), None, FORGOTTEN,
    ),
    "the directory that the log names": (outlook(named=200), claim(), None, COUNTS),
    "another one than the log names": (outlook(named=201), claim(), None, FORGOTTEN),
    "the same, while no leader is known": (outlook(named=201, leads=False), claim(), None, WAITS),
    "one that an entry replaces which is not applied yet": (
        outlook(replaced_at=60), claim(named_at=55, applied_index=59), Met(201, 7), WAITS,
    ),
    "the one that takes its place": (
        outlook(replaced_at=60), claim(named_at=60, applied_index=60), Met(201, 7), COUNTS,
    ),
    "one that leads though an entry here replaces it, which was never committed": (
        outlook(replaced_at=60), claim(named_at=55, applied_index=61), None, COUNTS,
    ),
    "one named by a later entry": (outlook(named=201), claim(named_at=51), None, COUNTS),
    "one that was replaced since": (outlook(named=201), claim(named_at=50), None, FORGOTTEN),
    "an empty disk under a known name": (outlook(named=201), claim(standing=EMPTY), None, WAITS),
    "an empty disk that the log names": (outlook(named=200), claim(standing=EMPTY), None, COUNTS),
    "a new learner": (outlook(votes=False), claim(standing=EMPTY), None, COUNTS),
    "a new learner whose disk was lost": (
        outlook(votes=False), claim(standing=EMPTY), Met(199, 7), WAITS,
    ),
    "founders that meet": (outlook(FOUNDING, leads=False), claim(standing=FOUNDING), None, COUNTS),
    "a founder met with another disk": (
        outlook(FOUNDING, leads=False), claim(standing=FOUNDING), Met(199, 7), WAITS,
    ),
    "a founder whose disk was lost, without a leader": (
        outlook(UNNAMED, leads=False), claim(standing=FOUNDING), None, WAITS,
    ),
    "a founder that comes after the election": (
        outlook(), claim(standing=FOUNDING), None, FORGOTTEN,
    ),
    "data that the log does not name": (outlook(), claim(standing=UNNAMED), None, WAITS),
    "the same, to the leader": (
        evolved(outlook(), leads=True), claim(standing=UNNAMED), None, FORGOTTEN,
    ),
    "the directory that took a lost one's place, still loading": (
        evolved(outlook(named=200), replaced_at=40),
        claim(standing=UNNAMED, last_index=40), Met(199, 7), COUNTS,
    ),
    "the lost one, come back": (
        evolved(outlook(named=201), replaced_at=40),
        claim(applied_index=30), Met(200, 7), FORGOTTEN,
    ),
    "one that an entry not applied here replaces": (
        evolved(outlook(named=200), replaced_at=60),
        claim(applied_index=30), Met(200, 7), WAITS,
    ),
    "two upgraded members": (outlook(UNNAMED), claim(standing=UNNAMED), None, COUNTS),
    "an old copy of the directory": (outlook(named=200), claim(), Met(200, 9), FORGOTTEN),
    "an old copy, to a member that has applied little since its restart": (
        outlook(), claim(named_at=51), Met(200, 9), FORGOTTEN,
    ),
    "a log that lost acknowledged entries, named by a later entry": (
        outlook(named=200, acknowledged=40), claim(named_at=51, last_index=39), None, FORGOTTEN,
    ),
    "a start that was seen before": (outlook(named=200), claim(), Met(200, 7), COUNTS),
    "a log that lost acknowledged entries": (
        outlook(named=200, acknowledged=40), claim(last_index=39), None, FORGOTTEN,
    ),
    "a log as long as acknowledged": (
        outlook(named=200, acknowledged=40), claim(last_index=40), None, COUNTS,
    ),
    "a cluster that was founded twice": (
        outlook(named=200, named_me_at=5),
        claim(applied_index=9, names_you=(100, 6)), None, FORGOTTEN,
    ),
    "the same, where the other one leads": (
        outlook(named=200, named_me_at=5, leads=False),
        claim(applied_index=9, names_you=(0, 0), has_leader=True), None, YIELDS,
    ),
    "a log that does not reach the entry": (
        outlook(named=200, named_me_at=5), claim(applied_index=4), None, COUNTS,
    ),
    "a log that names this member later": (
        outlook(named=200, named_me_at=5), claim(applied_index=99, names_you=(7, 51)), None, COUNTS,
    ),
    "a log in which this member was removed since": (
        outlook(named=200, named_me_at=5), claim(applied_index=99, names_you=NO_MEMBER),
        None, COUNTS,
    ),
    "a cluster that was restored": (outlook(named=200), claim(lineage=5), None, OTHER),
    "a member that joins it": (outlook(named=200), claim(lineage=5, standing=EMPTY), None, COUNTS),
    "a release without incarnations": (outlook(UNNAMED), None, None, COUNTS),
    "the same, first started after the log named another member": (outlook(), None, None, OLD),
    "the same, once the log names them": (outlook(named=200), None, None, OLD),
    "a leader that this founder has voted for": (
        outlook(FOUNDING, leads=False), claim(has_leader=True), Met(200, 7), COUNTS,
    ),
    "a cluster that began without this founder": (
        outlook(FOUNDING, leads=False), claim(has_leader=True), None, YIELDS,
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", CASES)
def test_a_greeting_is_judged(name: str) -> None:
    knows, said, met, verdict = CASES[name]
    assert judge(knows, PEER, said, met) is verdict


def test_a_member_that_began_alone_yields_to_the_cluster_that_knows_its_address() -> None:
    alone = {ME: Member(ME, "me", (), incarnation=100)}
    mine = Claim(100, [1])
    theirs = claim(has_leader=True)
    assert judge(Outlook(alone, 9, mine, begins_alone=True), PEER, theirs, None) is YIELDS
    assert judge(Outlook(alone, 9, mine), PEER, theirs, None) is not YIELDS
    without = claim(has_leader=False)
    assert judge(Outlook(alone, 9, mine, begins_alone=True), PEER, without, None) is not YIELDS


def test_before_its_first_election_it_also_yields_to_a_cluster_without_a_quorum() -> None:
    mine, theirs = Claim(100, [1], standing=Standing.FOUNDING), claim(has_leader=False)
    assert judge(Outlook({}, 0, mine, begins_alone=True), PEER, theirs, None) is YIELDS
    assert judge(Outlook({}, 0, mine), PEER, theirs, None) is not YIELDS
    empty = theirs._replace(standing=Standing.EMPTY)
    assert judge(Outlook({}, 0, mine, begins_alone=True), PEER, empty, None) is not YIELDS


def test_a_member_that_joins_talks_with_all() -> None:
    joins = outlook(EMPTY, named=201, leads=False)
    assert judge(joins, PEER, claim(lineage=5), Met(1, 1)) is COUNTS
