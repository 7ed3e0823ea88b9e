"""Files of the archive: any bytes are read or refused, and no plan for them breaks a chain.

The codec gets segments with damage, also under a checksum that fits. The planner gets the names
that overlapping writers leave, with holes, and backups anywhere.
"""

import zlib
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from core.model.records import Version, put_version, tombstone
from core.mvcc.tail import LeaseEvent
from net.encryption.keys import Key, KeyMissing, Keyring
from server.archive import catalogue
from server.archive.catalogue import Base, ChangesFile, Listing, listing_of, stretches_of
from server.archive.segment import (
    CHECKSUM_AT,
    DamagedError,
    Facts,
    Segment,
    Settings,
    encode,
    split,
)
from server.archive.timeline import Cut, Header, Mark, Position, Timeline
from server.destinations.catalogue import BackupFile
from sim.fuzzers.fuzzer import Actions, Fuzzer, same

_TIMELINES: Final = Timeline(2**64 - 1, 0, 1), Timeline(2**64 - 1, 0, 2)
_BEGIN_MS: Final = 1_800_000_000_000
_NUMBERS: Final = (0, 1, 127, 128, 2**40, 2**62)


class SegmentsFuzzer(Fuzzer):
    """Each step stands alone."""

    STEPS = 12

    def actions(self) -> Actions:
        return {self._code: 2, self._plan: 1}

    def finish(self) -> None:
        """Nothing is left."""

    def _code(self) -> None:
        keyring = self.pick(None, Keyring(lambda: [Key(bytes(32))], self.chance.randbytes))
        after = self.pick(*_NUMBERS)
        changes = [self._change(after + 1 + at // 2) for at in range(self.pick(0, 1, 6))]
        marks = [Mark(*self.chance.choices(_NUMBERS, k=4)) for _ in range(3)]
        cuts = Cut(after, 2**64 - 1, marks[0]), Cut(after + (len(changes) + 1) // 2, 0, marks[2])
        rows = [("user", self.pick("", "ü\udc80"), self.chance.randbytes(3))] * self.pick(0, 2)
        facts = Facts(marks[1:], [LeaseEvent(1, 2, -(2**63), 5)], [Settings(1, 2, rows)])
        header = Header(_TIMELINES[0], *cuts, 7)
        content = encode(header, facts, changes, keyring)

        def read(data: bytes) -> list[object]:
            at = self.chance.randrange(len(data) + 1)
            found = (Segment(each, keyring, "") for each in split((data[:at], data[at:])))
            return [(e.header, e.facts(), e.versions(), e.may_have(b"k")) for e in found]

        due = [(header, facts, changes, bool(changes))]
        same("two segments", read(content + content), due * 2)
        for _ in range(5):
            with suppress(DamagedError):
                same("a damaged segment", read(self.damaged(content)), [])
            with suppress(DamagedError, KeyMissing):
                found = read(_with_checksum(self.damaged(content)))
                assert keyring is None or found in ([], due), "a change under encryption is read"

    def _change(self, revision: int) -> Version:
        key, value = b"k" * self.pick(1, 200), self.chance.randbytes(self.pick(0, 3, 130))
        if self.odds(0.3):
            return tombstone(key, mod=revision, number=0)
        return put_version(key, value, revision, 1, self.pick(1, 2**40), self.pick(0, -1, 9), 0)

    def _plan(self) -> None:
        places = [Position(5, 5)]
        for _ in range(self.pick(3, 12, 30)):
            revision, applied = places[-1]
            places.append(Position(revision + self.pick(0, 0, 3), applied + self.pick(0, 1, 4)))
        step_ms = self.pick(10_000, 200_000, 1_000_000)
        files, notes, backups = list[ChangesFile](), list[Base](), list[BackupFile]()
        for at, place in enumerate(places[:-1]):
            timeline, time_ms = self.vary("timeline", *_TIMELINES), _BEGIN_MS + at * step_ms
            for _ in range(self.vary("writers", 1, 1, 1, 2, 0)):
                end = min(at + self.pick(1, 1, 3), len(places) - 1)
                times, size = (time_ms, _BEGIN_MS + end * step_ms), self.pick(9, 1 << 20, 3 << 20)
                files.append(ChangesFile(timeline, place, places[end], *times, self._token(), size))
            if self.odds(0.2):
                backup = BackupFile(time_ms // 1000, place.revision, timeline[0], "0" * 16, 1)
                notes.append(Base(timeline, place, time_ms, 1, backup.name))
                backups += [backup] * self.pick(0, 1, 1)
        names = [(e.name, e.size_bytes) for e in files] + [(each.name, 0) for each in notes]
        others = [(name[:-3] + self.pick("", "\n", "ges "), 1) for name, _ in names]
        listing = listing_of([(each.name, 1) for each in backups], names + others)
        same("names", listing, Listing(sorted(backups), sorted(files), sorted(notes), []))
        reach = _reach(listing.files, listing.bases)
        needless = set(catalogue.needless(listing))
        same("deleted notes of backups", [e for e in listing.bases if e.name in needless], [])
        kept = [each for each in files if each.name not in needless]
        same("chains after pruning", _reach(kept, listing.bases), reach)
        for group in catalogue.merges(kept):
            assert len(stretches_of(group, ())) == 1, "files with a hole are merged"
            size = sum(each.size_bytes for each in group)
            assert size <= catalogue.MERGED_BYTES_MAX, "a merged file is too large"
            kept = [*set(kept) - set(group), catalogue.merged(group, self._token(), size)]
        same("chains after merging", _reach(kept, listing.bases), reach)

    def _token(self) -> str:
        return self.chance.randbytes(4).hex()


def _reach(files: Sequence[ChangesFile], bases: Sequence[Base]) -> dict[Base, Position]:
    """Return how far the files lead from each backup, by trying all until none leads further."""
    found: dict[Base, Position] = {}
    for base in bases:
        place = base.position
        own = [each for each in files if each.timeline == base.timeline]
        while ends := [e.end for e in own if place.reaches(e.start) and not place.reaches(e.end)]:
            place = place.joined(ends[0])
        found[base] = place
    return found


def _with_checksum(content: bytes) -> bytes:
    head, body = content[:CHECKSUM_AT], content[CHECKSUM_AT + 4 :]
    return head + zlib.crc32(head + body).to_bytes(4) + body
