"""Taking and pruning backups: each listed one restores, and only those go that the manual names.

The shipped `server.backups.taking` saves a real store into a real directory, beside backups of
other clusters, of wrong clocks and of lost data. The destination fails, changes a copy or refuses
deletions; the process is killed; the store is damaged; the cluster is restored under new ids.
"""

import errno
import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from attrs import evolve

from core.mvcc.loading import Facts
from net.backup import etcd_buckets
from net.disk import File, RealDisk
from net.encryption.keys import keys_text
from net.store.batch import ChangeRow
from server.archive import worker
from server.backups import succession, taking
from server.backups.taking import Order, Outcome
from server.configuration.backups import Location, Retention
from server.configuration.restoring import LATEST
from server.destinations import destination
from server.destinations.catalogue import UNVERIFIED, BackupFile, backups_among
from server.destinations.destination import UNFINISHED, Directory
from server.destinations.errors import BackupError
from server.directory.origin import Origin, write_origin
from server.restore.sources import fetch_backup, named_backups
from sim.environment.swapping import swapped
from sim.fuzzers.directory.real_member import BEGIN_S, CLUSTER_ID, RealFuzzer, served, start, use
from sim.fuzzers.fuzzer import Action, Actions, Setting, same

_STRANGER: Final = 0xF00
_PLENTY: Final = 1 << 40
_SPARE_BYTES: Final = 100 << 20
"""What a backup must leave to the member, at least."""
_KEPT_FOR_THEIR_AGE: Final = 3
_PRUNED_MAX: Final = 2


class _Killed(BaseException):
    """The process of a backup ends."""


class _Faulty(Directory):
    """A directory that calls `around` at each change."""

    def __init__(self, path: Path) -> None:
        super().__init__(str(path))
        self.path = path
        self.around: Callable[[str, str], None] = lambda _what, _name: None

    def put(self, path: str, name: str) -> None:
        self.around("put", name)
        super().put(path, name)
        self.around("has put", name)

    def delete(self, name: str) -> None:
        self.around("delete", name)
        super().delete(name)


class RetentionFuzzer(RealFuzzer):
    """One member and its destination. Ten seconds or more pass between two backups."""

    STEPS = 9

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, encrypted=0.08)
        self._data, self._at = self.root / "member", _Faulty(self.root / "nfs/backups")
        self._opened = self.cleanup.enter_context(closing(start(self, self.directory(self._data))))
        count, age_s = Retention(count=self.pick(1, 2, 4)), Retention(age_s=self.pick(10, 30, 60))
        self._retention = self.pick(count, count, age_s, age_s, Retention())
        self.note(self._retention)
        self._cluster = CLUSTER_ID
        self._replaced_s: dict[int, int] = {}
        """When each earlier cluster of this line was replaced."""
        self._last: BackupFile | None = None
        """This cluster's last backup without a fault."""
        self._is_one_line = True
        self._theirs: set[str] = set()
        self._free_bytes = _PLENTY
        disks = SimpleNamespace(disk_usage=self._usage)
        self.swap(taking, "shutil", disks)
        self.swap(worker, "shutil", disks)
        self.swap(taking, "open_destination", self._open)
        self._durable: set[object] = set()
        """Each name, and each file with its size, that was synced."""
        self.swap(destination, "sync_directory", self._sync_directory)
        self.swap(destination, "os", SimpleNamespace(**vars(os) | {"fsync": self._sync}))

    def opening(self) -> Sequence[Action]:
        return self._back_up, self._add_old

    def actions(self) -> Actions:
        return {
            self._back_up: 4, self._fail: 3, self._restore: 2.5, self._add_old: 1.5,
            self._add_odd: 1.2, self._add_remains: 1.2, self._lack_room: 0.7,
            self._write_wrongly: 0.8, self._damage_store: 0.5, self._ask_for_latest: 1.5,
        }  # fmt: skip

    def finish(self) -> None:
        self.perform(self._back_up)

    # Backups.

    def _back_up(self) -> None:
        before = self._listed()
        outcome = self._attempt()
        assert outcome is not None, "no kill was due"
        same("failures without a fault", (outcome.failure, outcome.prune_failure), ("", ""))
        after = self._listed()
        (self._last,) = (each for each in after if each.name == outcome.name)
        same("number of pruned backups", outcome.pruned_count, len({*before} - {*after}))
        if outcome.pruned_count < _PRUNED_MAX:
            own = [e for e in after if self._is_one_line or e.cluster_id == self._cluster]
            same("expired backups", [e.name for e in own if not self._why_kept(e, own)], [])
        left = [e for e, size in self._at.files() if size and e.endswith((UNVERIFIED, UNFINISHED))]
        own_left = [e for e in left if f"-{self._cluster:x}-" in e and e not in self._theirs]
        same("remains of earlier attempts", own_left, [])

    def _fail(self) -> None:
        how = self.pick("fails", "kills", "kills", "changes", "refuses deletions")
        left = iter(range(self.chance.randrange(7)))
        is_killed_too = self.odds(0.4)

        def around(what: str, name: str) -> None:
            if how == "changes" and what == "has put" and name.endswith(".db"):
                file = self._at.path / name
                file.write_bytes(self.pick(self.damaged(data := file.read_bytes()), data + b"x"))
            elif how in ("fails", "kills") and next(left, None) is None:
                raise _Killed if how == "kills" else OSError(errno.EIO, "it fails")
            elif what == "delete" and how == "refuses deletions":
                raise OSError(errno.EPERM, "no deletions")
            elif what == "delete" and how == "changes" and is_killed_too and self.odds(0.5):
                raise _Killed

        self.note("the destination", how)
        with swapped(self._at, "around", around):
            outcome = self._attempt()
        if how == "refuses deletions":
            assert outcome is not None, "no kill was due"
            same("failure where nothing may be deleted", outcome.failure, "")

    def _lack_room(self) -> None:
        store = self._opened.driver.store
        self._free_bytes = self.pick(_SPARE_BYTES, 520 << 20, 200 << 20, _PLENTY)
        try:
            worker.require_room(str(self._at.path / "changes"), store.path)
            is_archived = True
        except BackupError:
            is_archived = False
        outcome, free_bytes, self._free_bytes = self._attempt(), self._free_bytes, _PLENTY
        assert outcome is not None, "no kill was due"
        assert outcome.failure or free_bytes > _SPARE_BYTES, "a backup takes the member's room"
        assert not (is_archived and outcome.failure), "the archive takes the room of a backup"
        assert is_archived or free_bytes < _PLENTY, "the archive stops on an empty disk"

    def _write_wrongly(self) -> None:
        """The file gets other content than the store has, under a right checksum."""
        write, what = etcd_buckets.write, self.pick("value", "lease", "users", "revision")

        def wrongly(file: File, facts: Facts, rows: Iterable[ChangeRow], **more: Any) -> int:
            *others, last = rows
            if what == "lease":
                facts = evolve(facts, leases=[*facts.leases, (99, 5, 1)])
            elif what == "revision":
                facts = evolve(facts, compact_revision=facts.revision + 1)
                more["scrubbed"] = facts.compact_revision
            elif what == "users" and self._opened.driver.node.state.auth.users:
                facts = evolve(facts, auth=())
            else:
                last = (*last[:-1], (last[-1] or b"")[:-1] + b"?!")
            return write(file, facts, [*others, last], **more)

        self.note("the writer changes a", what)
        with swapped(etcd_buckets, "write", wrongly):
            outcome = self._attempt()
        assert outcome is None or outcome.failure, f"a backup with another {what} is verified"

    def _damage_store(self) -> None:
        def damaged(store: Path) -> Path:
            self._opened.driver.store.checkpoint(truncate=True)
            data, copy = bytearray(store.read_bytes()), self.copy_of(store.parent) / store.name
            for at in range(5_000, len(data), 4_096):
                data[at] ^= 1
            copy.write_bytes(data)
            return copy

        outcome = self._attempt(damaged)
        assert outcome is None or outcome.is_store_damaged, "the member is not told of the damage"

    def _attempt(self, store_of: Callable[[Path], Path] = Path) -> Outcome | None:
        """Take a backup, and check what holds in spite of any fault. Return None after a kill."""
        self.now_s += self.pick(10, 10, 20, 50)
        driver, before, outcome = self._opened.driver, self._listed(), None
        due = use(self, self._opened), driver.node.state.revision
        driver.flush_now(driver.node.now_ms)
        order = Order(
            store=str(store_of(Path(driver.store.path))), scratch=str(self.new_path("scratch")),
            cluster_id=self._cluster, taken_s=self.now_s, location=Location(str(self._at.path)),
            retention=self._retention, keys=keys_text(self.keyring),
        )  # fmt: skip
        with suppress(_Killed):
            outcome = taking.take(order)
        after = self._listed()
        new, gone = sorted({*after} - {*before}), sorted({*before} - {*after})
        self.note("new:", [each.name for each in new], "gone:", [each.name for each in gone])
        for each in new:
            file = self._at.path / each.name
            parts = {file, file.parent, file.parent.parent, (file.stat().st_ino, each.size_bytes)}
            assert parts <= self._durable, "a listed backup would not survive a loss of power"
            state = self.state_in(file)
            same("what a listed backup has", (served(state), state.revision), due)
            same("what its name says", (each.taken_s, each.revision), (self.now_s, due[1]))
        if outcome is not None and not outcome.failure:
            told = outcome.name, outcome.revision, outcome.size_bytes, outcome.content_hash
            stored = [(e.name, e.revision, e.size_bytes, e.content_hash) for e in new]
            same("the backup that is reported", [told], stored)
        assert new or not gone, "backups are deleted without a new one"
        assert len(gone) <= _PRUNED_MAX, f"one backup pushes out {len(gone)}"
        for each in gone:
            why = self._why_kept(each, [*after, *gone])
            assert not why, f"{each.name} is deleted, although {why}"
        same(
            "others' files that are gone", self._theirs - {e for e, _ in self._files()}, set[str]()
        )
        return outcome

    def _why_kept(self, backup: BackupFile, stored: Sequence[BackupFile]) -> str:
        """Return the sentence of the manual by which a backup stays; "" if there is none."""
        revision, kept = self._opened.driver.node.state.revision, self._retention
        alike = [each for each in stored if each.cluster_id == backup.cluster_id]
        if backup.cluster_id != self._cluster:
            if max(alike).taken_s > self._replaced_s.get(backup.cluster_id, 0):
                return "it is of another cluster that may still run"
            if backup == max(alike):
                return "it is the newest of an earlier cluster"
        if backup.taken_s > self.now_s or backup.revision > revision:
            return "it is dated in the future, or has data that the cluster has lost"
        newer = sum(
            e > backup and e.taken_s <= self.now_s and e.revision <= revision
            for e in stored
            if e.cluster_id in (self._cluster, *self._replaced_s)
        )
        is_old = newer >= _KEPT_FOR_THEIR_AGE and 0 < kept.age_s < self.now_s - backup.taken_s
        return "" if is_old or 0 < kept.count <= newer else "the retention keeps it"

    def _ask_for_latest(self) -> None:
        if not (stored := self._listed()):
            return
        try:
            (found,) = named_backups(self._at, [LATEST])
        except BackupError:
            assert not (self._is_one_line and self._last), "one line of backups is ambiguous"
            return
        same("the latest backup", found, max(stored))
        assert all(e.revision <= found.revision for e in stored), "the latest backup lacks writes"
        assert all(e.cluster_id != _STRANGER for e in stored if e != found), "two clusters are one"
        if found == self._last:
            (scratch := self.new_path("scratch")).mkdir()
            path = fetch_backup(self._at, found, str(scratch), self.disk, lambda _: None)
            same(
                "revision of the fetched backup", self.state_in(Path(path)).revision, found.revision
            )

    # The cluster's past, and other files.

    def _restore(self) -> None:
        """The data stays, under a new id. Its origin is known by name, or by the file's hash."""
        if (last := self._last) is None or last not in self._listed():
            return
        data, old, self.now_s = str(self._data), self._cluster, self.now_s + self.pick(0, 10)
        how = self.pick("recovery", "file", "a stranger's file", "an earlier cluster's file")
        self.note("a new cluster begins from:", how)
        earlier = sorted({e.cluster_id for e in self._listed()} & self._replaced_s.keys())
        if how == "file":
            succession.record_origin(
                data, str(self._at.path / last.name), last.revision, self.now_s
            )
        elif how == "a stranger's file":
            write_origin(RealDisk(), data, Origin(restored_s=self.now_s, revision=1, replaced=old))
        else:
            source = earlier[-1] if earlier and how != "recovery" else old
            succession.record_predecessor(data, source, last.revision, self.now_s)
        self._replaced_s[old], self._cluster, self._last = self.now_s, old + 1, None

    def _add_old(self) -> None:
        for _ in range(self.pick(1, 2, 4)):
            self._add(BEGIN_S - 10 * self.chance.randrange(50), 1, CLUSTER_ID)

    def _add_odd(self) -> None:
        self._is_one_line = False
        future = self.now_s + self.pick(15, 10_005), 1, self._cluster
        lost, stranger = (BEGIN_S - 5, 10**6, self._cluster), (BEGIN_S - 5, 1, _STRANGER)
        goes_on = self.now_s + 5, 1, self.pick(_STRANGER, *self._replaced_s)
        for taken_s, revision, cluster in self.chance.sample((future, lost, stranger, goes_on), 2):
            self._add(taken_s, revision, cluster)
            self._add(taken_s - 600, revision, cluster)

    def _add_remains(self) -> None:
        """Add what other processes have left or still write, and an operator's files."""
        own, part = BackupFile(BEGIN_S - 3, 1, self._cluster, "0" * 16, 1), UNFINISHED
        kept = [evolve(own, taken_s=10**10), evolve(own, revision=10**6)]
        copies = [each.name for each in (*kept, evolve(own, cluster_id=_STRANGER))]
        theirs = [*copies, *(each + UNVERIFIED for each in copies), f"{own.name}.bak", f"a{part}"]
        for name in (*theirs, own.name + UNVERIFIED, own.name + part):
            self._at.write(name, b"x")
            os.utime(self._at.path / name, (0, 0))
        self._at.write(under_way := kept[0].name + part, b"x")
        self._theirs |= {*theirs, under_way}

    def _add(self, taken_s: int, revision: int, cluster: int) -> None:
        self.note("there is", name := BackupFile(taken_s, revision, cluster, "f" * 16, 1).name)
        self._at.write(name, b"x")

    def _listed(self) -> list[BackupFile]:
        return backups_among(self._files())

    def _files(self) -> list[tuple[str, int]]:
        return self._at.files() if self._at.path.exists() else []

    # In place of the operating system.

    def _open(self, _location: Location) -> Directory:
        return self._at

    def _sync_directory(self, path: str) -> None:
        self._durable |= {*Path(path).iterdir()}

    def _sync(self, descriptor: int) -> None:
        status = os.fstat(descriptor)
        self._durable.add((status.st_ino, status.st_size))

    def _usage(self, _path: str) -> SimpleNamespace:
        return SimpleNamespace(total=_PLENTY, free=self._free_bytes)
