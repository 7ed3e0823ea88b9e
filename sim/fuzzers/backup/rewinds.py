"""Reading the archive: a range, its changes and a restored file are those of the cluster.

The members of the fuzzer `archive` write it. Then their backups become real files, and the readers
of `trine restore`, `trine history` and `trine undo` answer, also after files are lost or damaged.
A refusal needs such a cause, and no answer may be wrong.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from itertools import chain, count
from pathlib import Path
from typing import Final, TypeVar

from core.model.records import Version
from net.backup import etcd_buckets, etcd_snapshot
from net.backup.opening import open_source
from net.disk import RealDisk
from server.archive.catalogue import Stretch
from server.archive.reader import Archive, Change, NotArchivedError
from server.destinations.errors import BackupError
from server.restore.sources import Reporter, fetch_point
from sim.fuzzers.backup.archive import ArchiveFuzzer
from sim.fuzzers.backup.archive_model import Moment, Restored, check_keys
from sim.fuzzers.backup.archive_storage import Site
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.storage.real_store import own_directory

T = TypeVar("T")
_RANGES: Final = ((b"a", b""), (b"b", b"c"), (b"b", b"d"), (b"c", b"\0"), (b"\0", b"\0"))
_QUESTIONS: Final = 8
_Plain = tuple[bytes, int, int, int, int, bytes | None]


class RewindsFuzzer(ArchiveFuzzer):
    """A short life with many changes, and then many questions."""

    STEPS = 30

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._root, self._numbers = Path(own_directory(self)), count()

    def actions(self) -> Actions:
        return {
            self._rest: 7, self._change: 12, self._lease: 4, self._set: 1, self._compact: 2,
            self._work: 2, self._restart: 0.4, self._put_back: 0.15,
        }  # fmt: skip

    async def conclude(self) -> None:
        await self.pass_time(8)
        for site in dict.fromkeys(self._sites.values()):
            for name in site.backups.contents:
                site.backups.contents[name] = self._file_of(site, name)
            stretches = [each for each in self._reader(site).stretches() if each.bases]
            for stretch in stretches:
                self._ask(site, stretch, is_whole=not self._is_harmed)
            if stretches:
                self._ask_for_the_end(self._reader(site))
                self._spoil(site)
                self._ask(site, stretches[-1], is_whole=False)

    def _ask(self, site: Site, stretch: Stretch, *, is_whole: bool) -> None:
        first = stretch.bases[0].position.revision

        def answered(question: Callable[[Archive, Stretch, int], None]) -> None:
            revision = self.pick(
                first, stretch.last, *[self.chance.randint(first, stretch.last)] * 2
            )
            self.note(question.__name__, "at revision", revision)
            try:
                question(self._reader(site), stretch, revision)
            except BackupError as fault:
                if is_whole:
                    raise AssertionError(f"a whole archive refuses: {fault}") from fault

        for _ in range(_QUESTIONS):
            answered(self._changes)
            answered(self._state)
        answered(self._restore)

    def _state(self, archive: Archive, stretch: Stretch, revision: int) -> None:
        key, end, wanted, is_asked = self._range()
        found = archive.state(key, end, revision, stretch.timeline, wanted=wanted)

        def due(history: Sequence[Moment]) -> list[_Plain]:
            last = {e.key: e for e in _changes_in(history, 0, revision) if is_asked(e.key)}
            return sorted(_plain(each) for each in last.values() if not each.is_tombstone)

        self._require(f"keys at revision {revision}", [_plain(each) for each in found], due)

    def _changes(self, archive: Archive, stretch: Stretch, last: int) -> None:
        key, end, wanted, is_asked = self._range()
        after = self.chance.randint(min(stretch.start.revision, last), last)
        found = list(archive.changes(key, end, after, last, stretch.timeline, wanted=wanted))

        def due(history: Sequence[Moment]) -> list[_Plain]:
            return [_plain(e) for e in _changes_in(history, after, last) if is_asked(e.key)]

        self._require(f"changes from {after} to {last}", [_plain(each) for each in found], due)
        for each in found:
            times_s = (e.time_s for one in self._histories for e in one if e.revision == each.mod)
            is_early = 0 < each.time_ms < 1000 * min(times_s)
            assert not is_early, f"revision {each.mod} is dated before it was written"
            assert not 0 < each.time_ms < each.after_ms, f"revision {each.mod} has no time"

    def _restore(self, archive: Archive, stretch: Stretch, revision: int) -> None:
        (scratch := self._root / str(next(self._numbers))).mkdir()
        point = archive.point_of(revision, stretch.timeline)
        path, _ = fetch_point(archive, point, str(scratch), Reporter(_unheard, _unheard))
        same(
            "files beside the result",
            [str(each) for each in scratch.iterdir() if str(each) != path],
            [],
        )
        with closing(open_source(path, RealDisk())) as source:
            rows: list[tuple[object, ...]] = [
                (*row[1:6], row[7], row[9]) for row in chain.from_iterable(source.rows())
            ]
            facts = source.facts()
        same("revision of the restored file", facts.revision, revision)
        leases = {lease: ttl_s for lease, ttl_s, _ in facts.leases}
        check_keys(Restored(point, facts.compact_revision, rows, leases, []), self._histories)
        if self._sees_all_leases:
            then = [each.leases for each in self._history if each.revision == revision]
            assert leases in then, f"leases that revision {revision} never had: {leases}"

    def _ask_for_the_end(self, archive: Archive) -> None:
        stretches = archive.stretches()
        last = max(each.last for each in stretches)
        try:
            same("the end of the archive", archive.newest().revision, last)
        except NotArchivedError:
            assert len(stretches) > 1, "an archive without a gap has no end"
        beyond: tuple[Callable[[], object], ...] = (
            lambda: archive.point_of(last + 1),
            lambda: archive.revision_at(1000 * self.now_s + 60_000),
            lambda: list(archive.changes(b"a", b"", last, last + 1)),
        )
        for question in beyond:
            try:
                answer = question()
            except NotArchivedError:
                continue
            raise AssertionError(f"the archive answers for the future: {answer}")

    def _spoil(self, site: Site) -> None:
        contents = self.pick(site.backups, site.folder, site.folder).contents
        names = [name for name, content in contents.items() if content]
        name, how = self.pick(*names), self.pick("lost", "damaged", "exchanged")
        self.note(name, "is", how)
        self._sees_all_leases = False
        if how == "lost":
            del contents[name]
        else:
            other = contents[self.pick(*names)]
            contents[name] = self.damaged(contents[name]) if how == "damaged" else other

    def _range(
        self,
    ) -> tuple[bytes, bytes, Callable[[bytes], bool] | None, Callable[[bytes], bool]]:
        """Return a range as etcd names one, a filter, and which keys both leave."""
        (key, end), spared = self.pick(*_RANGES), self.pick(b"", b"", b"c")

        def is_asked(name: bytes) -> bool:
            is_inside = key <= name and (end == b"\0" or name < end) if end else name == key
            return is_inside and name != spared

        return key, end, spared.__ne__ if spared else None, is_asked

    def _require(self, what: str, found: T, due: Callable[[Sequence[Moment]], T]) -> None:
        """Require the answer of one of the histories: disks may have been put back."""
        if found not in map(due, self._histories):
            same(what, found, due(self._history))

    def _file_of(self, site: Site, name: str) -> bytes:
        copy, path = site.copies[name], self._root / str(next(self._numbers))
        with closing(RealDisk().create(str(path))) as file:
            rows = chain.from_iterable(copy.rows())
            etcd_snapshot.append_hash(
                file, etcd_buckets.write(file, copy.facts(), rows, scrubbed=0)
            )
        return path.read_bytes()


def _changes_in(history: Sequence[Moment], after: int, last: int) -> list[Version]:
    return [each for moment in history for each in moment.changes if after < each.mod <= last]


def _plain(change: Version | Change) -> _Plain:
    value = change.value if change.version else None
    return change.key, change.mod, change.create, change.version, change.lease, value


def _unheard(_sentence: str) -> None:
    """Show no progress."""
