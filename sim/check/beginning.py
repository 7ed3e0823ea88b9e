"""Infers the state in which a history of a used cluster begins.

The history begins at the lowest revision that an answer shows. A key held then what the answers
show of it, if nothing can have changed it before. Otherwise its state is a guess. An order that
fits a guess proves the history correct; without one, only `sim.check.by_key` can prove it wrong.
"""

from collections import defaultdict
from collections.abc import Iterator

from attrs import evolve

from sim.check import shape
from sim.check.model import writes
from sim.check.sightings import Sightings, Span, View, parts_of, span_of
from sim.histories.history import Beginning, Call, History, Watcher
from sim.histories.ops import Grant, KeepAlive, Kv, Put, Range, Revoke, TimeToLive


def with_beginning(history: History) -> History:
    """Return a history with its beginning, and without what it saw of earlier revisions.

    One that shows revision 1 stays as it is, as do those of the simulator and the harness: they
    always begin with a new cluster.
    """
    is_new = history.log is not None or {"seed", "workload", "nemesis"} <= history.facts.keys()
    rev = 1 if is_new else min(_revisions(history), default=1)
    if rev <= 1:
        return history
    calls = [c for c in history.calls if not (isinstance(c.op, Range) and 0 < c.op.rev < rev)]
    watchers = [
        _from(watcher, rev + 1)
        for watcher in history.watchers
        if not any(0 < seen.compact_rev <= rev for seen in watcher.seen)
    ]
    history = evolve(history, calls=calls, watchers=watchers)
    return evolve(history, beginning=_Inference(history, rev).beginning())


def _revisions(history: History) -> Iterator[int]:
    """Yield the revisions that calls and watchers have found."""
    for call in history.calls:
        if isinstance(rev := call.result[0], int) and rev > 0:
            yield rev - writes(call.op, call.result)
    for watcher in history.watchers:
        headers = (seen.rev for seen in watcher.seen if seen.kind in ("created", "progress"))
        yield from filter(None, headers)
    yield from (cache.rev for cache in history.caches)


def _from(watcher: Watcher, rev: int) -> Watcher:
    """Return a watcher as if it had asked for no revision before this one."""
    if not 0 < watcher.spec.rev < rev:
        return watcher
    cut = (
        seen._replace(events=tuple(event for event in seen.events if event.kv.mod >= rev))
        for seen in watcher.seen
    )
    kept = [seen for seen in cut if seen.events or seen.kind != "events"]
    return evolve(watcher, spec=watcher.spec._replace(rev=rev), seen=kept)


class _Inference:
    def __init__(self, history: History, rev: int) -> None:
        self.history, self.rev, self.facts = history, rev, Sightings(history)
        self.complete = defaultdict[str, list[View]](list)
        """The complete views of one key, by key; those of ranges are under ""."""
        self.oldest: dict[str, tuple[Kv, bool]] = {}
        """The oldest version of each key that was seen, and whether its value was."""
        for view in sorted(self.facts.views, key=lambda view: view.rev):
            if view.rev >= rev:
                self._saw(*view.kvs, has_values=view.has_values)
                if view.is_complete:
                    self.complete["" if view.span[1] else view.span[0]].append(view)
        for watcher in history.watchers:
            for event in (event for seen in watcher.seen for event in seen.events):
                self._saw(*(kv for kv in (event.prev, event.kv) if kv and kv.version))

    def beginning(self) -> Beginning:
        keys = {*self.oldest, *(each.compare.key for each in self.facts.conditions)}
        keys.update(key for key, end in self._spans() if not end)
        compared = defaultdict[str, dict[str, int | str]](dict)
        for rev, (key, target, sign, operand, _), holds, _ in self.facts.conditions:
            if sign == ("=" if holds else "!=") and rev < self._first_change(key):
                compared[key][target] = operand
        kvs = (self._guess(key, compared[key]) for key in sorted(keys))
        return Beginning(self.rev, tuple(kv for kv in kvs if kv), next(self._doubts(), ""))

    def _saw(self, *kvs: Kv, has_values: bool = True) -> None:
        for kv in kvs:
            known = self.oldest.get(kv.key)
            if known is None or (kv.mod, not has_values) < (known[0].mod, not known[1]):
                self.oldest[kv.key] = kv, has_values

    def _first_change(self, key: str) -> float:
        """Return the revision of the first acknowledged change of a key."""
        deleted: float = self.facts.first_deletion((key, "")) or float("inf")
        return float(min([deleted, *self.facts.puts.get(key, ())]))

    def _guess(self, key: str, compared: dict[str, int | str]) -> Kv | None:
        """Return a key's first state. `compared`: the fields that comparisons have shown."""
        kv, _ = self.oldest.get(key, (None, False))
        if kv is not None and kv.mod <= self.rev:
            return kv
        create, version = 0, 1
        if kv is not None and kv.create <= self.rev:
            puts = sum(rev < kv.mod for rev in self.facts.puts.get(key, ()))
            create, version = kv.create, max(1, kv.version - puts - 1)
        else:
            first = self._first_change(key)
            is_deleted = any(
                rev == first and (key, "") in map(span_of, parts_of(call.op))
                for rev, call in self.facts.deleters(key)[0]
            )
            if self._is_known(key) or not (is_deleted or any(compared.values())):
                return None
        mod = int(compared.get("mod", 0)) or self.rev
        return Kv(
            key, str(compared.get("value", "")), create or int(compared.get("create", 0)) or mod,
            mod, int(compared.get("version", 0)) or version, int(compared.get("lease", 0)),
        )  # fmt: skip

    def _doubts(self) -> Iterator[str]:
        """Yield what the history uses, but does not show as it was at first."""
        for key, end in dict.fromkeys(self._spans()):
            if not end and not self._is_known(key):
                yield f"the key {key!r}"
            elif end and not self._is_range_known((key, end)):
                yield f"the keys from {key!r} to {end!r}"
        granted = {c.op.lease: c for c in reversed(self.history.calls) if isinstance(c.op, Grant)}
        for call in self.history.calls:
            for lease in _leases(call):
                grant = granted.get(lease)
                if call.invoked_us < grant.returned_us if grant else type(call.op) is TimeToLive:
                    yield f"the lease {lease}"
            for part in parts_of(call.op):
                if isinstance(part, Range) and 0 < part.rev < self.rev:
                    yield f"the revision {part.rev}"

    def _spans(self) -> Iterator[Span]:
        history = self.history
        yield from (span_of(part) for call in history.calls for part in parts_of(call.op))
        yield from ((cache.key, cache.end) for cache in history.caches)
        for watcher in history.watchers:
            revs = (rev for seen in watcher.seen for rev in (e.kv.mod for e in seen.events))
            if any(self.facts.has_hole(rev - 1, rev) for rev in revs):
                yield watcher.spec.key or "\0", watcher.spec.end

    def _is_known(self, key: str) -> bool:
        kv, has_value = self.oldest.get(key, (None, False))
        if kv is not None and kv.create <= self.rev:
            return kv.mod <= self.rev and has_value
        if kv is not None and self._is_undeleted((key, ""), kv.create):
            return True
        return self._first_view((key, "")) is not None

    def _is_range_known(self, span: Span) -> bool:
        view = self._first_view(span)
        return view is not None and all(self._is_known(kv.key) for kv in view.kvs)

    def _first_view(self, span: Span) -> View | None:
        """Return a complete view of a range from before any of its keys can have been deleted."""
        key, end = span
        views = (
            view
            for view in (*self.complete.get(key, ())[:1], *self.complete.get("", ()))
            if shape.covers(view.span[0], view.span[1], key)
            and (not end or view.span[1] == shape.REST or shape.REST != end <= view.span[1])
        )
        view = min(views, key=lambda view: view.rev, default=None)
        return view if view is not None and self._is_undeleted(span, view.rev) else None

    def _is_undeleted(self, span: Span, rev: int) -> bool:
        deleted = self.facts.first_deletion(span)
        return not self.facts.has_hole(self.rev, rev) and (deleted is None or deleted > rev)


def _leases(call: Call) -> Iterator[int]:
    if isinstance(call.op, Revoke | KeepAlive | TimeToLive):
        yield call.op.lease
    yield from (part.lease for part in parts_of(call.op) if isinstance(part, Put) and part.lease)
