"""Checks and computes the checksums of a database file's pages.

cksumvfs computes a page's checksum (its *seal*) when the page is written to the database file, but
only on a connection that has already read or written page 1, which says that the bytes are
reserved. A copy that writes other pages before page 1 leaves them with wrong checksums, which can
never be read again. `VACUUM INTO` does that (measured: every page of a 36 MB copy), so it is not
used; `connection.fresh` writes page 1 first; and every finished copy is checked here before it is
in use.
"""

import struct
from array import array
from collections.abc import Callable, Iterator
from functools import cache
from operator import mul
from typing import Final, Protocol

from net.disk import Disk, File
from net.store import connection
from net.store.connection import PAGE_SIZE
from net.store.encrypted_file import BlockDamaged, EncryptedFile
from net.store.errors import StoreDamaged, StoreError

PAGES_AT_ONCE = 128
SEAL_SIZE: Final = 8
_WORDS: Final = struct.Struct(f"<{(PAGE_SIZE - SEAL_SIZE) // 4}I")
_SEAL: Final = struct.Struct("<2I")
_MASK: Final = 0xFFFF_FFFF
_LOOK = (
    "SELECT place FROM page WHERE place < ?2"
    f" AND NOT verify_checksum(substr(?1, 1 + place * {PAGE_SIZE}, {PAGE_SIZE}))"
)


class Readable(Protocol):
    """The part of a `File` that reads."""

    @property
    def path(self) -> str: ...

    def read(self, offset: int, size_bytes: int) -> bytes: ...

    def size_bytes(self) -> int: ...

    def close(self) -> None: ...


class PageCheck:
    """Checks the checksums of pages in memory. Any thread may use it, one at a time.

    One statement checks many pages and releases the interpreter's lock: 0.35 ms a MiB.
    """

    __slots__ = ("_database",)

    def __init__(self) -> None:
        self._database = connection.memory()
        self._database.run("CREATE TABLE page(place INTEGER PRIMARY KEY)")
        self._database.run_each(
            "INSERT INTO page VALUES(?)", [(place,) for place in range(PAGES_AT_ONCE)]
        )

    def bad(self, data: bytes) -> list[int]:
        """Return the positions of pages with a wrong checksum, of up to `PAGES_AT_ONCE` pages."""
        found = self._database.run(_LOOK, (data, len(data) // PAGE_SIZE))
        return [place for (place,) in found if isinstance(place, int)]

    def close(self) -> None:
        """Free its memory; harmless twice."""
        self._database.close()


def read_checked(file: Readable, offset: int, size_bytes: int, check: PageCheck | None) -> bytes:
    """Return bytes of a database whose pages are whole and have checksums. Raises StoreDamaged.

    Pages of an encrypted file get their checksums here, since a receiver may store them without
    encryption. `check` is None for those, and under a simulated VFS.
    """
    skipped = offset % PAGE_SIZE
    first, end = offset // PAGE_SIZE, skipped + size_bytes
    data = file.read(offset - skipped, end + -end % PAGE_SIZE)
    if len(data) < end + -end % PAGE_SIZE:
        raise StoreDamaged(f"{file.path} is cut short in page {first + len(data) // PAGE_SIZE + 1}")
    if isinstance(file, EncryptedFile):
        data = sealed(data)
    elif check is not None:
        for at in range(0, len(data) // PAGE_SIZE, PAGES_AT_ONCE):
            if bad := check.bad(data[at * PAGE_SIZE : (at + PAGES_AT_ONCE) * PAGE_SIZE]):
                page = first + at + bad[0] + 1
                raise StoreDamaged(f"{file.path} is damaged: page {page} fails its checksum")
    return data[skipped:end]


def bad_pages(file: File, size_bytes: int, report: Callable[[int], None]) -> Iterator[int]:
    """Yield the numbers of the pages with a wrong checksum; call `report` with the progress.

    Only for files that are not being written: a half-written page has a wrong checksum.
    """
    total = size_bytes // PAGE_SIZE
    check = PageCheck()
    try:
        for first in range(0, total, PAGES_AT_ONCE):
            report(first)
            data = file.read(first * PAGE_SIZE, min(PAGES_AT_ONCE, total - first) * PAGE_SIZE)
            for place in check.bad(data):
                yield first + place + 1
        report(total)
    finally:
        check.close()


def unauthentic_pages(file: File, report: Callable[[int], None]) -> Iterator[int]:
    """Yield the numbers of the pages of an encrypted file that fail authentication."""
    for page in range(file.size_bytes() // PAGE_SIZE):
        if page % PAGES_AT_ONCE == 0:
            report(page)
        try:
            file.read(page * PAGE_SIZE, PAGE_SIZE)
        except BlockDamaged:
            yield page + 1


def sealed(data: bytes) -> bytes:
    """Return whole pages with their checksums, which those of an encrypted store lack.

    All pages are summed at once, each in 64 bits of one integer: five times as fast as `seal`.
    """
    count, step = len(data) // PAGE_SIZE, PAGE_SIZE // SEAL_SIZE
    words = array("Q", data)
    mask = int.from_bytes(_SEAL.pack(_MASK, 0) * count, "little")
    first = second = 0
    for place in range(step - 1):
        pairs = int.from_bytes(words[place::step].tobytes(), "little")
        first = (first + (pairs & mask) + second) & mask
        second = (second + (pairs >> 32 & mask) + first) & mask
    words[step - 1 :: step] = array(
        "Q", (first | second << 32).to_bytes(count * SEAL_SIZE, "little")
    )
    return words.tobytes()


def require_sealed(disk: Disk, path: str) -> None:
    """Raise StoreError unless every page of a finished, closed file has a correct checksum."""
    file = disk.open(path, writable=False)
    try:
        for page in bad_pages(file, file.size_bytes(), lambda _done: None):
            raise broken(path, page)
    finally:
        file.close()


def broken(path: str, page: int) -> StoreError:
    """Return the error for a finished file with such a page."""
    return StoreDamaged(f"{path} was not written whole: page {page} fails its checksum")


def seal(page: bytes) -> bytes:
    """Return the eight bytes of checksum that cksumvfs gives a page. Cost 0.2 ms."""
    return _SEAL.pack(*_sums(page))


def is_one_bit_off(page: bytes) -> bool:
    """Return whether one flipped bit of page or checksum explains the fault. Cost 0.5 ms."""
    sums, stated = _sums(page), _SEAL.unpack(page[-SEAL_SIZE:])
    first, second = ((told - found) & _MASK for told, found in zip(stated, sums, strict=True))
    if (first == 0 or second == 0) and _is_bit(first or second):
        return True
    # A change of d in word w is d * a in the first sum and d * b in the second; a or b is odd.
    return any(
        first * b & _MASK == second * a & _MASK
        and _is_bit(first * pow(a, -1, 1 << 32) if a & 1 else second * pow(b, -1, 1 << 32))
        for a, b in zip(*_factors(), strict=True)
    )


def _is_bit(change: int) -> bool:
    """Whether a change of a word, modulo 2**32, is that of one bit, set or cleared."""
    return (change & _MASK).bit_count() == 1 or (-change & _MASK).bit_count() == 1


def _sums(page: bytes) -> tuple[int, int]:
    words = _WORDS.unpack(page[:-SEAL_SIZE])
    firsts, seconds = _factors()
    return sum(map(mul, words, firsts)) & _MASK, sum(map(mul, words, seconds)) & _MASK


@cache
def _factors() -> tuple[list[int], list[int]]:
    """Return the factors of each word of a page in the first and in the second sum.

    cksumvfs processes pairs (x, y): first += x + second; second += y + first. That is linear, and
    the factors follow from the last pair backwards.
    """
    x, y = (1, 1), (0, 1)
    pairs: list[tuple[int, int]] = []
    for _ in range(PAGE_SIZE // 8 - 1):
        pairs += (y, x)
        x, y = (((a + b) & _MASK, (a + 2 * b) & _MASK) for a, b in (x, y))
    pairs.reverse()
    return [a for a, _ in pairs], [b for _, b in pairs]
