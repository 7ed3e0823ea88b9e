"""The names of backups, and which backups the retention deletes.

    trine-20261225T060000Z-cdf818194e3a8c32-r48211-9b1f503c953b45e5.db
          time in UTC      cluster id       revision, hash of the content

Rule: pure. A name tells all about a backup, so no index can disagree with the files. Until a copy
was read back, `NAME.unverified` lies beside it, and it is no backup: S3 cannot rename. A file of
any other name is never deleted.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from attrs import frozen

from server.configuration.backups import Retention
from server.directory.layout import seconds_of as seconds_of, stamp_of as stamp_of

STAMP: Final = r"[0-9]{8}T[0-9]{6}Z"
UNVERIFIED: Final = ".unverified"
"""The ending of a copy's mark. An empty mark is void: some buckets allow no deletion."""
KEPT_MIN: Final = 3
"""So many backups stay whatever their age: the clock may be wrong, or the cluster was off."""
_NAME: Final = re.compile(
    rf"trine-({STAMP})-([0-9a-f]{{1,16}})-r([0-9]{{1,19}})-([0-9a-f]{{16}})\.db"
)


@frozen(order=True)
class BackupFile:
    """One backup. Older ones sort first."""

    taken_s: int
    """It has every write that was acknowledged before this time, in seconds since 1970."""
    revision: int
    cluster_id: int
    content_hash: str
    """Of the member's store when the backup was taken: see `server.backups.verifying`."""
    size_bytes: int

    @property
    def name(self) -> str:
        """The name of its file or object."""
        stamp = stamp_of(self.taken_s)
        return f"trine-{stamp}-{self.cluster_id:x}-r{self.revision}-{self.content_hash}.db"


def parse_name(name: str, size_bytes: int = 0) -> BackupFile | None:
    """Return the backup of this name; None if Trine gives no backup such a name."""
    found = _NAME.fullmatch(name)
    if found is None or (taken_s := seconds_of(found[1])) is None:
        return None
    backup = BackupFile(taken_s, int(found[3]), int(found[2], 16), found[4], size_bytes)
    return backup if backup.name == name else None


def backups_among(files: Iterable[tuple[str, int]]) -> list[BackupFile]:
    """Return the backups among files, which are given by name and size; the oldest first."""
    sizes = dict(files)
    found = (parse_name(name, size) for name, size in sizes.items())
    return sorted(each for each in found if each and not sizes.get(each.name + UNVERIFIED))


def abandoned(files: Iterable[tuple[str, int]], newer: BackupFile) -> list[BackupFile]:
    """Return the copies that were never read back, and that a verified backup makes needless."""
    marked = (
        name.removesuffix(UNVERIFIED) for name, size in files if size and name.endswith(UNVERIFIED)
    )
    return [
        each
        for each in filter(None, map(parse_name, marked))
        if each.cluster_id == newer.cluster_id
        and each.taken_s < newer.taken_s
        and each.revision <= newer.revision
    ]


def expired(
    backups: Sequence[BackupFile],
    cluster_id: int,
    retention: Retention,
    now_s: int,
    predecessors: Collection[int] = (),
) -> list[BackupFile]:
    """Return the backups of one cluster that the retention does not keep; never its newest one.

    Those of its `predecessors` count as its own.

    Two kinds neither count nor expire. Those dated after `now_s` come from a wrong clock, and would
    push out every new backup. Those with a higher revision than the newest have data that the
    cluster lost: it started empty under the same id, and they are what its operator needs.
    """
    ids = {cluster_id, *predecessors}
    own = sorted(one for one in backups if one.cluster_id in ids and one.taken_s <= now_s)
    counted = [one for one in own if one.revision <= own[-1].revision]
    if retention.count:
        return counted[: -retention.count]
    if retention.age_s:
        return [one for one in counted[:-KEPT_MIN] if now_s - one.taken_s > retention.age_s]
    return []
