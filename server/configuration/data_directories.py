"""Finds out which program a data directory belongs to: Trine, etcd, kine or k8s-dqlite.

Rule: each program's data directory has one mark, which is found without opening a store. A path may
be a level or more above or below the right directory (`/var/lib/etcd/member`,
`/var/lib/rancher/k3s`), and a member would start there without data; so the directories around a
path are checked as well. Nothing is changed.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Final

import attrs

from net.disk import RealDisk
from server.directory import layout, state

TRINE: Final = "Trine"
K8S_DQLITE: Final = state.K8S_DQLITE
TOOK_OVER: Final = layout.TOOK_OVER
"""A takeover by a release up to 0.2.0 left this file: see `server.directory.takeover`."""
MOVING: Final = layout.MOVING
"""A file in a directory that data is being moved into: see `server.move.moving_in`."""
CERTS: Final = layout.CERTS
"""A folder in the directory of a member with tokens: see `server.trust.member_files`."""
_SQLITE: Final = b"SQLite format 3\0"
_OWN: Final = b"trine data directory"
_OF_ETCD: Final = (layout.ETCD_SNAPSHOTS, layout.ETCD_LOG)
_LEVELS_UP: Final = 2
_LEVELS_DOWN: Final = 3
"""k3s keeps an embedded etcd in server/db/etcd."""
_LOOKED_AT_MAX: Final = 200
"""Number of directories to check below a path; above it, the path was not a near miss."""


@attrs.frozen
class Found:
    """A data directory, and the program that it belongs to."""

    path: str
    owner: str


def owner_of(path: str) -> str | None:
    """Return the program that a data directory belongs to; None if it has no mark."""
    if _begins(os.path.join(path, layout.FORMAT), _OWN):
        return TRINE
    if any(os.path.exists(os.path.join(path, name)) for name in _OF_ETCD):
        return "etcd"
    if os.path.exists(os.path.join(path, state.DQLITE_MARK)):
        return K8S_DQLITE
    if _begins(os.path.join(path, state.KINE_MARK), _SQLITE):
        return "kine"
    return None


def is_for_takeover(path: str) -> bool:
    """Whether the next start takes over etcd's data, or must read it to decide that."""
    is_begun = os.path.exists(os.path.join(path, layout.FORMAT))
    is_taken = os.path.exists(os.path.join(path, TOOK_OVER))
    return has_etcd_database(path) and (
        not is_begun or is_taken or state.was_restored_by_etcdutl(RealDisk(), path)
    )


def has_etcd_database(path: str) -> bool:
    """Whether a directory has etcd's database, taken over or not."""
    return os.path.exists(os.path.join(path, layout.ETCD_DATABASE))


def around(path: str) -> Found | None:
    """Return a data directory directly above or below a path; None if the path has no files."""
    whole = os.path.realpath(path)
    if not _names(whole):
        # A missing or empty directory is for a new member, whatever surrounds it.
        return None
    above = whole
    for _ in range(_LEVELS_UP):
        above = os.path.dirname(above)
        owner = owner_of(above)
        if owner is not None and _is_part(owner, os.path.relpath(whole, above)):
            return Found(above, owner)
    for below in _below(whole):
        owner = owner_of(below)
        if owner is not None:
            return Found(below, owner)
    return None


def _is_part(owner: str, name: str) -> bool:
    """Say whether a program keeps a directory of this name in its data directory."""
    return name in {"etcd": (layout.ETCD_FOLDER, *_OF_ETCD), TRINE: (layout.JOURNAL,)}.get(
        owner, ()
    )


def _below(path: str) -> Iterator[str]:
    """Yield directories below a path, the nearest first."""
    level, looked_at = [path], 0
    for _ in range(_LEVELS_DOWN):
        level = [each for above in level for each in _directories(above)]
        for each in level:
            looked_at += 1
            if looked_at > _LOOKED_AT_MAX:
                return
            yield each


def _directories(path: str) -> list[str]:
    try:
        with os.scandir(path) as entries:
            return sorted(
                each.path
                for each in entries
                if each.is_dir(follow_symlinks=False)
                and layout.role_of(each.name) is not layout.Role.SCRATCH
            )
    except OSError:
        # A directory that this user cannot read is not the one that was meant.
        return []


def _names(path: str) -> list[str]:
    try:
        return os.listdir(path)
    except OSError:
        return []


def _begins(path: str, wanted: bytes) -> bool:
    try:
        with open(path, "rb") as file:
            return file.read(len(wanted)) == wanted
    except OSError:
        return False
