"""Which data directory is accepted for a member: each row is a greeting and its verdict."""

import pytest

from core.cluster.conduct import Doubt, doubt_after
from core.cluster.incarnations import (
    NO_MEMBER,
    Claim,
    Met,
    Outlook,
    Standing,
    Verdict,
    applicant,
    judge,
    kept_lives,
    supersedes,
)
from core.model.members import Member

ME, PEER = 1, 2
EMPTY, FOUNDING, UNNAMED, SETTLED = Standing
COUNTS, WAITS, OUTDATED, YIELDS, OTHER, OLD, FORKED, AGAIN = Verdict


def outlook(
    standing: int = SETTLED,
    *,
    named: int = 200,
    at: int = 6,
    votes: bool = True,
    published: bool = False,
    own: dict[str, object] | None = None,
    **more: object,
) -> Outlook:
    """Return a member's view in term 3, applied up to 50. Entry 5 names it, entry `at` the peer."""
    peer = Member(PEER, "peer", (), ("url",) * published, role=0 if votes else 1)
    table = {
        ME: Member(ME, "me", (), incarnation=100, named_at=5),
        PEER: peer._replace(incarnation=named, named_at=at if named else 0),
    }
    applied = 50 if standing >= UNNAMED else 0
    mine = Claim(100, [1], 0, standing, 5 * (standing == SETTLED), 50, True, applied, successor=9)
    mine = mine._replace(term=3, leader=3, landmarks=((4, 2), (30, 2), (31, 3), (50, 3)))
    mine = mine._replace(**own or {})  # type: ignore[arg-type]  # its fields
    return Outlook(table if applied else {}, applied, mine, **more)  # type: ignore[arg-type]


def claim(standing: int = SETTLED, **more: object) -> Claim:
    """Return a greeting of the peer's directory 200, which has the same history up to entry 20."""
    said = Claim(200, [7, 8], standing=standing, names_you=NO_MEMBER, successor=201)
    if standing >= UNNAMED:
        said = said._replace(last_index=20, applied_index=20, names_you=(100, 5), term=2)
        said = said._replace(landmarks=((4, 2), (20, 2)), named_at=6 * (standing == SETTLED))
    return said._replace(**more)  # type: ignore[arg-type]  # its fields


CURRENT = {"has_leader": True, "term": 3, "leader": 3, "landmarks": ((31, 3), (40, 3))}
SOLE = {"is_sole_voter": True, "has_leader": False, "leader": 0}
LEADS = {"leads": True, "acknowledged": 20, "term_before": 3}
CASES = {
    "the directory that the log names": (outlook(), claim(), None, COUNTS),
    "one that was replaced": (outlook(named=300, at=40), claim(), None, OUTDATED),
    "one that an entry not applied here replaces": (
        outlook(replaced_at=60), claim(), Met(200, 7), WAITS,
    ),
    "the one that takes its place": (
        outlook(named=199, replaced_at=60), claim(named_at=60, applied_index=60), None, COUNTS,
    ),
    "one that went on though an entry here replaces it, which was never committed": (
        outlook(replaced_at=60), claim(applied_index=61), None, COUNTS,
    ),
    "the same, as the leader that will truncate that entry": (
        outlook(replaced_at=60, own={"leader": 0}), claim(**CURRENT | {"leader": 2}), None, COUNTS,
    ),
    "a successor that still replays the log": (
        outlook(at=40, replaced_at=40), claim(UNNAMED), Met(199, 7), COUNTS,
    ),
    "the same, to a member that lacks its entry too": (
        outlook(named=199), claim(UNNAMED), Met(199, 7), WAITS,
    ),
    # Empty directories and founders.
    "an empty one, at an empty member": (outlook(EMPTY), claim(EMPTY), None, WAITS),
    "any lineage, at an empty member": (outlook(EMPTY), claim(lineage=5), Met(1, 1), COUNTS),
    "an empty disk under a known name": (outlook(named=199), claim(EMPTY), None, WAITS),
    "an empty disk that the log names": (outlook(), claim(EMPTY, lineage=5), None, COUNTS),
    "an old copy of it": (outlook(), claim(EMPTY), Met(200, 9), OUTDATED),
    "a new learner": (outlook(named=0, votes=False), claim(EMPTY), None, COUNTS),
    "a new learner whose disk was lost": (
        outlook(named=0, votes=False), claim(EMPTY), Met(199, 7), WAITS,
    ),
    "founders that meet": (outlook(FOUNDING), claim(FOUNDING), None, COUNTS),
    "a founder met with another disk": (outlook(FOUNDING), claim(FOUNDING), Met(199, 7), WAITS),
    "a founder that comes after the election": (outlook(named=0), claim(FOUNDING), None, COUNTS),
    "the cluster, to that founder": (
        outlook(FOUNDING), claim(names_you=(0, 0), has_leader=True), None, COUNTS,
    ),
    "the same, of release 0.1.1": (
        outlook(FOUNDING), claim(names_you=(0, 0), has_leader=True, successor=0), None, YIELDS,
    ),
    "a founder whose disk was lost": (outlook(named=199), claim(FOUNDING), None, OUTDATED),
    "the same, before it was named": (outlook(named=0), claim(FOUNDING), Met(199, 7), OUTDATED),
    "the same, never met": (outlook(named=0, published=True), claim(FOUNDING), None, OUTDATED),
    "a survivor without a leader, to that founder": (
        outlook(FOUNDING), claim(names_you=(99, 5)), None, YIELDS,
    ),
    "a restored member, to a founder": (outlook(FOUNDING), claim(lineage=5), None, YIELDS),
    "two upgraded members": (outlook(UNNAMED, named=0), claim(UNNAMED), None, COUNTS),
    # Old copies.
    "a start that was seen before": (outlook(), claim(), Met(200, 7), COUNTS),
    "a copy that lacks a start": (outlook(), claim(), Met(200, 9), OUTDATED),
    "the same, named by an entry not applied here": (
        outlook(named=0), claim(named_at=51), Met(200, 9), OUTDATED,
    ),
    "the same, caught up with a quorum": (outlook(), claim(**CURRENT), Met(200, 9), COUNTS),
    "the same, to a leader": (outlook(leads=True), claim(**CURRENT), Met(200, 9), OUTDATED),
    "the same, caught up with a deposed leader": (
        outlook(term_before=4, own={"term": 4}), claim(**CURRENT), Met(200, 9), OUTDATED,
    ),
    "a log as long as acknowledged": (outlook(**LEADS), claim(), None, COUNTS),
    "a log that lost acknowledged entries": (
        outlook(**LEADS), claim(last_index=19), None, OUTDATED,
    ),
    "a log that a later leader has truncated": (
        outlook(**LEADS), claim(last_index=19, term=4), None, COUNTS,
    ),
    "no leader truncates what is committed": (
        outlook(**LEADS, committed=20), claim(last_index=19, term=4), None, OUTDATED,
    ),
    "an empty directory has acknowledged nothing": (
        outlook(named=199, **LEADS), claim(EMPTY), Met(199, 7), WAITS,
    ),
    "a follower that has missed the loss of its vote, to the only voter": (
        outlook(own=SOLE), claim(has_leader=True, term=3), None, COUNTS,
    ),
    "an only voter behind what is committed": (
        outlook(committed=21), claim(**SOLE), None, OUTDATED,
    ),
    "an only voter that has it all": (outlook(committed=20), claim(**SOLE), None, COUNTS),
    "the cluster, to such a copy": (outlook(own=SOLE), claim(applied_index=51), None, YIELDS),
    "the same, given up": (
        outlook(own=SOLE), claim(applied_index=51, is_given_up=True), None, COUNTS,
    ),
    # Other histories.
    "a cluster that was restored": (outlook(), claim(lineage=5), None, OTHER),
    "another term at an index": (outlook(), claim(landmarks=((4, 2), (32, 2))), None, FORKED),
    "another leader in the term": (outlook(), claim(term=3, leader=2), None, FORKED),
    "a log that names this member otherwise": (outlook(), claim(names_you=(100, 6)), None, FORKED),
    "one that this log names otherwise": (outlook(named=199), claim(), None, FORKED),
    "one that was found to be foreign": (outlook(is_foreign=True), claim(), None, FORKED),
    "the same, once both have caught up with one leader": (
        outlook(is_foreign=True), claim(**CURRENT), None, COUNTS,
    ),
    "a first member that began alone": (outlook(), claim(began_alone=True), None, FORKED),
    "the cluster, to that member": (outlook(begins_alone=True), claim(), None, FORKED),
    "the same, before its first election": (
        outlook(FOUNDING, begins_alone=True), claim(), None, YIELDS,
    ),
    "a log that names this member later": (outlook(), claim(names_you=(7, 51)), None, COUNTS),
    "a log that has removed it since": (outlook(), claim(names_you=NO_MEMBER), None, COUNTS),
    # Release 0.1.0.
    "a release without incarnations": (outlook(UNNAMED, named=0), None, None, COUNTS),
    "the same, once the log names another member": (outlook(named=0), None, None, OLD),
    "the same, once the log names it": (outlook(UNNAMED), None, None, OLD),
}  # fmt: skip


@pytest.mark.parametrize("name", CASES)
def test_a_greeting_is_judged(name: str) -> None:
    knows, said, met, verdict = CASES[name]
    assert judge(knows, PEER, said, met) is verdict


LEADER = outlook(leads=True)
BACKUP = claim(FOUNDING, lineage=7, applied_index=20, has_writes=False)
APPLICANTS = {
    "an empty directory applies itself": (LEADER, claim(EMPTY), WAITS, 200),
    "an old copy sends its successor": (LEADER, claim(), OUTDATED, 201),
    "so does a member that abstains": (LEADER, claim(abstains=True), COUNTS, 201),
    "a sound one does not": (LEADER, claim(), AGAIN, 0),
    "nor one that has more than the leader": (LEADER, claim(applied_index=51), OUTDATED, 0),
    "nor one of release 0.1.1": (LEADER, claim(successor=0), OUTDATED, 0),
    "a follower knows too little": (outlook(), claim(), OUTDATED, 0),
    "so does a new leader": (outlook(leads=True, own={"term": 4}), claim(), OUTDATED, 0),
    "another history with writes stays": (LEADER, claim(), FORKED, 0),
    "another lineage too": (LEADER, claim(), OTHER, 0),
    "one without writes gives way": (LEADER, claim(has_writes=False), FORKED, 201),
    "a backup that is restored beside its cluster too": (LEADER, BACKUP, OTHER, 201),
    "not beside a cluster with less": (LEADER, BACKUP._replace(applied_index=51), OTHER, 0),
    "nor beside one without writes": (
        outlook(leads=True, own={"has_writes": False}), BACKUP, OTHER, 0,
    ),
    "a first member that began alone too": (LEADER, claim(began_alone=True), FORKED, 201),
    "and one that is given up": (LEADER, claim(is_given_up=True), FORKED, 201),
    "none, with replacement off": (LEADER._replace(replaces=False), claim(EMPTY), WAITS, 0),
    "unless an operator agrees": (
        LEADER._replace(replaces=False), claim(EMPTY, is_given_up=True), WAITS, 200,
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", APPLICANTS)
def test_who_may_replace_a_directory(name: str) -> None:
    knows, said, verdict, incarnation = APPLICANTS[name]
    assert applicant(knows, said, verdict) == incarnation


def test_a_lone_founder_is_an_old_copy_if_the_other_cluster_names_its_directory() -> None:
    alone = outlook(begins_alone=True)
    claims = claim(), claim(names_you=(99, 5))
    doubts = [doubt_after(Doubt.NONE, alone, each, FORKED, FORKED) for each in claims]
    assert doubts == [Doubt.OUTDATED, Doubt.BESIDE]


def test_a_link_ends_once_the_table_names_another_directory_than_its_greeting() -> None:
    member, said = Member(PEER, "", (), incarnation=300), claim(named_at=40)
    assert [supersedes(member, applied, said) for applied in (39, 40)] == [False, True]
    assert not supersedes(member._replace(incarnation=200), 40, said)


def test_any_number_of_starts_keeps_those_that_others_remember() -> None:
    lives = [1, 2, 3]
    for life in range(4, 1_000):
        lives = kept_lives([*lives, life], {2, 500}, count=4)
    assert lives == [2, 500, 998, 999]
