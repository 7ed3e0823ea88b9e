"""One greeting: each kind of data directory gets its verdict, and the operator the right advice.

The leader replaces a directory only if that loses no data, and with `--replace-data-directories`
off only after `trine rejoin`. Indexes are drawn at the limits that separate two cases.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from core.cluster import conduct, landmarks
from core.cluster.conduct import Conduct, Doubt, Naming
from core.cluster.disputes import Matter, matter_of
from core.cluster.incarnations import (
    Claim,
    LastSeen,
    LocalView,
    Standing,
    Verdict,
    applicant,
    judge,
    kept_lives,
)
from core.cluster.peer_status import WAITING_MS, PeerStatus
from core.cluster.upgrading import held_back
from core.model.members import Member, MemberRole
from core.mvcc.state import State
from sim.fuzzers.fuzzer import Actions, Fuzzer, same

_PEER: Final = 2
_AT, _TERM = 20, 3
_MARKS: Final = ((1, 1), (9, 1), (10, _TERM), (_AT, _TERM))
_OWN: Final = Claim(
    11, (1,), named_at=3, last_index=_AT, has_leader=True, applied_index=_AT, names_you=(22, 4),
    successor=111, term=_TERM, leader=1, landmarks=_MARKS,
)  # fmt: skip
_SOUND: Final = _OWN._replace(
    incarnation=22, lives=(5, 6), named_at=4, names_you=(11, 3), successor=222
)
_IDLE: Final = _SOUND._replace(has_leader=False, leader=0)
_EMPTY: Final = Claim(23, (7,), standing=Standing.EMPTY, successor=222, has_writes=False)
_BLANK: Final = _EMPTY._replace(standing=Standing.FOUNDING, last_index=3)
_FORK: Final = _IDLE._replace(landmarks=((1, 1), (10, 1)), applied_index=10)
_RESTORED: Final = _BLANK._replace(lineage=9, applied_index=_AT, last_index=_AT, has_writes=True)
_VIEW: Final = LocalView(
    {_PEER: Member(_PEER, "b", ("http://b",), incarnation=22, named_at=4)}, _AT, _OWN, leads=True,
    acknowledged=15, term_before=_TERM, committed=12,
)  # fmt: skip
_SEEN: Final = LastSeen(22, 5)


class _Case(NamedTuple):
    claim: Claim
    verdict: Verdict
    successor: int = 0
    """The directory that may replace it without an operator; 0 for none."""


def _behind(last_index: int, term: int = _TERM) -> Claim:
    marks = (*_MARKS[:3], (11, _TERM))
    return _IDLE._replace(last_index=last_index, applied_index=11, landmarks=marks, term=term)


_CASES: Final = {
    "sound": _Case(_SOUND, Verdict.COUNTS),
    "has all that it acknowledged": _Case(_behind(15), Verdict.COUNTS),
    "lacks what it acknowledged": _Case(_behind(14), Verdict.OUTDATED, 222),
    "truncated by a later leader": _Case(_behind(12, _TERM + 1), Verdict.COUNTS),
    "lacks a committed entry": _Case(_behind(11, _TERM + 1), Verdict.OUTDATED, 222),
    "lacks a start": _Case(_SOUND._replace(lives=(6,)), Verdict.OUTDATED, 222),
    "lacks a start, and is ahead": _Case(
        _SOUND._replace(lives=(6,), applied_index=_AT + 1), Verdict.OUTDATED
    ),
    "lost its disk": _Case(_EMPTY, Verdict.WAITS, 23),
    "emptied under its name": _Case(_EMPTY._replace(incarnation=22), Verdict.OUTDATED, 222),
    "named later": _Case(_SOUND._replace(incarnation=24, named_at=_AT + 1), Verdict.COUNTS),
    "founds again": _Case(_BLANK, Verdict.OUTDATED, 222),
    "unnamed": _Case(_BLANK._replace(standing=Standing.UNNAMED), Verdict.WAITS, 222),
    "began alone": _Case(_IDLE._replace(began_alone=True), Verdict.OTHER_HISTORY),
    "another history": _Case(_FORK, Verdict.OTHER_HISTORY),
    "the same without writes": _Case(_FORK._replace(has_writes=False), Verdict.OTHER_HISTORY, 222),
    "another leader of the term": _Case(_SOUND._replace(leader=3), Verdict.OTHER_HISTORY),
    "names the judge otherwise": _Case(_IDLE._replace(names_you=(12, 3)), Verdict.OTHER_HISTORY),
    "named otherwise": _Case(_IDLE._replace(named_at=_AT), Verdict.OTHER_HISTORY),
    "a backup": _Case(_RESTORED, Verdict.OTHER_LINEAGE),
    "a backup that has more": _Case(_RESTORED._replace(applied_index=21), Verdict.OTHER_LINEAGE),
}
_OTHER: Final = (Verdict.OTHER_HISTORY, Verdict.OTHER_LINEAGE)


_FOLLOWER: Final = _VIEW._replace(leads=False, acknowledged=0)
_SOLE: Final = _FOLLOWER._replace(own=_OWN._replace(is_sole_voter=True))
_REPLACING: Final = _FOLLOWER._replace(replaced_at=_AT + 1, own=_OWN._replace(leader=0))
_FOUNDER: Final = LocalView({}, 0, _BLANK)
_LEARNER: Final = Member(_PEER, "b", ("http://b",), role=MemberRole.STAND_BY)
_ADDED: Final = _FOLLOWER._replace(members={_PEER: _LEARNER})
_FORGETFUL: Final = _SOUND._replace(lives=(6,))
_AHEAD: Final = _SOUND._replace(applied_index=_AT + 1)
_STRANGER: Final = _SOUND._replace(names_you=(0, 0))
_JUDGES: Final[Sequence[tuple[LocalView, Claim, LastSeen | None, Verdict]]] = (
    (_FOLLOWER, _FORGETFUL, _SEEN, Verdict.COUNTS),
    (_FOLLOWER, _IDLE._replace(lives=(6,)), _SEEN, Verdict.OUTDATED),
    (_FOLLOWER._replace(term_before=_TERM + 1), _FORGETFUL, _SEEN, Verdict.OUTDATED),
    (_FOLLOWER, _behind(11)._replace(is_sole_voter=True), None, Verdict.OUTDATED),
    (_FOLLOWER, _behind(12)._replace(is_sole_voter=True), None, Verdict.COUNTS),
    (_FOLLOWER._replace(is_foreign=True), _IDLE, _SEEN, Verdict.OTHER_HISTORY),
    (_FOLLOWER._replace(is_foreign=True), _SOUND, _SEEN, Verdict.COUNTS),
    (_SOLE, _SOUND, _SEEN, Verdict.COUNTS),
    (_SOLE, _AHEAD, _SEEN, Verdict.SELF_OUTDATED),
    (_SOLE, _AHEAD._replace(is_given_up=True), _SEEN, Verdict.COUNTS),
    (_SOLE, _SOUND._replace(term=_TERM + 1), _SEEN, Verdict.SELF_OUTDATED),
    (_SOLE, _IDLE._replace(term=_TERM + 1), _SEEN, Verdict.COUNTS),
    (_REPLACING, _SOUND, _SEEN, Verdict.WAITS),
    (_REPLACING._replace(replaced_at=_AT), _behind(15), _SEEN, Verdict.COUNTS),
    (_REPLACING, _AHEAD, _SEEN, Verdict.COUNTS),
    (_REPLACING, _AHEAD._replace(standing=Standing.UNNAMED), _SEEN, Verdict.WAITS),
    (_REPLACING, _SOUND._replace(leader=_PEER), _SEEN, Verdict.COUNTS),
    (_REPLACING, _SOUND._replace(leader=_PEER, term=_TERM + 1), _SEEN, Verdict.WAITS),
    (LocalView({}, 0, _EMPTY), _EMPTY, None, Verdict.WAITS),
    (LocalView({}, 0, _EMPTY), _RESTORED, None, Verdict.COUNTS),
    (_FOUNDER, _SOUND, None, Verdict.SELF_OUTDATED),
    (_FOUNDER, _SOUND._replace(is_given_up=True), None, Verdict.COUNTS),
    (_FOUNDER, _BLANK, None, Verdict.COUNTS),
    (_FOUNDER, _STRANGER, None, Verdict.COUNTS),
    (_FOUNDER, _STRANGER._replace(lineage=9), None, Verdict.SELF_OUTDATED),
    (_FOUNDER, _STRANGER._replace(successor=0), None, Verdict.SELF_OUTDATED),
    (_FOUNDER, _STRANGER._replace(successor=0), _SEEN, Verdict.COUNTS),
    (_FOUNDER, _STRANGER._replace(successor=0, has_leader=False), None, Verdict.COUNTS),
    (_FOUNDER._replace(begins_alone=True), _STRANGER, None, Verdict.SELF_OUTDATED),
    (_ADDED, _EMPTY, None, Verdict.COUNTS),
    (_ADDED, _EMPTY, _SEEN, Verdict.WAITS),
    (_ADDED._replace(members={}), _EMPTY, None, Verdict.WAITS),
    (_ADDED._replace(members={_PEER: Member(_PEER, "b", ())}), _EMPTY, None, Verdict.WAITS),
)
"""Judges that are not the leader: what each knows, whom it meets, and its verdict."""


class DisputesFuzzer(Fuzzer):
    """A member of a settled cluster that meets another directory."""

    STEPS = 150

    def actions(self) -> Actions:
        return {
            self._judge: 8, self._judge_as_another: 8, self._be_judged: 3, self._conduct: 3,
            self._mark: 1, self._keep: 1, self._upgrade: 2,
        }  # fmt: skip

    def finish(self) -> None:
        same("a release without incarnations", judge(_VIEW, _PEER, None, None), Verdict.TOO_OLD)
        early = LocalView({}, 0, _OWN._replace(standing=Standing.UNNAMED))
        same("the same before any is named", judge(early, _PEER, None, None), Verdict.COUNTS)

    def _judge(self) -> None:
        name, replaces, consents = self.pick(*_CASES), self.odds(0.5), self.odds(0.3)
        self.note(name, "; the leader replaces:", replaces, "; trine rejoin:", consents)
        (claim, verdict, successor), view = _CASES[name], _VIEW._replace(replaces=replaces)
        claim = claim._replace(is_given_up=consents)
        same("verdict", judge(view, _PEER, claim, _SEEN), verdict)
        if consents and verdict in _OTHER:
            successor = claim.successor
        may = replaces or consents
        same("successor", applicant(view, claim, verdict), successor * may)
        for other in (view._replace(leads=False), view._replace(own=_OWN._replace(term=_TERM + 1))):
            same("successor without a current leader", applicant(other, claim, verdict), 0)
        due: Matter | None = Matter.OTHER_IS_OUTDATED if may else Matter.OTHER_NEEDS_CONSENT
        is_lost = name == "lost its disk"
        if verdict in _OTHER and not successor:
            due = Matter.TWO_HISTORIES
        elif verdict in (Verdict.COUNTS, Verdict.WAITS) and (may or not is_lost):
            due = None
        same("advice", matter_of(view, claim, verdict, Verdict.COUNTS, they_replace=True), due)
        if is_lost or verdict is Verdict.OUTDATED:
            alone = view._replace(own=_OWN._replace(leader=0, has_leader=False), leads=False)
            found = matter_of(alone, claim, verdict, Verdict.COUNTS, they_replace=True)
            same("advice without a leader", found, Matter.NO_LEADER)

    def _judge_as_another(self) -> None:
        view, claim, seen, verdict = self.pick(*_JUDGES)
        self.note(view, "meets", claim, "after", seen)
        same("verdict", judge(view, _PEER, claim, seen), verdict)

    def _upgrade(self) -> None:
        """Member 2 waits with a new directory while member 3 runs release 0.1.0, or not."""
        state, contacts = State(), PeerStatus()
        named, theirs, now_ms = (
            self.pick(0, 0, 11),
            self.pick(0, 0, 33),
            WAITING_MS - self.pick(0, 1),
        )
        self.note("incarnations of 1 and 3:", named, theirs, "at", now_ms)
        state.members = {each: Member(each, "m", ()) for each in (2, 3, 4)}
        state.members[1] = Member(1, "m", (), incarnation=named)
        contacts.greeted(2, 22, 0, counts=False)
        contacts.greeted(3, theirs, 0, counts=True)
        contacts.linked(3, 0, up=True)
        is_held = not named and not theirs and now_ms < WAITING_MS
        same("held back", held_back(state, contacts, now_ms), ((2,), (3,)) if is_held else None)
        same("it has met release 0.1.0", contacts.met_first_release, not theirs)
        found = [contacts.names_incarnation(each) for each in (2, 3, 4)]
        same("who names a directory", found, [True, bool(theirs), False])

    def _be_judged(self) -> None:
        replaces, consents = self.odds(0.5), self.odds(0.3)
        refused = Matter.OUTDATED if replaces or consents else Matter.CONSENT
        waits = None if replaces or consents else Matter.CONSENT
        forked = refused if consents else Matter.TWO_HISTORIES
        own, theirs, matter, doubt = self.pick(
            (_SOUND, Verdict.COUNTS, None, Doubt.NONE),
            (_IDLE, Verdict.OUTDATED, refused, Doubt.OUTDATED),
            (_IDLE._replace(abstains=True), Verdict.AGAIN, refused, Doubt.NONE),
            (_BLANK, Verdict.OUTDATED, None, Doubt.OUTDATED),
            (_EMPTY, Verdict.WAITS, waits, Doubt.NONE),
            (_EMPTY, Verdict.COUNTS, None, Doubt.NONE),
            (_FORK, Verdict.OTHER_HISTORY, forked, Doubt.FORKED),
            (_FORK._replace(has_writes=False), Verdict.OTHER_HISTORY, refused, Doubt.UNFIT),
            (_RESTORED, Verdict.OTHER_LINEAGE, forked, Doubt.BESIDE),
        )
        self.note(own, theirs, "; the leader replaces:", replaces, "; trine rejoin:", consents)
        view = LocalView({}, own.applied_index, own._replace(is_given_up=consents))
        same("advice", matter_of(view, _OWN, Verdict.AGAIN, theirs, they_replace=replaces), matter)
        same("doubt", conduct.doubt_after(Doubt.NONE, view, _OWN, Verdict.AGAIN, theirs), doubt)
        given_up = _OWN._replace(is_given_up=True)
        found = conduct.doubt_after(Doubt.UNFIT, view, given_up, Verdict.AGAIN, theirs)
        same("doubt from a directory that is given up", found, Doubt.NONE)

    def _conduct(self) -> None:
        doubt, sole = self.pick(*Doubt), _IDLE._replace(is_sole_voter=True)
        serves, apart, abstains = Conduct.SERVES, Conduct.STANDS_APART, Conduct.ABSTAINS
        follows = Conduct.FOLLOWS
        own, by_doubt = self.pick(
            (_SOUND, (serves, serves, serves, serves, serves, abstains)),
            (_IDLE, (follows, serves, apart, apart, abstains, abstains)),
            (sole, (follows, serves, serves, apart, abstains, abstains)),
        )
        self.note(doubt, own)
        same("conduct", conduct.conduct_of({doubt}, own, asks=False), due := by_doubt[doubt + 1])
        lapses = own is _SOUND or doubt in (Doubt.VOUCHED, Doubt.NONE, Doubt.BESIDE)
        same("the doubt lapses", conduct.lapses(doubt, own), lapses)
        own = own._replace(last_index=_AT + 1)
        past, naming = self.pick(*enumerate((Naming.NAMED, Naming.REPLAYS, Naming.LACKS_ENTRY)))
        posture = conduct.posture_of(due, own, _AT + past)
        withholds = past == 2 or due in (abstains, follows) or (own.is_sole_voter and due is apart)
        same("posture", tuple(posture), (due, naming, withholds))
        same("it refuses clients", posture.refuses_clients, past > 0 or due is not serves)
        answered, unreached = ({1} if self.odds(0.5) else set[int]() for _ in range(2))
        found = [conduct.must_ask(each, {1}, answered, unreached) for each in (sole, _BLANK, _IDLE)]
        same("who waits", found, [not answered, not answered, False])

    def _mark(self) -> None:
        terms: Sequence[int] = [0, *sorted(self.chance.choices(range(1, 6), k=8))]
        first, last = self.pick(0, 1, 3), self.pick(3, 8)
        entries = list(enumerate(terms))[max(first, 1) : last + 1]
        edges = [each for pair in pairwise(entries) if pair[0][1] != pair[1][1] for each in pair]
        due = tuple(sorted({entries[0], *edges, entries[-1]}))
        same("landmarks", landmarks.of_log(first, last, terms.__getitem__), due)
        index, term = self.pick(*entries)
        found = [landmarks.differ(due, [(index, term + more)]) for more in (-1, 0, 1)]
        same("other terms at a committed index", found, [True, False, True])

    def _keep(self) -> None:
        known = self.pick(1, 2, 3)
        same("starts", kept_lives((1, 2, 3, 4, 5), {known}, 3), [known, 4, 5])
        same("the newest start", kept_lives((1, 2, 3, 4, 5), {known}, 1), [5])
