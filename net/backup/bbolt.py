"""bbolt files, format 2: bytes and pages. It knows nothing of what etcd keeps in them.

A file is an array of pages. Pages 0 and 1 each hold a *meta*; the valid one with the higher
transaction counts. It names the root bucket's page. A bucket is a B+ tree: branch pages name the
first key of each child, leaf pages hold keys and values. A value in the root bucket is a bucket of
its own: the number of its root page, or a leaf *inline* if the bucket is small.

    page     id u64, flags u16, count u16, overflow u32 (pages that belong to this one), elements
    leaf     for each pair: flags u32 (1: the value is a bucket), position u32 from this element,
             key size u32, value size u32; behind them all keys and values
    branch   for each child: position u32, key size u32, page u64; behind them all keys
    meta     magic u32, version u32, page size u32, flags u32, root page u64, sequence u64,
             page of the free list u64, number of pages u64, transaction u64, FNV-1a of all that

All numbers are little-endian. Keys are never empty.
"""

from array import array
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from operator import lt
from struct import Struct, error, iter_unpack, pack, unpack_from
from typing import Final

from net.disk import File
from net.observe.excerpts import excerpt
from net.store.errors import StoreError

MAGIC: Final = 0xED0CDAED
MAGIC_OFFSET: Final = 16
"""Where the magic number of the first meta is."""
PAGE_BYTES: Final = 4096

_VERSION: Final = 2
_BRANCH, _LEAF, _META, _FREE_LIST = 1, 2, 4, 16
_IS_BUCKET: Final = 1
_HEADER: Final = Struct("<QHHI")
_FACTS: Final = Struct("<IIIIQQQQQ")
_SUM: Final = Struct("<Q")
_BUCKET: Final = Struct("<QQ")
_ELEMENT_BYTES: Final = 16
_PAGE_BYTES_MIN, _PAGE_BYTES_MAX = 1 << 10, 1 << 16
_HEIGHT_MAX: Final = 32
_PADDED_SHARE: Final = 8
"""A leaf takes further pairs, and pages, while more than an eighth of it would be padding.

With a leaf for each page, values of 2 or 4 KiB would nearly double the file.
"""
_WAITING_BYTES: Final = 512 << 10
"""How much is written, and synced, at a time.

The kernel would write gigabytes of unsynced pages at once, and delay every writer meanwhile.
"""

Pair = tuple[bytes, bytes]
_Leaf = tuple[list[bytes], list[bytes]]


class Writer:
    """Writes one file: buckets in the order of their names, each with its keys in order.

    One pass in file order; only the metas are written last. Memory: the branch pages above the
    current leaf. The file is complete after `finish`, and not durable.
    """

    def __init__(self, file: File, sync: Callable[[], object] | None = None) -> None:
        """`sync` is called for each 512 KiB written; by default it makes them durable."""
        self._file = file
        self._sync = sync or file.datasync
        self._next = 2
        self._buckets: list[Pair] = []
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._written_bytes = 2 * PAGE_BYTES

    def bucket(self, name: bytes, pairs: Iterable[Pair]) -> None:
        """Write a bucket."""
        assert not self._buckets or self._buckets[-1][0] < name, "buckets come in order"
        self._buckets.append((name, self._tree(pairs, 0)))

    def finish(self) -> int:
        """Write the root bucket and the metas; return the size of the file in bytes."""
        root, _ = _BUCKET.unpack_from(self._tree(self._buckets, _IS_BUCKET, may_inline=False))
        free_list = self._emit(_HEADER.pack(self._next, _FREE_LIST, 0, 0))
        self._flush()
        for number in (0, 1):
            facts = _FACTS.pack(
                MAGIC, _VERSION, PAGE_BYTES, 0, root, 0, free_list, self._next, number
            )
            page = _HEADER.pack(number, _META, 0, 0) + facts + _SUM.pack(_fnv(facts))
            self._file.write(number * PAGE_BYTES, page.ljust(PAGE_BYTES, b"\0"))
        return self._next * PAGE_BYTES

    def _tree(self, pairs: Iterable[Pair], flags: int, *, may_inline: bool = True) -> bytes:
        """Write a bucket's pages; return the value that stands for it in the root bucket."""
        branches = _Branches(self)
        keys: list[bytes] = []
        values: list[bytes] = []
        size = _HEADER.size
        for key, value in pairs:
            more, padding = _ELEMENT_BYTES + len(key) + len(value), -size % PAGE_BYTES
            if more > padding and padding * _PADDED_SHARE <= size + padding:
                branches.add(keys[0], self._leaf(keys, values, size, flags))
                keys, values, size = [], [], _HEADER.size
            keys.append(key)
            values.append(value)
            size += more
        if may_inline and not branches.levels and size <= PAGE_BYTES // 4:
            return _BUCKET.pack(0, 0) + _leaf_page(0, keys, values, 0, flags)
        branches.add(keys[0] if keys else b"", self._leaf(keys, values, size, flags))
        return _BUCKET.pack(branches.finish(), 0)

    def _leaf(self, keys: list[bytes], values: list[bytes], size: int, flags: int) -> int:
        overflow = (size - 1) // PAGE_BYTES
        return self._emit(_leaf_page(self._next, keys, values, overflow, flags))

    def branch(self, children: list[tuple[bytes, int]]) -> int:
        """Write a branch page; return its number."""
        at = _ELEMENT_BYTES * len(children)
        elements: list[bytes] = []
        for key, child in children:
            elements.append(pack("<IIQ", at, len(key), child))
            at += len(key) - _ELEMENT_BYTES
        body = b"".join(chain(elements, (key for key, _ in children)))
        overflow = (_HEADER.size + len(body) - 1) // PAGE_BYTES
        return self._emit(_HEADER.pack(self._next, _BRANCH, len(children), overflow) + body)

    def _emit(self, page: bytes) -> int:
        number = self._next
        count = -(-len(page) // PAGE_BYTES)
        self._next += count
        self._waiting += (page, bytes(count * PAGE_BYTES - len(page)))
        self._waiting_bytes += count * PAGE_BYTES
        if self._waiting_bytes >= _WAITING_BYTES:
            self._flush()
            self._sync()
        return number

    def _flush(self) -> None:
        self._file.write(self._written_bytes, b"".join(self._waiting))
        self._written_bytes += self._waiting_bytes
        self._waiting.clear()
        self._waiting_bytes = 0


class _Branches:
    """The branch pages above the leaves of one bucket, each written when it is full."""

    def __init__(self, writer: Writer) -> None:
        self.levels: list[list[tuple[bytes, int]]] = []
        """The children of the unwritten page of each level, the lowest first."""
        self._sizes: list[int] = []
        self._writer = writer

    def add(self, key: bytes, page: int, level: int = 0) -> None:
        """Add a page under its first key."""
        if level == len(self.levels):
            self.levels.append([])
            self._sizes.append(_HEADER.size)
        more = _ELEMENT_BYTES + len(key)
        children = self.levels[level]
        # bbolt wants two children in a page, so the last one begins the next page.
        if self._sizes[level] + more > PAGE_BYTES and len(children) > 2:
            last = children.pop()
            self.levels[level] = [last]
            self._sizes[level] = _HEADER.size + _ELEMENT_BYTES + len(last[0])
            self.add(children[0][0], self._writer.branch(children), level + 1)
        self.levels[level].append((key, page))
        self._sizes[level] += more

    def finish(self) -> int:
        """Write the pages that are left; return the number of the tree's root page."""
        level = 0
        while len(self.levels[level]) > 1 or level < len(self.levels) - 1:
            children = self.levels[level]
            self.add(children[0][0], self._writer.branch(children), level + 1)
            level += 1
        return self.levels[level][0][1]


class Reader:
    """Reads a file that does not change. Raises StoreError wherever it is damaged.

    No page and no byte of a page may be in use twice, so reading all buckets is linear in the file.
    """

    def __init__(self, file: File) -> None:
        self._file = file
        # As bbolt, it searches only if the first is damaged: a value may look like a meta.
        first = self._meta(0)
        places = self._places() if first is None else (0, first[1])
        metas = [meta for at in places if (meta := self._meta(at)) is not None]
        if not metas:
            raise StoreError(f"{file.path} is not a bbolt file, or both its metas are damaged")
        self.transaction, self._page_bytes, root, pages = max(metas)
        """The number of the last transaction."""
        self.size_bytes = pages * self._page_bytes
        """The size of the database; the file may be longer."""
        if file.size_bytes() < self.size_bytes:
            raise StoreError(
                f"{file.path} is cut short: {file.size_bytes()} bytes of {self.size_bytes}"
            )
        self._parents = array("q", [0]) * pages
        """For each page that was read, the reference that led to it: see `_leaves`."""
        self.buckets: dict[bytes, bytes] = {}
        """The value that stands for each bucket, by name, in order."""
        leaves = self._leaves(root, 1, 0, _IS_BUCKET)
        for names, values in self._ordered(leaves, b"the root bucket"):
            self.buckets.update(zip(names, values, strict=True))
        self._ranks = {name: rank for rank, name in enumerate(self.buckets, 1)}

    def leaves(self, bucket: bytes) -> Iterator[tuple[list[bytes], list[bytes]]]:
        """Yield the keys and values of a bucket, one leaf page at a time, in order.

        Nothing if there is no such bucket.
        """
        value = self.buckets.get(bucket)
        if value is None:
            return
        if len(value) < _BUCKET.size:
            raise self._damage("the root bucket")
        root, _ = _BUCKET.unpack_from(value)
        if root:
            yield from self._ordered(self._leaves(root, -self._ranks[bucket], 0, 0), bucket)
        else:
            yield from self._ordered([self._inline(value[_BUCKET.size :])], bucket)

    def items(self, bucket: bytes) -> Iterator[Pair]:
        """Yield the pairs of a bucket in order."""
        for keys, values in self.leaves(bucket):
            yield from zip(keys, values, strict=True)

    def _ordered(self, leaves: Iterable[_Leaf], bucket: bytes) -> Iterator[_Leaf]:
        """Yield the leaves that have keys; refuse keys that do not ascend."""
        before = b""
        for keys, values in leaves:
            if keys:
                if keys[0] <= before or not all(map(lt, keys, keys[1:])):
                    raise self._damage(f"the order of keys in {excerpt(bucket)}")
                before = keys[-1]
                yield keys, values

    def _places(self) -> Iterator[int]:
        """Yield where a meta may be: the second is at the page size, which only a meta tells."""
        yield 0
        size = _PAGE_BYTES_MIN
        while size <= _PAGE_BYTES_MAX:
            yield size
            size *= 2

    def _meta(self, at: int) -> tuple[int, int, int, int] | None:
        """Return transaction, page size, root page and number of pages of a valid meta."""
        data = self._file.read(at + _HEADER.size, _FACTS.size + _SUM.size)
        if len(data) < _FACTS.size + _SUM.size:
            return None
        magic, version, page_bytes, _, root, _, _, pages, transaction = _FACTS.unpack_from(data)
        (told,) = _SUM.unpack_from(data, _FACTS.size)
        if magic != MAGIC or version != _VERSION or told != _fnv(data[: _FACTS.size]):
            return None
        if not _PAGE_BYTES_MIN <= page_bytes <= _PAGE_BYTES_MAX or at not in (0, page_bytes):
            return None
        return transaction, page_bytes, root, pages

    def _leaves(self, number: int, parent: int, depth: int, flags: int) -> Iterator[_Leaf]:
        """Yield the leaves under a page whose elements all have these flags.

        `parent` tells the reference to the page from all others: the offset of a branch's element
        in the file, 1 for the meta, or the negative rank of a bucket.
        """
        page, kind, count = self._page(number, parent)
        if kind == _LEAF:
            yield self._pairs(page, count, flags, f"page {number}")
            return
        if kind != _BRANCH or not count or depth > _HEIGHT_MAX:
            raise self._damage(f"page {number}")
        end = _HEADER.size + _ELEMENT_BYTES * count
        at = number * self._page_bytes
        for _, _, child in iter_unpack("<IIQ", page[_HEADER.size : end]):
            at += _ELEMENT_BYTES
            yield from self._leaves(child, at, depth + 1, flags)

    def _page(self, number: int, parent: int) -> tuple[bytes, int, int]:
        """Return a page with what belongs to it, its kind and its number of elements."""
        at, size = number * self._page_bytes, self._page_bytes
        if at + size > self.size_bytes:
            raise self._damage(f"a reference to page {number}")
        page = self._file.read(at, size)
        own, kind, count, overflow = _HEADER.unpack_from(page)
        size *= 1 + overflow
        if own != number or at + size > self.size_bytes:
            raise self._damage(f"page {number}")
        for each in range(number, number + 1 + overflow):
            if self._parents[each] not in (0, parent):
                raise self._damage(f"page {each} is in use twice")
            self._parents[each] = parent
        if overflow:
            page = self._file.read(at, size)
        if _HEADER.size + _ELEMENT_BYTES * count > size:
            raise self._damage(f"page {number}")
        return page, kind, count

    def _inline(self, page: bytes) -> tuple[list[bytes], list[bytes]]:
        try:
            _, _, count, _ = _HEADER.unpack_from(page)
            return self._pairs(page, count, 0, "a page in the root bucket")
        except error:
            raise self._damage("a page in the root bucket") from None

    def _pairs(
        self, page: bytes, count: int, flags: int, name: str
    ) -> tuple[list[bytes], list[bytes]]:
        fields = unpack_from(f"<{4 * count}I", page, _HEADER.size)
        if _ELEMENT_BYTES * count + sum(fields[2::4]) + sum(fields[3::4]) > len(page):
            raise self._damage(name)
        keys: list[bytes] = []
        values: list[bytes] = []
        place, end = _HEADER.size, 0
        for at, key_size, value_size in zip(fields[1::4], fields[2::4], fields[3::4], strict=True):
            begin = place + at
            middle = begin + key_size
            end = max(end, middle + value_size)
            keys.append(page[begin:middle])
            values.append(page[middle : middle + value_size])
            place += _ELEMENT_BYTES
        if end > len(page) or fields[::4].count(flags) != count:
            raise self._damage(name)
        return keys, values

    def _damage(self, what: str) -> StoreError:
        return StoreError(f"{self._file.path} is damaged: {what}")


def _leaf_page(
    number: int, keys: list[bytes], values: list[bytes], overflow: int, flags: int
) -> bytes:
    count = len(keys)
    at = _ELEMENT_BYTES * count
    fields: list[int] = []
    parts: list[bytes] = []
    for key, value in zip(keys, values, strict=True):
        key_size, value_size = len(key), len(value)
        fields += (flags, at, key_size, value_size)
        parts += (key, value)
        at += key_size + value_size - _ELEMENT_BYTES
    header = _HEADER.pack(number, _LEAF, count, overflow)
    return b"".join((header, pack(f"<{4 * count}I", *fields), *parts))


def _fnv(data: bytes) -> int:
    """Return the 64-bit FNV-1a hash."""
    out = 0xCBF29CE484222325
    for byte in data:
        out = (out ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return out
