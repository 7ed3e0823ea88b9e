"""The files of a data directory: one table of their names, and of what a switch does with each.

Rule: a name that `role_of` does not know is the operator's. Trine never moves or deletes it.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from enum import Enum, StrEnum, auto
from typing import Final

from net.file_names import (
    ACCEPTS_COPIES as ACCEPTS_COPIES,
    CERTS as CERTS,
    ETCD_DATABASE as ETCD_DATABASE,
    ETCD_FOLDER as ETCD_FOLDER,
    ETCD_LOG as ETCD_LOG,
    ETCD_SNAPSHOTS as ETCD_SNAPSHOTS,
    FORMAT as FORMAT,
    GIVEN_UP as GIVEN_UP,
    JOURNAL as JOURNAL,
    PEERS as PEERS,
)
from net.store.files import is_of_a_generation, is_unfinished_copy

BACKUP_SCRATCH: Final = "backup.tmp"
CONTROL_POINTER: Final = "control-path"
CONTROL_SOCKET: Final = "control.sock"
DONE_AT_START: Final = "done-at-start"
DQLITE_CLUSTER: Final = "cluster.yaml"
DQLITE_INFO: Final = "info.yaml"
ETCD_PROXY: Final = "proxy"
FIXTURES: Final = "fixtures"
JOIN: Final = "join"
LOCK: Final = "LOCK"
MOVING: Final = "moving"
NO_ROLLBACK: Final = "00-no-rollback"
ORIGIN: Final = "restored-from"
REJOIN: Final = "rejoin"
RESERVE: Final = "reserve"
ROOM_TRIAL: Final = "room.new"
SWITCH: Final = "switch"
TAKEOVER_TRIAL: Final = "taking-over-dry-run"
TOOK_OVER: Final = "took-over"
WAS_DAMAGED: Final = "was-damaged"
WAS_REPLACED: Final = "was-replaced"

LOST_WRITES: Final = "LOST-WRITES"
"""In a folder of old data that may have writes which the cluster lacks."""
LOST_AND_FOUND: Final = "lost+found"
"""The file system's own folder on a new volume."""
UNFINISHED: Final = ".new"
"""The ending of a small file while it is written."""


class Role(Enum):
    """What a switch to new data does with a file or folder."""

    DATA = auto()
    """It moves into the folder of the old data."""
    IDENTITY = auto()
    """It stays, unless the stage has a new one. Then the old data gets a copy."""
    FIXED = auto()
    """It stays: a lock, a guard, a mount point, or the old data of an earlier switch."""
    SCRATCH = auto()
    """It is deleted."""


class Procedure(StrEnum):
    """What replaces the data of a directory. The values stand in the file `switch`."""

    RESTORE = auto()
    RECOVERY = auto()
    REJOIN = auto()
    TAKEOVER = auto()
    MOVE = auto()

    @property
    def stage(self) -> str:
        """The folder in which it writes the new files."""
        return _FOLDERS[self][0]

    @property
    def aside(self) -> str:
        """How the folder of the old data begins; a time follows."""
        return _FOLDERS[self][1]

    @property
    def record(self) -> str | None:
        """The file with what it must know to go on filling its stage after a crash."""
        return {Procedure.REJOIN: REJOIN, Procedure.MOVE: MOVING}.get(self)


_FOLDERS: Final = {
    Procedure.RESTORE: ("restoring", "before-restore-"),
    Procedure.RECOVERY: ("recovering", "before-recover-"),
    Procedure.REJOIN: ("rejoining", "before-join-"),
    Procedure.TAKEOVER: ("taking-over", "before-takeover-"),
    Procedure.MOVE: ("moving-in", "before-move-"),
}

OLD_RECOVERY_READY: Final = f"{Procedure.RECOVERY.stage}/ready"
"""Up to 0.2.0 this file committed a recovery."""

ROLES: Final[Mapping[str, Role]] = {
    **{each.stage: Role.SCRATCH for each in Procedure},
    # A member runs on this stage, so it may hold acknowledged writes.
    Procedure.REJOIN.stage: Role.DATA,
    ETCD_FOLDER: Role.DATA,
    JOIN: Role.DATA,
    MOVING: Role.DATA,
    ORIGIN: Role.DATA,
    PEERS: Role.DATA,
    REJOIN: Role.DATA,
    TOOK_OVER: Role.DATA,
    DONE_AT_START: Role.IDENTITY,
    DQLITE_CLUSTER: Role.IDENTITY,
    DQLITE_INFO: Role.IDENTITY,
    FORMAT: Role.IDENTITY,
    CERTS: Role.FIXED,
    CONTROL_POINTER: Role.FIXED,
    CONTROL_SOCKET: Role.FIXED,
    ETCD_PROXY: Role.FIXED,
    FIXTURES: Role.FIXED,
    JOURNAL: Role.FIXED,
    LOCK: Role.FIXED,
    LOST_AND_FOUND: Role.FIXED,
    NO_ROLLBACK: Role.FIXED,
    RESERVE: Role.FIXED,
    SWITCH: Role.FIXED,
    WAS_DAMAGED: Role.FIXED,
    WAS_REPLACED: Role.FIXED,
    ACCEPTS_COPIES: Role.SCRATCH,
    BACKUP_SCRATCH: Role.SCRATCH,
    GIVEN_UP: Role.SCRATCH,
    ROOM_TRIAL: Role.SCRATCH,
    TAKEOVER_TRIAL: Role.SCRATCH,
}
"""Every fixed name. The segments in `JOURNAL` are data, and `ETCD_FOLDER` only if it is a folder:
as a plain file it keeps etcd from starting."""

_REWRITTEN: Final = frozenset(
    (CONTROL_POINTER, DONE_AT_START, DQLITE_CLUSTER, DQLITE_INFO, FORMAT, JOIN, MOVING, ORIGIN,
     REJOIN, SWITCH, TOOK_OVER)
)  # fmt: skip
"""The files that are written under a name with `UNFINISHED` first."""


def role_of(name: str) -> Role | None:
    """Return the role of a name in a data directory; None if it is the operator's."""
    if name in ROLES:
        return ROLES[name]
    if is_of_a_generation(name):
        return Role.DATA
    if is_unfinished_copy(name) or name.removesuffix(UNFINISHED) in _REWRITTEN:
        return Role.SCRATCH
    return Role.FIXED if is_old_data(name) else None


def stamp_of(time_s: float) -> str:
    """Return a time as it stands in names."""
    return datetime.fromtimestamp(time_s, UTC).strftime("%Y%m%dT%H%M%SZ")


def seconds_of(stamp: str) -> int | None:
    """Return the time of a stamp; None if there is no such date."""
    try:
        return int(datetime.fromisoformat(stamp).timestamp())
    except ValueError:
        return None


def is_old_data(name: str) -> bool:
    """Whether a folder of this name has the data from before a switch."""
    return name.startswith(tuple(each.aside for each in Procedure))
