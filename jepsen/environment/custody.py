"""Notices a sound member that gives up its data: no client sees that while a quorum is left.

A member is *sound* from `trust` until `harm`, which a nemesis calls before it touches the member's
directory. Kills, pauses, partitions, and disks that are full, hang or lose power are no harm. A
sound member has given up its data if it has moved files aside, if its store is gone, or if the
cluster names another incarnation for it. These signs last, so they are looked for only when a
member stops being sound, and at the end.
"""

import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from attrs import frozen

ASIDE: Final = "before-join-*"
STORES: Final = ("state-*.db", "member/snap/db")
"""Of Trine and of etcd."""


@frozen
class Surrender:
    """A sound member gave up its data."""

    number: int
    signs: str
    time_s: float
    """By `time.time`: when it moved its files, else when this was noticed."""


@frozen
class _Seen:
    aside: frozenset[Path]
    has_store: bool
    incarnation: str


class Custody:
    """The data directories of a run. Any thread may call it.

    `incarnation` returns what the cluster names for a member; "" if that is unknown.
    """

    def __init__(self, directory: Callable[[int], Path], incarnation: Callable[[int], str]) -> None:
        self.compared = 0
        """How often a directory was compared with what it was when it became sound."""
        self._directory = directory
        self._incarnation = incarnation
        self._sound: dict[int, _Seen] = {}
        self._surrenders: list[Surrender] = []
        self._lock = threading.Lock()

    def trust(self, number: int) -> None:
        """Hold a member to the directory that it has now; it keeps one that is sound already."""
        with self._lock:
            if number not in self._sound:
                self._sound[number] = self._look(number)

    def harm(self, number: int) -> None:
        """Judge a member's time as a sound one, and excuse it from now on."""
        with self._lock:
            before = self._sound.pop(number, None)
            if before is not None:
                self._compare(number, before, self._look(number))

    def close(self) -> list[Surrender]:
        """Judge the members that are still sound, and return all that was found."""
        for number in sorted(self._sound):
            self.harm(number)
        return self._surrenders

    def _look(self, number: int) -> _Seen:
        directory = self._directory(number)
        has_store = any(any(directory.glob(pattern)) for pattern in STORES)
        return _Seen(frozenset(directory.glob(ASIDE)), has_store, self._incarnation(number))

    def _compare(self, number: int, before: _Seen, now: _Seen) -> None:
        self.compared += 1
        aside = sorted(now.aside - before.aside)
        signs = [f"it moved its files to {each.name}" for each in aside]
        if before.has_store and not now.has_store:
            signs.append("its store is gone")
        if before.incarnation and now.incarnation not in ("", before.incarnation):
            signs.append(f"its incarnation was {before.incarnation}, and is {now.incarnation}")
        if signs:
            time_s = min((each.stat().st_mtime for each in aside), default=time.time())
            self._surrenders.append(Surrender(number, "; ".join(signs), time_s))
