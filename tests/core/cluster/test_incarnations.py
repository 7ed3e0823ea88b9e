"""Which data directory is accepted for a member: each row is a greeting and its verdict."""

import pytest

from core.cluster.conduct import Doubt, doubt_after
from core.cluster.incarnations import (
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
from core.model.members import Member

ME, PEER = 1, 2
EMPTY, FOUNDING, UNNAMED, SETTLED = Standing
COUNTS, WAITS, OUTDATED, SELF_OUTDATED, OTHER, OLD, FORKED, AGAIN = Verdict


def viewed(
    standing: int = SETTLED,
    *,
    named: int = 200,
    at: int = 6,
    votes: bool = True,
    published: bool = False,
    own: dict[str, object] | None = None,
    **more: object,
) -> LocalView:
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
    return LocalView(table if applied else {}, applied, mine, **more)  # type: ignore[arg-type]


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
    "the directory that the log names": (viewed(), claim(), None, COUNTS),
    "one that was replaced": (viewed(named=300, at=40), claim(), None, OUTDATED),
    "one that an entry not applied here replaces": (
        viewed(replaced_at=60), claim(), LastSeen(200, 7), WAITS,
    ),
    "the one that takes its place": (
        viewed(named=199, replaced_at=60), claim(named_at=60, applied_index=60), None, COUNTS,
    ),
    "one that went on though an entry here replaces it, which was never committed": (
        viewed(replaced_at=60), claim(applied_index=61), None, COUNTS,
    ),
    "the same, as the leader that will truncate that entry": (
        viewed(replaced_at=60, own={"leader": 0}), claim(**CURRENT | {"leader": 2}), None, COUNTS,
    ),
    "a successor that still replays the log": (
        viewed(at=40, replaced_at=40), claim(UNNAMED), LastSeen(199, 7), COUNTS,
    ),
    "the same, to a member that lacks its entry too": (
        viewed(named=199), claim(UNNAMED), LastSeen(199, 7), WAITS,
    ),
    # Empty directories and founders.
    "an empty one, at an empty member": (viewed(EMPTY), claim(EMPTY), None, WAITS),
    "any lineage, at an empty member": (viewed(EMPTY), claim(lineage=5), LastSeen(1, 1), COUNTS),
    "an empty disk under a known name": (viewed(named=199), claim(EMPTY), None, WAITS),
    "an empty disk that the log names": (viewed(), claim(EMPTY, lineage=5), None, COUNTS),
    "an old copy of it": (viewed(), claim(EMPTY), LastSeen(200, 9), OUTDATED),
    "a new learner": (viewed(named=0, votes=False), claim(EMPTY), None, COUNTS),
    "a new learner whose disk was lost": (
        viewed(named=0, votes=False), claim(EMPTY), LastSeen(199, 7), WAITS,
    ),
    "founders that meet": (viewed(FOUNDING), claim(FOUNDING), None, COUNTS),
    "a founder met with another disk": (viewed(FOUNDING), claim(FOUNDING), LastSeen(199, 7), WAITS),
    "a founder that comes after the election": (viewed(named=0), claim(FOUNDING), None, COUNTS),
    "the cluster, to that founder": (
        viewed(FOUNDING), claim(names_you=(0, 0), has_leader=True), None, COUNTS,
    ),
    "the same, of release 0.1.1": (
        viewed(FOUNDING), claim(names_you=(0, 0), has_leader=True, successor=0), None,
        SELF_OUTDATED,
    ),
    "a founder whose disk was lost": (viewed(named=199), claim(FOUNDING), None, OUTDATED),
    "the same, before it was named": (viewed(named=0), claim(FOUNDING), LastSeen(199, 7), OUTDATED),
    "the same, never met": (viewed(named=0, published=True), claim(FOUNDING), None, OUTDATED),
    "a survivor without a leader, to that founder": (
        viewed(FOUNDING), claim(names_you=(99, 5)), None, SELF_OUTDATED,
    ),
    "a restored member, to a founder": (viewed(FOUNDING), claim(lineage=5), None, SELF_OUTDATED),
    "two upgraded members": (viewed(UNNAMED, named=0), claim(UNNAMED), None, COUNTS),
    # Old copies.
    "a start that was seen before": (viewed(), claim(), LastSeen(200, 7), COUNTS),
    "a copy that lacks a start": (viewed(), claim(), LastSeen(200, 9), OUTDATED),
    "the same, named by an entry not applied here": (
        viewed(named=0), claim(named_at=51), LastSeen(200, 9), OUTDATED,
    ),
    "the same, caught up with a quorum": (viewed(), claim(**CURRENT), LastSeen(200, 9), COUNTS),
    "the same, to a leader": (viewed(leads=True), claim(**CURRENT), LastSeen(200, 9), OUTDATED),
    "the same, caught up with a deposed leader": (
        viewed(term_before=4, own={"term": 4}), claim(**CURRENT), LastSeen(200, 9), OUTDATED,
    ),
    "a log as long as acknowledged": (viewed(**LEADS), claim(), None, COUNTS),
    "a log that lost acknowledged entries": (
        viewed(**LEADS), claim(last_index=19), None, OUTDATED,
    ),
    "a log that a later leader has truncated": (
        viewed(**LEADS), claim(last_index=19, term=4), None, COUNTS,
    ),
    "no leader truncates what is committed": (
        viewed(**LEADS, committed=20), claim(last_index=19, term=4), None, OUTDATED,
    ),
    "an empty directory has acknowledged nothing": (
        viewed(named=199, **LEADS), claim(EMPTY), LastSeen(199, 7), WAITS,
    ),
    "a follower that has missed the loss of its vote, to the only voter": (
        viewed(own=SOLE), claim(has_leader=True, term=3), None, COUNTS,
    ),
    "an only voter behind what is committed": (
        viewed(committed=21), claim(**SOLE), None, OUTDATED,
    ),
    "an only voter that has it all": (viewed(committed=20), claim(**SOLE), None, COUNTS),
    "the cluster, to such a copy": (viewed(own=SOLE), claim(applied_index=51), None, SELF_OUTDATED),
    "the same, given up": (
        viewed(own=SOLE), claim(applied_index=51, is_given_up=True), None, COUNTS,
    ),
    # Other histories.
    "a cluster that was restored": (viewed(), claim(lineage=5), None, OTHER),
    "another term at an index": (viewed(), claim(landmarks=((4, 2), (32, 2))), None, FORKED),
    "another leader in the term": (viewed(), claim(term=3, leader=2), None, FORKED),
    "a log that names this member otherwise": (viewed(), claim(names_you=(100, 6)), None, FORKED),
    "one that this log names otherwise": (viewed(named=199), claim(), None, FORKED),
    "one that was found to be foreign": (viewed(is_foreign=True), claim(), None, FORKED),
    "the same, once both have caught up with one leader": (
        viewed(is_foreign=True), claim(**CURRENT), None, COUNTS,
    ),
    "a first member that began alone": (viewed(), claim(began_alone=True), None, FORKED),
    "the cluster, to that member": (viewed(begins_alone=True), claim(), None, FORKED),
    "the same, before its first election": (
        viewed(FOUNDING, begins_alone=True), claim(), None, SELF_OUTDATED,
    ),
    "a log that names this member later": (viewed(), claim(names_you=(7, 51)), None, COUNTS),
    "a log that has removed it since": (viewed(), claim(names_you=NO_MEMBER), None, COUNTS),
    # Release 0.1.0.
    "a release without incarnations": (viewed(UNNAMED, named=0), None, None, COUNTS),
    "the same, once the log names another member": (viewed(named=0), None, None, OLD),
    "the same, once the log names it": (viewed(UNNAMED), None, None, OLD),
}  # fmt: skip


@pytest.mark.parametrize("name", CASES)
def test_a_greeting_is_judged(name: str) -> None:
    knows, said, met, verdict = CASES[name]
    assert judge(knows, PEER, said, met) is verdict


LEADER = viewed(leads=True)
BACKUP = claim(FOUNDING, lineage=7, applied_index=20, has_writes=False)
APPLICANTS = {
    "an empty directory applies itself": (LEADER, claim(EMPTY), WAITS, 200),
    "an old copy sends its successor": (LEADER, claim(), OUTDATED, 201),
    "so does a member that abstains": (LEADER, claim(abstains=True), COUNTS, 201),
    "a sound one does not": (LEADER, claim(), AGAIN, 0),
    "nor one that has more than the leader": (LEADER, claim(applied_index=51), OUTDATED, 0),
    "nor one of release 0.1.1": (LEADER, claim(successor=0), OUTDATED, 0),
    "a follower knows too little": (viewed(), claim(), OUTDATED, 0),
    "so does a new leader": (viewed(leads=True, own={"term": 4}), claim(), OUTDATED, 0),
    "another history with writes stays": (LEADER, claim(), FORKED, 0),
    "another lineage too": (LEADER, claim(), OTHER, 0),
    "one without writes gives way": (LEADER, claim(has_writes=False), FORKED, 201),
    "not a restored backup that never ran": (LEADER, BACKUP, OTHER, 0),
    "nor a first member that began alone": (LEADER, claim(began_alone=True), FORKED, 0),
    "but one that is given up": (LEADER, claim(is_given_up=True), FORKED, 201),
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
    alone = viewed(begins_alone=True)
    claims = claim(), claim(names_you=(99, 5)), claim(names_you=(0, 0))
    doubts = [doubt_after(Doubt.NONE, alone, each, FORKED, FORKED) for each in claims]
    assert doubts == [Doubt.OUTDATED, Doubt.FORKED, Doubt.BESIDE]


def test_a_link_ends_once_the_table_names_another_directory_than_its_greeting() -> None:
    member, said = Member(PEER, "", (), incarnation=300), claim(named_at=40)
    assert [supersedes(member, applied, said) for applied in (39, 40)] == [False, True]
    assert not supersedes(member._replace(incarnation=200), 40, said)


def test_any_number_of_starts_keeps_those_that_others_remember() -> None:
    lives = [1, 2, 3]
    for life in range(4, 1_000):
        lives = kept_lives([*lives, life], {2, 500}, count=4)
    assert lives == [2, 500, 998, 999]
