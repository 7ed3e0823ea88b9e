"""A start: a data directory keeps its incarnation, and files that do not belong to it are refused.

Each fault is made in a copy of the files, and has the sentence with which the start must end.
"""

from collections.abc import Generator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import count
from typing import Final

from core.model.members import Member
from net.journal import Journal
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store import connection
from net.store.batch import Identity
from server.directory.encryption import ENCRYPTED_TEXT
from server.directory.opening import TRIAL, Directory, Opened, open_member
from server.directory.refusals import RefusedToStartError
from sim.consensus.engines import founders
from sim.environment.disk import SimDisk
from sim.environment.vfs import SimVfs, deterministic_sqlite
from sim.fuzzers.core_fuzzer import CONFIG
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same
from sim.tier_2.platform import collecting_nothing

_DATA: Final = "/member"
_JOURNAL: Final = "/member/journal"
_STORE: Final = "/member/state-1.db"
_FORMAT: Final = "/member/format"
_Files = Mapping[str, bytes]


class StartsFuzzer(Fuzzer):
    """The files of a stopped member of a cluster of one."""

    STEPS = 2

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        deterministic_sqlite(self.chance)
        self._names = count()
        self._founders: Sequence[Member] = founders(1)
        self._identity = Identity(5, self._founders[0].id)
        self._owner = b""
        self._files = self._life({})

    def opening(self) -> Sequence[Action]:
        return self._restart, self._change_format, self._mix, self._change_store

    def actions(self) -> Actions:
        return {self._restart: 1, self._change_format: 1, self._change_store: 1, self._mix: 1}

    def finish(self) -> None:
        with self._directory(self._files) as (_, where):
            journal, _ = Journal.open(where.disk, _JOURNAL, segment_bytes=4_096)
            journal.own(bytes(self.pick(3, 12)))
            journal.close()
            self._refuse(where, "bytes that name the owner of the journal")

    @contextmanager
    def _directory(self, files: _Files) -> Generator[tuple[SimDisk, Directory]]:
        disk = SimDisk(self.chance, directories="strict").holding(files)
        vfs = SimVfs(f"starts-{next(self._names)}", disk, self.chance)
        self.cleanup.callback(vfs.unregister)
        yield disk, Directory(disk, _DATA, _JOURNAL, vfs.vfs_name, 4_096, 4_096)
        same("open files", list(disk.open_files.values()), [])

    def _start(self, where: Directory, successor: int = 0) -> Opened:
        with collecting_nothing():
            return open_member(
                where, CONFIG, Metrics(), SILENT, identity=self._identity, founders=self._founders,
                bits=self.chance.getrandbits, successor=successor,
            )  # fmt: skip

    def _life(self, files: _Files, successor: int = 77) -> _Files:
        """Start and stop on these files; return what a power loss then leaves of them."""
        with self._directory(files) as (disk, where):
            with closing(self._start(where, successor)) as opened:
                self._owner = opened.driver.journal.owner
                same("incarnation", opened.driver.node.config.incarnation, successor)
                assert not opened.driver.node.config.is_upgraded, "it counts as of release 0.1.0"
                same("members", list(opened.driver.node.state.members), [self._identity.member_id])
                with suppress(OSError):
                    disk.lock(f"{_DATA}/LOCK")
                    raise AssertionError("a running member does not hold its lock")
            disk.lock(f"{_DATA}/LOCK").release()
        after = disk.restart("none")
        return {path: after.image(path) for path in after.paths()}

    def _refuse(self, where: Directory, words: str) -> None:
        said = ""
        try:
            self._start(where).close()
        except RefusedToStartError as error:
            said = str(error)
        assert words in said, f"a start does not end with '{words}': {said!r}"
        where.disk.lock(f"{_DATA}/LOCK").release()

    def _restart(self) -> None:
        before, remains = self._owner, (f"{_DATA}/{TRIAL}", f"{_DATA}/snapshot-1.tmp")
        kept, text = f"{_DATA}/snapshot-1.db", self._files[_FORMAT]
        added = dict.fromkeys((*remains, kept), b"x") | {_FORMAT: self.pick(text, b"")}
        self._files = self._life({**self._files, **added})
        same("incarnation and starts", (self._owner[:-8], len(self._owner) % 8), (before, 0))
        same("files that stay", [each for each in added if each in self._files], [kept, _FORMAT])
        same("format", self._files[_FORMAT], text)

    def _change_format(self) -> None:
        text, words = self.pick(
            (b"trine 99\n", "says 'trine 99'"), (ENCRYPTED_TEXT.encode(), "is encrypted: give")
        )
        with self._directory({**self._files, _FORMAT: text}) as (disk, where):
            self._refuse(where, words)
            same("format after a refusal", disk.image(_FORMAT), text)

    def _mix(self) -> None:
        owner = self._owner
        other = self._life({}, successor=78)
        self._owner = owner
        store = {path: data for path, data in other.items() if path.startswith(_STORE)}
        rest = {path: data for path, data in self._files.items() if not path.startswith(_STORE)}
        with self._directory(store | rest) as (_, where):
            self._refuse(where, "different data directories: the journal is that of another one")

    def _change_store(self) -> None:
        change, words = self.pick(
            ("'note:state_hash', '0123456789abcdef'", "rows do not match the stored state hash"),
            ("'applied_index', 999", "INV-LOG-COVERS-STATE: the store is at index 999"),
        )
        with self._directory(self._files) as (_, where):
            with closing(connection.writer(_STORE, vfs=where.vfs)) as database:
                database.run(f"REPLACE INTO meta VALUES({change})")
            self._refuse(where, words)
