"""Which data of a simulated disk is durable, and what survives a power loss.

Each file has a live and a durable image, and the ordered writes between them that no datasync has
confirmed. Names of files are kept in the same way.

    survival | unsynced writes of a file                  | unsynced names
    ---------|--------------------------------------------|----------------------------------
    none     | all lost                                   | all lost
    prefix   | a prefix survives                          | a prefix survives
    subset   | any 512-byte sectors survive: torn, mixed  | strict: any; ordered: a prefix
    all      | a kill, not a power loss: nothing is lost, and nothing becomes durable

`strict` is what POSIX guarantees: only `sync_directory` makes a name durable. `ordered` is what
ext4 does: names become durable in order, and a datasync of a file includes its name and all earlier
changes of names.
"""

from collections.abc import Callable
from random import Random
from typing import Literal

import attrs

Survival = Literal["none", "prefix", "subset", "all"]

SECTOR_BYTES = 512
PAGE_BYTES = 4096


@attrs.define(eq=False)
class Inode:
    """The content of a file, independent of its names."""

    live: bytearray = attrs.Factory(bytearray)
    durable: bytearray = attrs.Factory(bytearray)
    unsynced: list[tuple[int, bytes | None]] = attrs.Factory(list[tuple[int, bytes | None]])
    """In order: (offset, data) for a write, (size, None) for a truncation."""
    rotten: set[int] = attrs.Factory(set[int])
    """Pages with a bit that flipped since they were written. Checksums detect it."""


@attrs.frozen(eq=False)
class NameChange:
    """One atomic change of names: each path now refers to this inode, or to none."""

    paths: tuple[tuple[str, Inode | None], ...]

    def is_in(self, directory: str) -> bool:
        return any(parent(path) == directory for path, _ in self.paths)

    def concerns(self, inode: Inode) -> bool:
        return any(other is inode for _, other in self.paths)


@attrs.define
class Names:
    """The names of files. `make_directory` makes a directory durable at once."""

    live: dict[str, Inode] = attrs.Factory(dict[str, Inode])
    durable: dict[str, Inode] = attrs.Factory(dict[str, Inode])
    unsynced: list[NameChange] = attrs.Factory(list[NameChange])
    directories: set[str] = attrs.Factory(lambda: {"", "."})

    def change(self, *paths: tuple[str, Inode | None]) -> None:
        change = NameChange(paths)
        _apply_names(self.live, change)
        self.unsynced.append(change)

    def rename_directory(self, old: str, new: str) -> None:
        """Rename a directory. Like its creation, that is durable at once."""

        def moved(path: str) -> str:
            return new + path[len(old) :] if f"{path}/".startswith(f"{old}/") else path

        self.live = {moved(path): inode for path, inode in self.live.items()}
        self.durable = {moved(path): inode for path, inode in self.durable.items()}
        self.directories = set(map(moved, self.directories))
        self.unsynced = [
            NameChange(tuple((moved(path), inode) for path, inode in each.paths))
            for each in self.unsynced
        ]

    def confirm(self, which: Callable[[NameChange], bool], *, in_order: bool) -> None:
        """Make the selected changes durable; with `in_order` also all changes before them."""
        chosen = [at for at, change in enumerate(self.unsynced) if which(change)]
        if in_order and chosen:
            chosen = list(range(chosen[-1] + 1))
        for at in chosen:
            _apply_names(self.durable, self.unsynced[at])
        confirmed = frozenset(chosen)
        self.unsynced = [c for at, c in enumerate(self.unsynced) if at not in confirmed]


def survivors(names: Names, survival: Survival, chance: Random, *, ordered: bool) -> Names:
    """Return the names and files after a power loss, all durable. `names` is not changed."""
    changes = names.unsynced
    if survival == "none":
        kept: list[NameChange] = []
    elif survival == "prefix" or ordered:
        kept = changes[: chance.randint(0, len(changes))]
    else:
        kept = [change for change in changes if chance.random() < 0.5]
    found = dict(names.durable)
    for change in kept:
        _apply_names(found, change)
    renewed: dict[Inode, Inode] = {}
    for path in sorted(found):
        old = found[path]
        if old not in renewed:
            content = _surviving(old, survival, chance)
            renewed[old] = Inode(bytearray(content), content, rotten=set(old.rotten))
        found[path] = renewed[old]
    return Names(found, dict(found), [], set(names.directories))


def parent(path: str) -> str:
    """Return the directory of a path."""
    return path.rpartition("/")[0]


def _apply_names(names: dict[str, Inode], change: NameChange) -> None:
    for path, inode in change.paths:
        if inode is None:
            names.pop(path, None)
        else:
            names[path] = inode


def overwrite(image: bytearray, offset: int, data: bytes) -> None:
    """Write to an image. A gap before `offset` is filled with zeros."""
    if offset > len(image):
        image.extend(bytes(offset - len(image)))
    image[offset : offset + len(data)] = data


def resize(image: bytearray, size_bytes: int) -> None:
    """Truncate an image, or extend it with zeros."""
    if size_bytes < len(image):
        del image[size_bytes:]
    else:
        image.extend(bytes(size_bytes - len(image)))


def replay(image: bytearray, write: tuple[int, bytes | None]) -> None:
    """Apply an unsynced write or truncation to an image."""
    place, data = write
    if data is None:
        resize(image, place)
    else:
        overwrite(image, place, data)


def _surviving(inode: Inode, survival: Survival, chance: Random) -> bytearray:
    image = bytearray(inode.durable)
    if survival == "prefix":
        for write in inode.unsynced[: chance.randint(0, len(inode.unsynced))]:
            replay(image, write)
    elif survival == "subset":
        for write in inode.unsynced:
            _tear(image, write, chance)
    return image


def _tear(image: bytearray, write: tuple[int, bytes | None], chance: Random) -> None:
    """Apply a write completely, in some of its sectors, or not at all."""
    place, data = write
    fate = chance.random()
    if fate < 0.3:
        return
    if data is None or fate < 0.6:
        replay(image, write)
        return
    start, end = place, place + len(data)
    while start < end:
        stop = min(end, (start // SECTOR_BYTES + 1) * SECTOR_BYTES)
        if chance.random() < 0.5:
            overwrite(image, start, data[start - place : stop - place])
        start = stop
