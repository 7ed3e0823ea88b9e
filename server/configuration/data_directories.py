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

TRINE: Final = "Trine"
K8S_DQLITE: Final = "k8s-dqlite"
TOOK_OVER: Final = "took-over"
"""A file in a directory whose etcd Trine replaced: see `server.directory.takeover`."""
MOVING: Final = "moving"
"""A file in a directory that data is being moved into: see `server.move.moving_in`."""
CERTS: Final = "trine-certs"
"""A folder in the directory of a member with tokens: see `server.trust.member_files`."""
_SQLITE: Final = b"SQLite format 3\0"
_OWN: Final = b"trine data directory"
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
    if _begins(os.path.join(path, "format"), _OWN):
        return TRINE
    if any(os.path.exists(os.path.join(path, "member", name)) for name in ("snap", "wal")):
        return "etcd"
    if os.path.exists(os.path.join(path, "metadata1")):
        return K8S_DQLITE
    if _begins(os.path.join(path, "state.db"), _SQLITE):
        return "kine"
    return None


def is_for_takeover(path: str) -> bool:
    """Whether a directory has data of etcd that Trine has taken over, or will at its next start."""
    is_begun = os.path.exists(os.path.join(path, "format"))
    is_taken = os.path.exists(os.path.join(path, TOOK_OVER))
    return has_etcd_database(path) and (not is_begun or is_taken)


def has_etcd_database(path: str) -> bool:
    """Whether a directory has etcd's database, taken over or not."""
    return os.path.exists(os.path.join(path, "member", "snap", "db"))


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
    return name in {"etcd": ("member", "member/snap", "member/wal"), TRINE: ("journal",)}.get(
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
            return sorted(each.path for each in entries if each.is_dir(follow_symlinks=False))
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
