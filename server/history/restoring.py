"""Carries out a plan by ordinary writes, and checks afterwards what has stayed.

Rule: it writes only keys that the confirmed plan restores, and decides about each once more: the
cluster has gone on meanwhile. A write that fails, or whose outcome is unknown, leads to a new read
and a new decision. So a step can be repeated, by this run or by another.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from server.history.cluster import Cluster, Reader, looked_up
from server.history.deletions import Deleted
from server.history.names import Layout
from server.history.planning import Fate, Step, decide
from server.history.present import Present
from server.objects.metadata import metadata_of

TRIES_MAX: Final = 20


class Outcome(NamedTuple):
    """What became of a step."""

    step: Step
    """The last decision: RESTORE if this run is known to have written the key."""
    revision: int = 0


def restore(
    steps: Sequence[Step], cluster: Cluster, layout: Layout, keys_in_use: Collection[str]
) -> Iterator[Outcome]:
    """Write the keys that a plan restores, one after the other; yield the outcome of each."""
    confirmed = [step.deleted for step in steps if step.fate is Fate.RESTORE]
    present = Present(cluster, layout)
    present.load(each.key for each in confirmed)
    for each in confirmed:
        yield _restore(each, cluster, present, keys_in_use)


def _restore(
    deleted: Deleted, cluster: Cluster, present: Present, keys_in_use: Collection[str]
) -> Outcome:
    version = deleted.version
    assert version is not None, "a plan restores only what it has"
    for _ in range(TRIES_MAX):
        step = decide(deleted, present, keys_in_use)
        if step.fate is not Fate.RESTORE:
            return Outcome(step)
        revision = cluster.put_if(step.guards, version.key, version.value or b"", version.lease)
        if revision is not None:
            present.record(version._replace(revision=revision, create=revision), step.guards)
            return Outcome(step, revision)
        present.forget(step.guards)
    reason = f"{TRIES_MAX} tries failed, since what it depends on keeps changing"
    return Outcome(Step(deleted, Fate.REFUSED, (reason,)))


def lost_again(keys: Sequence[bytes], reader: Reader) -> list[bytes]:
    """Return those of some restored keys that are gone again, or are being deleted."""
    lost = dict.fromkeys(keys)
    for version in looked_up(reader, keys):
        metadata = metadata_of(version.value or b"")
        if metadata is None or metadata.deletion_time is None:
            del lost[version.key]
    return list(lost)
