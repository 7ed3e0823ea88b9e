"""Snapshots and `trine snapshot restore`: the saved data comes back, above every seen revision.

A member is restored again and again at one place, from old and new files in both formats. A damaged
file and an occupied directory are refused, and `trine check` says of a file what a restore does.
"""

import io
import json
import os
import shutil
from collections.abc import Generator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, Literal, NamedTuple

from core.model.incremental import IncrementalJob
from net.backup import saving, snapshot
from net.disk import DiskFull
from net.encryption.keys import keys_text
from net.store.errors import StoreDamaged, StoreError
from net.store.seal import TRAILER_SIZE, Backup
from server.directory import layout, raising
from server.directory.checking import examine, examine_foreign
from server.directory.disaster_recovery import stored_in
from server.directory.origin import origin_in
from server.directory.state import Condition, inspect
from server.restore import new_directory
from server.restore.new_directory import NewMember, restore_member
from sim.environment.swapping import swapped
from sim.fuzzers.directory.real_member import (
    RealFuzzer,
    Served,
    files_in,
    require_unchanged,
    served,
    start,
    use,
)
from sim.fuzzers.fuzzer import Action, Actions, Setting, same

_URLS: Final = {"a": "http://192.0.2.1:2380", "b": "http://192.0.2.2:2380"}
_BOTH: Final = ",".join(f"{name}={url}" for name, url in _URLS.items())
_ANEW: Final = "--raise-to now"
_LOST_WRITES: Final = 1_000_000
"""Clients may have seen so many revisions of which no file tells."""


class _Saved(NamedTuple):
    path: Path
    served: Served
    revision: int
    cluster_id: int
    is_etcds: bool


class SnapshotsFuzzer(RealFuzzer):
    """A member that is alone, and its snapshots."""

    STEPS = 5

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, encrypted=0.1)
        self.swap(new_directory, "time", self.wall)
        self.swap(saving, "subprocess", SimpleNamespace(Popen=self._process, PIPE=0, DEVNULL=0))
        self._data = self.root / "member"
        self._saved: list[_Saved] = []
        self._seen = 0
        self._save()

    def actions(self) -> Actions:
        return {
            self._save: 2, self._restore: 5, self._restore_two: 2, self._damage: 3,
            self._restore_a_copy: 1, self._occupy: 1.5, self._fail_to_save: 1,
            self._ask_the_impossible: 1.5,
        }  # fmt: skip

    def opening(self) -> Sequence[Action]:
        return (self._restore,)

    def finish(self) -> None:
        """Each step has checked its own result."""

    def _save(self) -> None:
        path, is_etcds = self.new_path("snapshot.db"), self.odds(0.7)
        with closing(start(self, self.directory(self._data))) as opened:
            driver, is_idle = opened.driver, bool(self._saved) and self.odds(0.4)
            due = served(driver.node.state) if is_idle else use(self, opened)
            driver.flush_now(driver.node.now_ms)
            if is_etcds:
                steps = saving.save_in_subprocess(driver.store, self.disk, str(path))
                made = IncrementalJob(steps).whole()
            else:
                made = driver.store.backup(str(path))
            state = driver.node.state
        assert isinstance(made, Backup), f"without a fault: {made}"
        self.note("saves", path.name, "at revision", state.revision, "in etcd's format" * is_etcds)
        self._seen = max(self._seen, state.revision)
        self._saved.append(_Saved(path, due, state.revision, opened.identity.cluster_id, is_etcds))
        status = snapshot.status(str(path), disk=self.disk)
        place = state.applied_index, state.applied_term, state.revision
        same("what the save reports", (made.index, made.term, made.revision), place)
        same("snapshot status", (status.index, status.term, status.revision), place)
        same(
            "its hash",
            (status.sha256, snapshot.verify(str(path), disk=self.disk)),
            (made.sha256,) * 2,
        )
        # etcdutl counts a revision that a restore raised as a key.
        assert status.total_keys - len(due.keys) in (0, is_etcds), "status miscounts the keys"
        same("damage in a new snapshot", self._damage_in(path, is_etcds=is_etcds), [])

    def _fail_to_save(self) -> None:
        """The member learns why its process has failed, and repairs a store that is damaged."""
        fault = self.pick(DiskFull("snapshot"), StoreDamaged("a page"), OSError("no file"))

        def fail(*_parts: object, **_options: object) -> None:
            raise fault

        opened = start(self, self.directory(self.copy_of(self._data)))
        with closing(store := opened.driver.store), swapped(saving, "save_store", fail):
            try:
                told: object = IncrementalJob(
                    saving.save_in_subprocess(store, self.disk, "")
                ).whole()
            except (DiskFull, StoreDamaged) as error:
                told = error
        opened.driver.journal.close()
        opened.lock.release()
        due = saving.SavingFailed if type(fault) is OSError else type(fault)
        same("what the member is told", type(told).__name__, due.__name__)
        same("whether it repairs its store", store.damage is not None, due is StoreDamaged)

    def _restore(self) -> None:
        saved = self.pick(*self._saved)
        self.now_s += self.pick(0, 3_600)
        shutil.rmtree(self._data)
        had_note = os.path.exists(raising.note_of(str(self._data)))
        asked = saved.revision + self.pick(1, 10**10)
        options: dict[str, Any] = self.pick(
            {}, {}, {"raise_to": "now"}, {"raise_to": asked}, {"bump_revision": 7}
        )
        self.note("restores", saved.path.name, options)
        revision, cautions = self._restored(saved.path, self._data, **options)
        state = self.state_at(self._data)
        same("what the restored member serves", served(state), saved.served)
        same(
            "its revision and compaction", (state.revision, state.compact_revision), (revision,) * 2
        )
        origin = origin_in(self.disk, str(self._data))
        assert origin is not None, "the directory does not say where its data came from"
        same("origin", (origin.predecessor, origin.revision), (saved.cluster_id, saved.revision))
        assert (self._data / layout.ETCD_FOLDER).is_file(), "etcd could start in the directory"
        if "bump_revision" in options or options.get("raise_to") == asked:
            same("the revision", revision, options.get("raise_to", saved.revision + 7))
        else:
            assert revision > self._seen + _LOST_WRITES, f"the revision goes back to {revision}"
        noted = raising.read_note(str(self._data)).revision
        assert revision >= noted or _ANEW in cautions, "the revision goes back without a caution"
        is_sure = options.get("raise_to") == "now" or (not options and had_note)
        assert not (is_sure and cautions), f"a needless caution: {cautions}"
        self._seen = max(self._seen, revision)

    def _restore_two(self) -> None:
        """Two members are restored, perhaps hours apart, and one of them once more."""
        saved, places = self.pick(*self._saved), {name: self.new_path(name) for name in _URLS}
        to: Literal["now"] | None = self.pick(None, None, "now")
        revision, cautions = self._restored(saved.path, places["a"], "a", _BOTH, raise_to=to)
        is_told = f"--raise-to {revision}" in cautions
        assert is_told or _ANEW in cautions, "no caution says that the revision may go back"
        assert is_told == (to == "now"), "the other members are not told which revision to take"
        self.now_s += 3_600
        for _ in range(self.pick(1, 2)):
            shutil.rmtree(places["b"], ignore_errors=True)
            self._restored(
                saved.path, places["b"], "b", _BOTH, raise_to=revision if is_told else to
            )
        one, other = (stored_in(self.disk, str(each))[0] for each in places.values())
        shared = [(e.cluster_id, e.revision, e.notes) for e in (one, other)]
        same("id, revision and notes of the second member", shared[1], shared[0])
        assert one.member_id != other.member_id, "two members have one id"

    def _damage(self) -> None:
        saved, path = self.pick(*self._saved), self.new_path("damaged.db")
        data = saved.path.read_bytes()
        forms = self.damaged(data), self.damaged(data), b"", b"\x1f\x8b" + data, b"no snapshot"
        path.write_bytes(content := self.pick(*forms, data[:-1]))
        said = self._refuse(path, self.new_path("new"))
        words = {b"": "empty", forms[3]: "unpack", forms[4]: "another kind", data[:-1]: "again"}
        if self.keyring is None:
            assert words.get(content, "") in said, f"the refusal misleads: {said}"
        # Without its end it may be a whole database, which `trine check` takes too.
        if path.stat().st_size == len(data) and self.keyring is None:
            assert self._damage_in(path, is_etcds=saved.is_etcds), "trine check misses the damage"

    def _restore_a_copy(self) -> None:
        """A database without the hash restores only on request."""
        saved, path = self.pick(*self._saved), self.new_path("copied.db")
        if self.keyring is None:
            path.write_bytes(saved.path.read_bytes()[:-TRAILER_SIZE])
            said = self._refuse(path, data := self.new_path("new"))
            assert "--skip-hash-check" in said, f"the refusal names no way on: {said}"
            self._restored(path, data, is_hashed=False)
            same("what a copied database serves", served(self.state_at(data)), saved.served)

    def _occupy(self) -> None:
        data, name = self.new_path("used"), self.pick("notes", "journal/1.seg", layout.FORMAT, "")
        if name:
            (data / name).parent.mkdir(parents=True)
            (data / name).write_bytes(b"x")
            self._refuse(self._saved[0].path, data)
        else:
            for each in (data, data / layout.JOURNAL):
                (each / layout.LOST_AND_FOUND).mkdir(parents=True)
            self._restored(self._saved[0].path, data)

    def _ask_the_impossible(self) -> None:
        saved, data = self.pick(*self._saved), self.new_path("new")
        options: dict[str, Any] = self.pick(
            {"raise_to": saved.revision}, {"bump_revision": -1}, {"bump_revision": 1 << 63},
            {"bump_revision": 5, "mark_compacted": False}, {"raise_to": "now"}, {},
        )  # fmt: skip
        self.note(options)
        if not options:
            Path(raising.note_of(str(data))).write_text("{", encoding="ascii")
        with swapped(self, "now_s", 0):  # The clock is not set.
            self._refuse(saved.path, data, **options)

    def _refuse(self, path: Path, data: Path, **options: Any) -> str:
        before, condition = files_in(data), inspect(self.disk, str(data)).condition
        try:
            self._restored(path, data, **options)
        except (StoreError, OSError) as refusal:
            require_unchanged("a refused restore", before, files_in(data))
            after = inspect(self.disk, str(data)).condition
            assert after in (condition, Condition.STAGED), f"a refusal leaves {after}"
            return str(refusal)
        raise AssertionError(f"{path.name} is restored into {data.name} with {options}")

    def _restored(
        self, path: Path, data: Path, name: str = "a", cluster: str | None = None, **options: Any
    ) -> tuple[int, str]:
        """Return the revision, and all cautions."""
        member, cautions = NewMember(name, str(data), None, cluster, _URLS[name], "t"), list[str]()
        options = {"bump_revision": None, "mark_compacted": True, **options}
        revision = restore_member(str(path), member, self.disk, caution=cautions.append, **options)
        return revision, " ".join(cautions)

    def _damage_in(self, path: Path, *, is_etcds: bool) -> list[str]:
        if is_etcds:
            found = examine_foreign(str(path), self.disk)
        else:
            found = examine(str(path), None, lambda _step, _done, _total: None, self.disk)
        return [each.what for each in found if each.is_damage]

    @contextmanager
    def _process(self, words: Sequence[str], **_options: object) -> Generator[SimpleNamespace]:
        """Run the module of the process that saves a snapshot, in this one."""
        keys = SimpleNamespace(stdin=io.StringIO(keys_text(self.keyring)))
        with swapped(saving, "sys", keys):
            printed = json.dumps(saving.main(*words[words.index(saving.__name__) + 1 :]))
        reading, writing = os.pipe()
        with open(writing, "w", encoding="ascii") as file:
            file.write(printed)
        with open(reading, "rb") as output:
            yield SimpleNamespace(stdin=io.BytesIO(), stdout=output, kill=lambda: None)
