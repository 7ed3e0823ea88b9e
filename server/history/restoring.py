"""Carries out a plan as write batches or key by key, and checks afterwards what has stayed.

Rule: it writes only keys that the confirmed plan restores, and decides about each once more: the
cluster has gone on meanwhile. A write that fails, or whose outcome is unknown, leads to a new read
and a new decision. So a step can be repeated, by this run or by another.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final, NamedTuple

from core.model.operations import WriteBatch
from server.history.batches import batch_of, split
from server.history.cluster import Cluster, Reader, looked_up
from server.history.deletions import Deleted
from server.history.fields import text_at
from server.history.names import Layout, Name
from server.history.planning import Fate, Step, decide
from server.history.present import Present
from server.history.versions import content_of, is_terminating, uid_of
from server.history.webhooks import can_answer, servers_of
from server.objects.metadata import metadata_of
from server.objects.trees import Tree, tree_of

TRIES_MAX: Final = 20
_KEEPS_CHANGING: Final = f"{TRIES_MAX} tries failed, since what it depends on keeps changing"


class Outcome(NamedTuple):
    """What became of a step."""

    step: Step
    """The last decision: RESTORE if this run is known to have written the key."""
    revision: int = 0

    @property
    def is_done(self) -> bool:
        """Whether the key was as the plan promised."""
        return self.step.fate in (Fate.RESTORE, Fate.BACK)


class Means(NamedTuple):
    """How a plan is written."""

    write_batch: Callable[[WriteBatch], int | None] | None = None
    """Returns the last revision, or None unless it is known to be done. Without it: key by key."""
    wait: Callable[[], bool] = bool
    """Lets the servers of webhooks start for a moment; returns False once the time is up."""


KEY_BY_KEY: Final = Means()


def restore(
    steps: Sequence[Step],
    cluster: Cluster,
    layout: Layout,
    keys_in_use: Collection[str],
    means: Means = KEY_BY_KEY,
) -> Iterator[Outcome]:
    """Write what a plan restores; yield each outcome. Raises TooLargeError before any write."""
    confirmed = [step for step in steps if step.fate is Fate.RESTORE]
    servers = {
        one.key: servers_of(layout.name_of(one.key), one.value) if one.version else []
        for one in (step.deleted for step in confirmed)
    }
    first = [step for step in confirmed if not servers[step.deleted.key]]
    if means.write_batch is None:
        present = Present(cluster, layout)
        present.load(step.deleted.key for step in first)
        yield from (_restore(step.deleted, cluster, present, keys_in_use) for step in first)
    else:
        left = {step.deleted.key: step.deleted for step in confirmed}
        for part in split(first, layout):
            outcomes = _restore_together(part, cluster, layout, keys_in_use, means.write_batch)
            for outcome in outcomes:
                del left[outcome.step.deleted.key]
                yield outcome
            if not all(each.is_done for each in outcomes):
                yield from (_refused(each, "its step was not written") for each in left.values())
                return
    late = {step.deleted.key: step.deleted for step in confirmed if servers[step.deleted.key]}
    while late:
        for key in [k for k in late if all(can_answer(s, cluster, layout) for s in servers[k])]:
            yield _restore(late.pop(key), cluster, Present(cluster, layout), keys_in_use)
        if late and not means.wait():
            break
    for key, each in late.items():
        names = " and ".join(map(str, servers[key]))
        yield _refused(each, f"it would make requests fail: run this again once {names} can answer")


def _restore_together(
    part: Sequence[Step],
    cluster: Cluster,
    layout: Layout,
    keys_in_use: Collection[str],
    write_batch: Callable[[WriteBatch], int | None],
) -> list[Outcome]:
    """Write all of some steps or none; in that case return only the outcomes that prevent it."""
    for _ in range(TRIES_MAX):
        present, steps = Present(cluster, layout), list[Step]()
        present.load(each.deleted.key for each in part)
        for each in part:
            steps.append(step := decide(each.deleted, present, keys_in_use))
            if step.fate is Fate.RESTORE:
                present.record(step.change, step.guards)
            elif step.fate is not Fate.BACK:
                return [Outcome(step)]
        writes = [step for step in steps if step.fate is Fate.RESTORE]
        last = write_batch(batch_of(writes)) if writes else 0
        if last is not None:
            back = [Outcome(step) for step in steps if step.fate is Fate.BACK]
            return back + [
                Outcome(one, at) for at, one in enumerate(writes, last - len(writes) + 1)
            ]
    return [_refused(part[0].deleted, _KEEPS_CHANGING)]


def _refused(deleted: Deleted, reason: str) -> Outcome:
    return Outcome(Step(deleted, Fate.REFUSED, (reason,)))


def _restore(
    deleted: Deleted, cluster: Cluster, present: Present, keys_in_use: Collection[str]
) -> Outcome:
    if deleted.version is None:
        return _refused(deleted, "only a plan that is written as one step deletes keys")
    for _ in range(TRIES_MAX):
        step = decide(deleted, present, keys_in_use)
        if step.fate is not Fate.RESTORE:
            return Outcome(step)
        version, live = step.change, present.version(deleted.key)
        revision = cluster.put_if(step.guards, version.key, version.value or b"", version.lease)
        if revision is not None:
            create = revision if live is None else live.create
            present.record(version._replace(revision=revision, create=create), step.guards)
            return Outcome(step, revision)
        present.forget(step.guards)
    return _refused(deleted, _KEEPS_CHANGING)


def broken_promises(
    outcomes: Sequence[Outcome], reader: Reader, layout: Layout
) -> dict[bytes, str]:
    """Return the keys of a plan that are not as it promised, each with what became of it."""
    keys = [each.step.deleted.key for each in outcomes]
    found = {each.key: each.value for each in looked_up(reader, keys)}
    broken: dict[bytes, str] = {}
    for key, outcome in zip(keys, outcomes, strict=True):
        name, wanted, live = layout.name_of(key), outcome.step.change.value, found.get(key)
        is_derived = name is not None and (
            name.resource == "endpoints" or name.name == "kube-root-ca.crt"
        )
        if not outcome.is_done:
            broken[key] = "not written"
        elif live and _loses_volume(name, live, reader, layout):
            broken[key] = "its volume is deleted"
        elif live == wanted or (is_derived and live and wanted):
            continue
        elif live is None or is_terminating(live):
            broken[key] = "deleted again"
        elif wanted is None or (outcome.revision and uid_of(live) != uid_of(wanted)):
            broken[key] = "made anew"
        elif _promised(live) != _promised(wanted):
            broken[key] = "changed again"
    return broken


def _loses_volume(name: Name | None, value: bytes, reader: Reader, layout: Layout) -> bool:
    """Whether an object is a claim whose volume is gone or terminating."""
    if name is None or name.resource != "persistentvolumeclaims":
        return False
    volume = Name("persistentvolumes", "", text_at(tree_of(value), "spec", "volumeName"))
    found = looked_up(reader, [layout.key_of(volume)])
    return bool(volume.name) and all(is_terminating(each.value) for each in found)


def _promised(value: bytes) -> Tree | bytes:
    """Return the content without what autoscalers, the scheduler and the binder set."""
    content = content_of(value)
    if isinstance(content, dict) and isinstance(spec := content.get("spec"), dict):
        for name in ("replicas", "nodeName", "claimRef", "volumeName", "taints"):
            spec.pop(name, None)
    return content


def lost_again(keys: Sequence[bytes], reader: Reader) -> list[bytes]:
    """Return those of some restored keys that are gone again, or are being deleted."""
    lost = dict.fromkeys(keys)
    for version in looked_up(reader, keys):
        metadata = metadata_of(version.value or b"")
        if metadata is None or metadata.deletion_time is None:
            del lost[version.key]
    return list(lost)
