"""What the holder of the claim does: it finds the archive's end, stores segments, and tidies up.

Rule: a segment is stored, however often that is tried, before the next one is cut. Meanwhile the
changes wait in the member's history; if a compaction overtakes them, the archive has a gap.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from secrets import token_hex
from typing import Final, Protocol, TypeVar

import trio

from net.encryption.keys import Keyring
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from server.archive import catalogue
from server.archive.catalogue import ChangesFile, Survey, survey_of
from server.archive.recording import SLICE_CHANGES, Content, Cutter, OvertakenError, Proof, Recorder
from server.archive.segment import encode
from server.archive.status import Status
from server.archive.storage import TOKEN_BYTES, DamagedFileError, Storage
from server.archive.timeline import Cut, Timeline
from server.archive.worker import Worker
from server.configuration.backups import Retention
from server.destinations.errors import BackupError, reason_of

GATHER_S_MIN, GATHER_S_MAX = 0.02, 1.0
"""Changes are gathered before they become deltas, which cost ten times as much to read."""
RETRY_S_MIN, RETRY_S_MAX = 1.0, 10.0
GIVE_UP_S: Final = 120.0
"""After failures for this long the claim goes to another member, whose destination may work."""
TIDY_S: Final = 300.0
T = TypeVar("T")


class Host(Protocol):
    """What a writer needs of its member."""

    def origin(self) -> tuple[int, int]:
        """Return its cluster id and lineage."""
        ...

    def recorder(self) -> Recorder:
        """Return the recorder of the state in use: the leader's snapshot replaces the state."""
        ...

    def status(self) -> Status | None:
        """Return what the last writer told."""
        ...

    def keyring(self) -> Keyring | None:
        """Return its keys."""
        ...

    def now_ms(self) -> int:
        """Return the time since 1970."""
        ...

    async def catch_up(self) -> None:
        """Wait until it has applied all that is committed."""
        ...

    async def publish(self, timeline: Timeline, end: Cut, restorable_from_ms: int) -> None:
        """Tell all members where the archive ends."""
        ...


class _GiveUpError(Exception):
    """This member cannot go on writing."""


class Writer:
    """One member's turn as the writer."""

    def __init__(
        self,
        interval_ms: int,
        host: Host,
        worker: Worker,
        metrics: Metrics,
        log: Logger,
        retention: Retention | None = None,
    ) -> None:
        self._retention = retention
        self._origin = host.origin()
        self._interval_s = interval_ms / 1000
        self._host = host
        self._worker = worker
        self._metrics = metrics
        self._log = log
        self._recorder = host.recorder()
        self._stored: tuple[Timeline, Cut] | None = None
        """The end of the last segment that this writer stored."""
        self._restorable_from_ms = 0
        self._backup_count = 0
        self.lacks_backup = False
        self._damaged = frozenset[ChangesFile]()
        self._is_full, self._is_untidy = trio.Event(), trio.Event()

    @property
    def stored_timeline(self) -> Timeline | None:
        """The timeline of the last segment that it stored."""
        return None if self._stored is None else self._stored[0]

    def backed_up(self, timeline: Timeline | None) -> None:
        """Note a new backup in this member's destination."""
        if timeline == self.stored_timeline:
            self.lacks_backup = False
        self._backup_count += 1
        self._is_untidy.set()

    async def run(self) -> None:
        """Write; return if the destination keeps failing, or a snapshot replaces the state."""
        try:
            cutter = await self._resume()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._keep_tidy)
                while True:
                    await self._write(cutter)
                    cutter = self._begin(is_gap=True)
        except* _GiveUpError:
            pass

    # Where to begin.

    async def _resume(self) -> Cutter:
        ends = await self._insist(partial(self._worker.run, self._stored_ends))
        await self._host.catch_up()
        if (known := self._host.status()) is not None:
            stored = [end for timeline, end in ends if timeline == known.timeline]
            # With a directory for each member, the last writer's end is in another one. But an end
            # that the destination has passed may be that of disks which were put back.
            if all(known.end.position.reaches(each.position) for each in stored):
                stored.append(known.end)
            ends = [*((known.timeline, each) for each in stored), *ends]
        for timeline, end in dict.fromkeys(ends):
            if await self._continues(end):
                self._log.info("this member continues the archive of changes",
                               timeline=timeline.id, revision=end.revision)  # fmt: skip
                return Cutter(self._recorder, timeline, end)
        return self._begin(is_gap=bool(ends))

    def _stored_ends(self, storage: Storage) -> list[tuple[Timeline, Cut]]:
        """Return the readable end of each timeline of this lineage, the newest first."""
        files = [each for each in storage.listing().files if each.timeline[:2] == self._origin]
        ends: dict[Timeline, Cut] = {}
        for file in sorted(files, key=lambda each: (each.end, each.to_ms), reverse=True):
            if file.timeline not in ends:
                try:
                    cuts = [each.header.end for each in storage.segments(file)]
                except DamagedFileError:
                    self._damaged = self._damaged | {file}
                else:
                    ends[file.timeline] = max(cuts, key=lambda each: (each.revision, each.mark))
        return sorted(ends.items(), key=lambda each: each[1].mark.time_ms, reverse=True)

    async def _continues(self, end: Cut) -> bool:
        proof = Proof(self._recorder, end)
        while (answer := proof.step()) is None:
            await trio.lowlevel.checkpoint()
        if answer:
            self._recorder.tail.archived(end.revision, 0)
        return answer

    def _begin(self, *, is_gap: bool) -> Cutter:
        recorder = self._own_recorder()
        state, mark = recorder.state, recorder.mark(self._host.now_ms())
        recorder.archived(state.revision, state.applied_index)
        timeline = Timeline(*self._origin, int(token_hex(TOKEN_BYTES), 16))
        self._stored, self._restorable_from_ms, self.lacks_backup = None, 0, False
        if is_gap:
            self._metrics.archive_gaps_total += 1
            self._log.error("the archive of changes has a gap: this member lacks the changes after "
                            "its end; it goes on with a new timeline and a new backup",
                            timeline=timeline.id, revision=state.revision)  # fmt: skip
        else:
            self._log.info("this member begins an archive of changes", timeline=timeline.id,
                           revision=state.revision)  # fmt: skip
        return Cutter(recorder, timeline, Cut(state.revision, state.chain_hash, mark))

    # Segments.

    async def _write(self, cutter: Cutter) -> None:
        """Store segments; return at a gap."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._keep_gathering, cutter)
                while True:
                    due_s = trio.current_time() + self._interval_s
                    await self._gather(cutter)
                    self._is_full = trio.Event()
                    self._own_recorder().mark(now_ms := self._host.now_ms())
                    is_behind = cutter.is_full
                    await self._store(cutter.cut(now_ms))
                    with trio.move_on_at(trio.current_time() if is_behind else due_s):
                        await self._is_full.wait()
        except* OvertakenError:
            pass

    async def _keep_gathering(self, cutter: Cutter) -> None:
        pause_s = GATHER_S_MAX
        while True:
            await trio.sleep(pause_s)
            count = await self._gather(cutter)
            if cutter.is_full:
                self._is_full.set()
            pause_s *= min(SLICE_CHANGES / max(count, 1), 2)
            pause_s = min(max(pause_s, GATHER_S_MIN), GATHER_S_MAX)

    async def _gather(self, cutter: Cutter) -> int:
        """Gather until the segment may be cut, with no pause after that; return the count."""
        total = 0
        while count := cutter.gather():
            total += count
            if count == SLICE_CHANGES:
                await trio.lowlevel.checkpoint()
        return total

    async def _store(self, content: Content) -> None:
        header, keyring = content.header, self._host.keyring()
        end = header.end

        def store(token: str, storage: Storage) -> None:
            encoded = encode(*content, keyring)
            storage.store(catalogue.file_of(header, token, len(encoded)), encoded)

        await self._insist(lambda: self._worker.add(partial(store, token_hex(TOKEN_BYTES))))
        self._recorder.archived(*end.position)
        is_first, self._stored = self._stored is None, (header.timeline, end)
        if is_first:
            await self._insist(self._survey)
            self._is_untidy.set()
        await self._host.publish(header.timeline, end, self._restorable_from_ms)

    async def _insist(self, work: Callable[[], Awaitable[T]]) -> T:
        """Repeat work until it succeeds. Raises _GiveUpError."""
        pause_s, give_up_s = RETRY_S_MIN, trio.current_time() + GIVE_UP_S
        while True:
            try:
                return await work()
            except (BackupError, OSError) as fault:
                self._metrics.archive_failures_total += 1
                if pause_s == RETRY_S_MIN:
                    self._log.error("cannot write the archive of changes; trying again",
                                    reason=reason_of(fault))  # fmt: skip
            if trio.current_time() >= give_up_s:
                raise _GiveUpError
            await trio.sleep(pause_s)
            pause_s = min(2 * pause_s, RETRY_S_MAX)

    def _own_recorder(self) -> Recorder:
        if self._host.recorder() is not self._recorder:
            raise _GiveUpError
        return self._recorder

    # Merging and pruning.

    async def _keep_tidy(self) -> None:
        while True:
            with trio.move_on_after(TIDY_S):
                await self._is_untidy.wait()
            self._is_untidy = trio.Event()
            try:
                await self._tidy()
            except DamagedFileError as fault:
                self._damaged = self._damaged | {fault.file}
                self._log.error("a file of the archive is damaged", reason=str(fault))
                self._is_untidy.set()
            except (BackupError, OSError) as fault:
                self._log.warn("cannot merge or delete old files of the archive; trying again "
                               "later", reason=reason_of(fault))  # fmt: skip

    async def _tidy(self) -> None:
        survey = await self._survey()
        for name in survey.needless:
            await self._worker.run(partial(Storage.delete, name=name))
        for group in survey.merges:
            token = token_hex(TOKEN_BYTES)
            await self._worker.add(partial(Storage.merge, group=group, token=token))

    async def _survey(self) -> Survey:
        """List the destination, and note whether it leads from a backup to the last segment."""
        stored, damaged, backup_count = self._stored, self._damaged, self._backup_count
        end = stored and (stored[0], stored[1].position)
        survey = await self._worker.run(
            lambda storage: survey_of(storage.listing(), damaged, end, self._retention)
        )
        if not stored or (stored[0], backup_count) != (self.stored_timeline, self._backup_count):
            return survey
        if survey.bases is None:  # That segment itself is gone: the next one shows what is left.
            self._stored = None
            return survey
        if self._restorable_from_ms and not survey.bases:
            self._metrics.archive_gaps_total += 1
            self._log.error("no backup in this member's destination leads to the end of the "
                            "archive of changes; taking a new one")  # fmt: skip
        self._restorable_from_ms = min((each.saved_ms for each in survey.bases), default=0)
        self.lacks_backup = not survey.bases
        return survey
