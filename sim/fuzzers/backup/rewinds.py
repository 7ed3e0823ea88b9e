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
from server.archive.storage import TOKEN_BYTES
from server.destinations.errors import BackupError
from server.restore.sources import Reporter, fetch_point
from sim.fuzzers.backup.archive import ArchiveFuzzer
from sim.fuzzers.backup.archive_model import Moment, Restored, check_keys
from sim.fuzzers.backup.archive_storage import Site
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.storage.real_store import own_directory

T = TypeVar("T")
_RANGES: Final = ((b"a", b""), (b"b", b"c"), (b"b", b"d"), (b"c", b"\0"), (b"\0", b"\0"))
_QUESTIONS: Final = 6
_SPOILED: Final = 4
_Plain = tuple[bytes, int, int, int, int, bytes | None]


class RewindsFuzzer(ArchiveFuzzer):
    """A short life with many changes, and then many questions."""

    STEPS = 30

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._root, self._numbers = Path(own_directory(self)), count()

    def actions(self) -> Actions:
        return {
            self._rest: 7, self._change: 12, self._lease: 4, self._set: 2, self._compact: 2,
            self._work: 2, self._restart: 0.4, self._put_back: 0.15, self._fail: 1,
            self._install: 0.2,
        }  # fmt: skip

    async def conclude(self) -> None:
        await self.pass_time(20)
        for site in dict.fromkeys(self._sites.values()):
            for name in site.backups.contents:
                site.backups.contents[name] = self._file_of(site, name)
            stretches = [each for each in self._reader(site).stretches() if each.bases]
            for stretch in stretches:
                self._ask(site, stretch, is_whole=not (self._is_harmed or site.folder.damaged))
            if stretches:
                self._ask_for_the_end(self._reader(site))
                self._ask_for_times(site, stretches[-1])
                for _ in range(_SPOILED):
                    self._ask_spoiled(site, stretches[-1])
                self._merge_meanwhile(site, stretches[-1])

    def _ask(
        self, site: Site, stretch: Stretch, *, is_whole: bool, count: int = _QUESTIONS
    ) -> None:
        first = stretch.bases[0].position.revision

        def answered(question: Callable[[Archive, Stretch, int], None]) -> None:
            revision = self.pick(
                first, stretch.last, *[self.chance.randint(first, stretch.last)] * 2
            )
            self.note(question.__name__, "at revision", revision)
            try:
                chosen = self.pick("", stretch.timeline.id)
                archive = Archive(
                    site.storage, RealDisk(), cluster_id=self.pick(0, 1), timeline_id=chosen
                )
                if chosen:
                    same(
                        "the chosen timelines",
                        {e.timeline for e in archive.stretches()} - {stretch.timeline},
                        set[object](),
                    )
                question(archive, stretch, revision)
            except BackupError as fault:
                if is_whole:
                    raise AssertionError(f"a whole archive refuses: {fault}") from fault

        for _ in range(count):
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
        same(
            "ids of timelines",
            len({e.timeline.id for e in stretches}),
            len({e.timeline for e in stretches}),
        )
        last = max(each.last for each in stretches)
        try:
            assert archive.newest().revision == last or archive.damage, "it has a later revision"
        except NotArchivedError:
            assert len(stretches) > 1 or archive.damage, "an archive without a gap has no end"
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

    def _ask_for_times(self, site: Site, stretch: Stretch) -> None:
        """A time gives no later write, and all that the archive had seen by then."""
        archive = self._reader(site)
        is_harmed = self._is_harmed or site.folder.damaged
        if is_harmed or self._may_have_gaps or len(archive.stretches()) > 1:
            return
        headers = [each.header for file in stretch.files for each in site.storage.segments(file)]
        for mark in (headers[0].start.mark, *(each.end.mark for each in headers)):
            found = archive.revision_at(mark.time_ms).revision
            written = max(e.revision for e in self._history if 1000 * e.time_s <= mark.time_ms)
            assert mark.revision <= found <= written, f"revision {found} is not of its time"
        elsewhere = Archive(site.storage, RealDisk(), timeline_id="1").stretches()
        same("stretches of a timeline that there is not", elsewhere, [])

    def _merge_meanwhile(self, site: Site, stretch: Stretch) -> None:
        """The writer merges files that a reader has listed already."""
        if len(stretch.files) > 1 and not (self._is_harmed or site.folder.damaged):
            readers = [self._reader(site) for _ in range(2)]
            same("two listings", *(each.stretches() for each in readers))
            site.storage.merge(stretch.files, self.token_hex(TOKEN_BYTES))
            self._changes(readers[0], stretch, stretch.last)
            self._state(readers[1], stretch, stretch.last)
            left = {each.name for each in stretch.files} & site.folder.contents.keys()
            same("merged files that are left", left, set[str]())

    def _ask_spoiled(self, site: Site, stretch: Stretch) -> None:
        """Ask while one of the files that have changes, or one backup, is spoiled."""
        files = [e.name for e in site.storage.listing().files if e.start.revision < e.end.revision]
        place = site.folder if files and self.odds(0.7) else site.backups
        names, whole = files if place is site.folder else [*place.contents], dict(place.contents)
        name, how = self.pick(*names), self.pick("lost", "damaged", "damaged", "exchanged")
        self.note(name, "is", how)
        self._sees_all_leases = False
        if how == "lost":
            del place.contents[name]
        else:
            other = whole[self.pick(*names)]
            place.contents[name] = self.damaged(whole[name]) if how == "damaged" else other
        self._ask(site, stretch, is_whole=False, count=2)
        place.contents = whole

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
