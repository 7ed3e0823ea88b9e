"""One undo from its question to its last write: which revisions it covers, and what it reads first.

Rule: all of the past is read before the plan is shown, so a compaction cannot overtake the user.
While an undo since a time writes, a key holds its revisions: "10m ago" means something else when
the command is run again.
"""

import json
from collections.abc import Collection, Iterator
from enum import Enum, auto
from typing import Final, NamedTuple

from server.history.changes import Gap, Past
from server.history.choosing import EVERYTHING, Choice, chosen, dependents_of
from server.history.cluster import Cluster, listed
from server.history.deletions import (
    CASCADE_MS,
    OWN_PREFIX,
    Deleted,
    Deletions,
    deletions_in,
    last_deletion,
)
from server.history.fields import node_at
from server.history.marks import EXACT_MS
from server.history.names import bytes_of, text_of
from server.history.planning import Fate, Step, plan
from server.history.present import Present
from server.history.restoring import KEY_BY_KEY, Means, Outcome, restore
from server.history.scopes import Scope
from server.history.versions import is_terminating, unmarked
from server.objects.trees import tree_of

RESUME_MS_MAX: Final = 3_600_000
"""If the same words mean a time that is later by more, they are about another deletion."""


class Since(NamedTuple):
    """Where a user begins: at a revision, or at a time as it was typed and understood."""

    revision: int | None = None
    time_ms: int | None = None
    text: str = ""

    def revision_in(self, past: Past) -> int:
        """Return the revision after which changes count. It may be older than the past."""
        if self.time_ms is not None:
            return past.revision_at(self.time_ms) or 1
        return min(self.revision or 1, past.last)

    def may_follow(self, revision: int, past: Past) -> bool:
        """Whether this is a time, and a revision is not known to be written since."""
        if self.time_ms is None:
            return False
        return (past.period_of(revision).after_ms or 0) < self.time_ms - EXACT_MS


class Basis(Enum):
    """How the revisions of an undo were chosen."""

    ASKED = auto()
    LAST_DELETION = auto()
    WIDENED = auto()
    """The deletion of the named object had begun before what was asked for."""
    RESUMED = auto()
    """They are those of an undo that was interrupted."""
    EMPTIED = auto()
    """A namespace or definition was emptied just before its last deletion."""


class Window(NamedTuple):
    """The revisions whose deletions are undone: after `after`, up to `last`."""

    after: int
    last: int
    basis: Basis


class UndoError(Exception):
    """No plan can be made; the text says why."""


class Undo(NamedTuple):
    """A plan, with all that it needs from the past."""

    scope: Scope
    since: Since | None
    window: Window
    deletions: Deletions
    gap: Gap | None
    """The last gap in its revisions, unless all that it restores was deleted after that."""
    steps: list[Step]
    is_cut_short: bool
    """Whether the past begins later than the window should."""
    may_reach_too_far: bool
    """Whether it restores something that may have been deleted before the time asked for."""

    def having(self, fate: Fate) -> list[Step]:
        """Return the steps with one fate."""
        return [step for step in self.steps if step.fate is fate]


def prepare(
    cluster: Cluster,
    past: Past,
    scope: Scope,
    since: Since | None,
    keys_in_use: Collection[str],
    *,
    until: Since | None = None,
    choice: Choice = EVERYTHING,
) -> Undo:
    """Return the plan; without `since`, for the last deletion of the scope's anchor.

    It writes nothing. Raises UndoError, and what the cluster and the past raise.
    """
    by = past.last if until is None else until.revision_in(past)
    asked = _last(past, scope, by) if since is None else _asked(cluster, past, scope, since)
    if by < asked.after and asked.basis is Basis.ASKED:
        raise UndoError("--until lies before --since")
    window = asked._replace(after=past.readable(asked.after), last=min(asked.last, by))
    deletions = deletions_in(past, scope, window.after, window.last)
    is_under_way = any(each.key == scope.anchor and not each.version for each in deletions.deleted)
    earlier = last_deletion(past, scope, window.after) if is_under_way else None
    if earlier is not None and earlier.after < window.after:
        window = Window(earlier.after, window.last, Basis.WIDENED)
        deletions = deletions_in(past, scope, window.after, window.last)
    names = [scope.layout.name_of(one.key) for one in deletions.deleted if one.key != scope.anchor]
    was_empty = deletions.deleted and all(name and name.is_in_every_namespace for name in names)
    if was_empty and (pruned := deleted_just_before(past, scope, window)):
        after = past.readable(min(each.began for each in pruned) - 1)
        window = Window(after, window.last, Basis.EMPTIED)
        deletions = deletions_in(past, scope, window.after, window.last)
    deleted = _with_terminating(deletions.deleted, cluster, scope, by)
    steps = plan(chosen(deleted, choice, scope.layout), Present(cluster, scope.layout), keys_in_use)
    began = min((each.deleted.began for each in steps if each.fate is Fate.RESTORE), default=0)
    is_asked = window.basis is Basis.ASKED
    reaches_too_far = bool(began and is_asked and since and since.may_follow(began, past))
    gaps = [each for each in past.gaps(window.after, window.last) if 0 < began <= each.last]
    gap, is_cut_short = gaps[-1] if gaps else None, asked.after < past.first
    return Undo(scope, since, window, deletions, gap, steps, is_cut_short, reaches_too_far)


def may_go_on(undo: Undo, past: Past) -> bool:
    """Whether the deletions of a plan can take more with them after the plan was made."""
    names = (undo.scope.layout.name_of(step.deleted.key) for step in undo.having(Fate.RESTORE))
    return undo.window.last == past.last and any(names)


def later_victims(undo: Undo, past: Past, last: int, choice: Choice) -> list[Deleted]:
    """Return what the deletion of a plan has taken after it was made, up to a revision."""
    known = {each.key: each for each in undo.deletions.deleted}
    found = deletions_in(past, undo.scope, past.readable(undo.window.after), last).deleted
    more = {one.key: one for one in found if one.key not in known and one.began > undo.window.last}
    every = list((known | more).values()) if more else []
    layout, restored = undo.scope.layout, {step.deleted.key for step in undo.having(Fate.RESTORE)}
    victims = [each for each in chosen(every, choice, layout) if each.key in more]
    if choice.release or undo.scope.anchor in restored:
        return victims
    # A resource or a prefix also covers deletions that have other causes.
    dependents = dependents_of(restored, every, layout)
    return [each for each in victims if each.key in dependents or each.is_guess]


def extended(
    undo: Undo, more: list[Deleted], cluster: Cluster, keys_in_use: Collection[str]
) -> Undo:
    """Return a plan with more keys. It promises all that it did: the write decides again."""
    old = {step.deleted.key: step for step in undo.steps}
    present = Present(cluster, undo.scope.layout)
    steps = plan([step.deleted for step in undo.steps] + more, present, keys_in_use)
    deletions = undo.deletions._replace(deleted=undo.deletions.deleted + more)
    return undo._replace(
        steps=[old.get(one.deleted.key, one) for one in steps], deletions=deletions
    )


def deleted_just_before(past: Past, scope: Scope, window: Window) -> list[Deleted]:
    """Return what a namespace or definition lost in the minute before its last deletion."""
    if window.basis is not Basis.LAST_DELETION or not scope.keys.range_end:
        return []
    began_ms = past.period_of(window.after + 1).after_ms
    if began_ms is None:
        return []
    since = Since(time_ms=began_ms - CASCADE_MS)
    found = deletions_in(past, scope, past.readable(since.revision_in(past)), window.after).deleted
    former_life = max((each.ended for each in found if each.key == scope.anchor), default=0)
    return [
        each
        for each in found
        if each.ended > former_life
        and scope.keys.has(each.key)
        and not since.may_follow(each.began, past)
    ]


def _with_terminating(
    deleted: list[Deleted], cluster: Cluster, scope: Scope, by: int
) -> list[Deleted]:
    """Add what has been terminating for longer than the past reaches, if that was named."""
    found = {each.key: each for each in deleted}
    known = {each.key for each in deleted if each.version}
    if scope.anchor is None or scope.anchor in known:
        return deleted
    if any(is_terminating(each.value) for each in cluster.read_each([scope.anchor]).versions):
        for live in listed(cluster, scope.keys):
            is_wanted = live.key not in known and live.revision <= by and is_terminating(live.value)
            if is_wanted and (value := unmarked(live.value or b"")):
                found[live.key] = Deleted(live.key, live._replace(value=value), live.revision)
    return list(found.values())


def carry_out(
    undo: Undo, cluster: Cluster, keys_in_use: Collection[str], means: Means = KEY_BY_KEY
) -> Iterator[Outcome]:
    """Write what a plan restores; yield each outcome. Raises what the cluster raises."""
    since, window, key = undo.since, undo.window, _key_of(undo.scope)
    is_noted = since is not None and since.time_ms is not None and bool(undo.having(Fate.RESTORE))
    if since is not None and is_noted:
        asked = _asked_text(undo.scope, since)
        note = {"asked": asked, "time": since.time_ms, "after": window.after, "last": window.last}
        while cluster.put_if((), key, json.dumps(note).encode(), 0) is None:
            continue
    yield from restore(undo.steps, cluster, undo.scope.layout, keys_in_use, means)
    has_finished = window.basis is Basis.RESUMED or undo.having(Fate.RESTORE)
    if has_finished and cluster.read_each([key]).versions:
        cluster.delete(key)


def _last(past: Past, scope: Scope, by: int) -> Window:
    found = last_deletion(past, scope, by)
    if found is None:
        return Window(past.last, past.last, Basis.LAST_DELETION)
    if found.is_opaque:
        raise UndoError(
            f"{scope.label} is encrypted, so the beginning of its deletion cannot be seen: name a "
            "time before it with --since"
        )
    return Window(found.after, found.last, Basis.LAST_DELETION)


def _asked(cluster: Cluster, past: Past, scope: Scope, since: Since) -> Window:
    for version in cluster.read_each([_key_of(scope)]).versions:
        note = tree_of(version.value or b"")
        after, last, time_ms = (node_at(note, each) for each in ("after", "last", "time"))
        is_same = node_at(note, "asked") == _asked_text(scope, since)
        is_recent = isinstance(time_ms, int) and (since.time_ms or 0) - time_ms <= RESUME_MS_MAX
        if is_same and is_recent and isinstance(after, int) and isinstance(last, int):
            return Window(after, min(last, past.last), Basis.RESUMED)
    return Window(since.revision_in(past), past.last, Basis.ASKED)


def _key_of(scope: Scope) -> bytes:
    return OWN_PREFIX + bytes_of(scope.label)


def _asked_text(scope: Scope, since: Since) -> str:
    return ascii(f"{text_of(scope.layout.root)} since {since.text}")
