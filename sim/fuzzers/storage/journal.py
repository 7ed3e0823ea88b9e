"""The journal: it keeps what was synced, through power losses, I/O errors, full disks and new keys.

A start leaves nothing that a power loss could take back. After an I/O error the journal refuses all
calls. Damage, also to the newest batch, is refused, unless it changes nothing. No file stays
open, and no segment is kept without need.
"""

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from itertools import accumulate
from typing import Final

from core.model.ids import Index
from net.encryption.keys import Key, KeyMissing, Keyring
from net.journal import (
    Journal,
    JournalDamaged,
    JournalFailed,
    Recovered,
    Reserve,
    inspect,
    layout,
    scan,
    verifying,
)
from net.journal.errors import JournalUnreadable
from sim.environment.disk import SimDisk
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.storage.disk_fuzzer import DiskFuzzer
from sim.fuzzers.storage.journal_model import Witness, Work, content

_DIRECTORY: Final = "/member/journal"
_RESERVE: Final = "/member/reserve"
_RESERVE_BYTES: Final = 3_000


class JournalFuzzer(DiskFuzzer):
    """A journal beside the contents that a crash may leave of it."""

    STEPS = 150

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(scan, "_SLICE_BYTES", self.pick(512, 1 << 18)))
        self._segment_bytes = self.pick(4_096, 4_096, 16_384)
        self._keys: tuple[Key, ...] = ()
        self._keyring: Keyring | None = None
        self._witness = Witness()
        self._spares = 0
        self._journal: Journal
        self._work: Work
        self._is_at_fault = True

    def opening(self) -> Sequence[Action]:
        """A short batch has few runs, so each takes the rare steps once, before any fault."""
        rare = self._verify, self._reserve, self._write, self._renew
        keyed = self._change_key, self._write, self._rotate
        return self._write, self._write, *rare, *(keyed if self.odds(0.5) else ()), self._close

    def actions(self) -> Actions:
        return {
            self._write: 30, self.plan_fault: 4, self.crash: 2, self.fill_disk: 3, self._close: 1,
            self._tidy: 2, self._change_key: self.pick(0, 1), self._reserve: 0.2,
            self._verify: 0.7, self._rotate: 0.7, self._renew: 0.5,
        }  # fmt: skip

    def finish(self) -> None:
        self.heal()
        self._tidy()
        self._close()

    def _open(self, disk: SimDisk, *keys: Key) -> tuple[Journal, Recovered]:
        keyring = self.keyring_of(*keys)
        return Journal.open(disk, _DIRECTORY, segment_bytes=self._segment_bytes, keyring=keyring)

    def start(self) -> None:
        self._is_at_fault = True
        self._keyring = self.keyring_of(*self._keys)
        self._journal, recovered = Journal.open(
            self.disk, _DIRECTORY, segment_bytes=self._segment_bytes, keyring=self._keyring
        )
        self._witness.check(self._journal, recovered)
        self._work = Work(self._journal, self._witness, self.chance)
        found = scan.survey(self.copy_of_disk(), _DIRECTORY)
        self._spares = len(found.spare)
        for report in found.reports:
            path = scan.segment_path(_DIRECTORY, report.number)
            is_durable = (
                self.disk.platter(path, 0, report.end) == self.disk.image(path)[: report.end]
            )
            assert is_durable, f"a start leaves {path} in the page cache"
        if not self.disk.met["full"]:
            same("torn bytes after a start", found.torn_bytes, 0)
            same("it prepares a segment", self._journal.wants_preparation, not found.spare)

    def failed(self) -> None:
        if self.is_running and self._is_at_fault:
            journal = self._journal
            calls: tuple[Callable[[], object], ...] = (
                journal.sync, journal.seal, journal.prepare_next, lambda: journal.append(()),
                lambda: content(journal), lambda: journal.drop_to(Index(0)),
                lambda: journal.truncate_from(Index(1 << 40)),
            )  # fmt: skip
            for number, call in enumerate(calls):
                with suppress(JournalFailed):
                    call()
                    raise AssertionError(f"after an I/O error it accepts call {number}")
        if hasattr(self, "_journal"):
            self._journal.abandon()
        same("open files", list(self.disk.open_files.values()), [])

    def _write(self) -> None:
        self._work.run(3)
        self.note("->", self._witness.newest)
        names = [path for path in self.disk.volatile_names() if path.endswith(scan.SUFFIX)]
        same("segments that a power loss could remove or bring back", names, [])
        if self.odds(0.1) and self._journal.last_index == self._witness.newest.last_index:
            self._read()

    def _read(self) -> None:
        self._is_at_fault = False
        journal, packs = self._journal, self._witness.newest.packs
        due = [(p.index, p.term, p.payload) for p in packs if p.index >= journal.first_index]
        same("entries", content(journal), due)
        same("terms", [journal.term_at(at) for at, _, _ in due], [term for _, term, _ in due])
        if due:
            size_bytes = sum(len(each[2]) for each in due[:2]) - self.pick(0, 1)
            some = list(journal.read_some(due[0][0], due[-1][0], size_bytes))
            same("some entries", some, due[: max(1, len(some))])
            same("one entry", list(journal.read_some(due[0][0], due[0][0], 1 << 20)), due[:1])
            sizes = list(accumulate(len(each[2]) for each in due[: len(some) + 1]))
            assert len(some) == 1 or sizes[len(some) - 1] <= size_bytes, "it reads too much"
            assert len(some) == len(due) or sizes[-1] >= size_bytes, "it reads too little"
        self._is_at_fault = True

    def _renew(self) -> None:
        """Replace all segments, as after damage: the entries above an index stay."""
        self._work.flush()
        self._read()
        journal, witness = self._journal, self._witness
        first, index = journal.first_index, max(0, journal.last_index - self.pick(0, 2))
        witness.dropped_to = max(witness.dropped_to, index)
        self._is_at_fault = False
        journal.renew(Index(index))
        same("segments", list(journal.segment_paths), [journal.end.segment])
        same("first entry", journal.first_index, max(first, index + 1))
        self._read()

    def _tidy(self) -> None:
        """Drop all entries: what stays is the newest segment, and one that is prepared."""
        journal, witness = self._journal, self._witness
        self._work.flush()
        witness.dropped_to = max(witness.dropped_to, journal.last_index)
        journal.drop_to(Index(1 << 40))
        assert not all(journal.prepare_next() for _ in range(200)), "it prepares without end"
        found = scan.survey(self.copy_of_disk(), _DIRECTORY)
        same("segments", (*found.accepted, *found.leftover), (journal.end.segment,))
        assert len(found.spare) <= max(3, self._spares), f"it has prepared {found.spare}"

    def _change_key(self) -> None:
        """Add a key. After the next start the others are not needed, and no text is readable."""
        if self._keys and self.odds(0.5):
            self._decrypt()
        self._keys = (self.new_key(), *self._keys)
        self.crash()
        if self.odds(0.6):
            self.disk.faults.power_loss_at = self.chance.randint(10, 70)
        self.start()
        self.is_running = True
        if not self.disk.met["full"]:
            ids = {each.key_id for each in self._journal.keys.values()}
            same("keys of the segments", ids, {self._keys[0].id})
            same("missing key", self._refusal(self.copy_of_disk(), self._keys[0]), None)
            plain = [path for path in self.disk.paths() if b"a" * 40 in self.disk.image(path)]
            same("files with plain text", plain, [])

    def _decrypt(self) -> None:
        self._work.flush()
        self._is_at_fault = False
        self._journal.decrypt()
        self._keys = ()
        same("synced after a decryption", self._journal.synced, self._journal.end)
        same("a key is needed", self._refusal(self.copy_of_disk()), None)

    def _close(self) -> None:
        journal = self._journal
        self.is_running = False
        self._work.close()
        same("open files", list(self.disk.open_files.values()), [])
        found = scan.survey(self.copy_of_disk(), _DIRECTORY)
        same("synced at the end", journal.synced, found.end)
        *segments, last = inspect(self.copy_of_disk(), _DIRECTORY, self.keyring_of(*self._keys))
        first, newest = found.log.first_index, self._witness.newest.last_index
        held = f"packs {first} to {newest}" if first <= newest else f"no packs after {newest}"
        same("trine check", last.text, f"the journal ends here; it holds {held}")
        same("findings", [each.is_damage for each in segments], [False] * len(found.reports))
        for report in found.reports[-3:]:
            if report.used:
                self._damage(scan.segment_path(_DIRECTORY, report.number), report.end)
        self._spoil_newest(found.end.segment)
        self.crash()

    def _damage(self, path: str, end: int) -> None:
        disk, at = self.copy_of_disk(), self.chance.randrange(end)
        self.note("damage", path, at)
        disk.flip_bit(path, at, self.chance.randrange(8))
        with suppress(KeyMissing):
            findings = inspect(disk, _DIRECTORY, self.keyring_of(*self._keys))
            is_reported = any(each.is_damage for each in findings)
            same("trine check reports it", is_reported, bool(self._refusal(disk, *self._keys)))

    def _spoil_newest(self, number: int) -> None:
        """A segment of a later release is refused, and so is one that is cut short."""
        disk, path = self.copy_of_disk(), scan.segment_path(_DIRECTORY, number)
        header = layout.decode_header(disk.image(path))
        assert header is not None, "the newest segment has no header"
        words, other = self.pick(
            ("journal format", header._replace(version=header.version + 1)),
            ("encrypted with cipher 9", header._replace(cipher=9)),
            ("the file ends here", header),
        )
        with closing(disk.open(path)) as file:
            file.write(0, layout.encode_header(other))
            if other is header:
                file.truncate(header.made_blocks * layout.BLOCK_BYTES - 1)
        findings = inspect(disk, _DIRECTORY, self.keyring_of(*self._keys))
        said = [each.text for each in findings if each.is_damage]
        assert any(words in each for each in said), f"trine check does not say '{words}': {said}"
        with suppress(JournalDamaged if other is header else JournalUnreadable):
            self._open(disk, *self._keys)
            raise AssertionError(f"it opens a journal with the finding '{words}'")

    def _verify(self) -> None:
        """What reads a running journal finds its end, and any flipped bit in a head or header."""
        self._work.flush()
        disk, end = self.copy_of_disk(), self._journal.synced
        path = scan.segment_path(_DIRECTORY, end.segment)

        def verified() -> int:
            cursor, _ = verifying.check_header(disk, path, end)
            with swapped(verifying, "WINDOW_BYTES", self.pick(1, 64 << 10)):
                while cursor.offset < end.offset:
                    cursor = verifying.check_batches(disk, path, end, cursor)
            return cursor.offset

        same("verified bytes", verified(), end.offset)
        self._damage(path, end.offset)
        first_frame = layout.HEADER_BYTES + layout.HEAD_BYTES
        disk.flip_bit(path, self.pick(9, layout.HEADER_BYTES + 9, first_frame + 9), 0)
        with suppress(JournalDamaged):
            verified()
            raise AssertionError("a damaged segment is verified")

    def _rotate(self) -> None:
        """Change the key while it runs, perhaps with a truncation that is in memory only."""
        if self._keyring is None or self.disk.faults.capacity_bytes is not None:
            return
        self._work.flush()
        self._keys = (self.new_key(), *self._keys)
        self._keyring.replace(self._keys)
        self._work.rotate()
        same("keys", {each.key_id for each in self._journal.keys.values()}, {self._keys[0].id})
        same("missing key", self._refusal(self.copy_of_disk(), self._keys[0]), None)

    def _refusal(self, disk: SimDisk, *keys: Key) -> Exception | None:
        """Return why a copy cannot be opened. If it can, it must have the same entries."""
        try:
            # Without its oldest segments it begins later: the start compares that with the store.
            Witness([self._witness.newest], 1 << 40).check(*self._open(disk, *keys))
        except (JournalDamaged, KeyMissing) as error:
            return error
        return None

    def _reserve(self) -> None:
        """The reserve is filled only if as much stays free, durably, and once."""
        self._is_at_fault, disk = False, self.disk
        reserve = Reserve(disk, _RESERVE, size_bytes=_RESERVE_BYTES)
        same("released bytes", reserve.held_bytes, reserve.release())
        has_room = disk.free_bytes(_DIRECTORY) >= 2 * _RESERVE_BYTES
        same("reserve", (reserve.fill(), reserve.held_bytes), (has_room, has_room * _RESERVE_BYTES))
        assert not has_room or _RESERVE not in disk.volatile_paths(), "the reserve is not durable"
        writes = disk.counts["write"]
        same("filled again", (reserve.fill(), disk.counts["write"]), (has_room, writes))
        self._is_at_fault = True
