"""A takeover serves etcd's data under its ids, or refuses and changes nothing.

It must refuse exactly where it could hide writes, split a cluster, or serve with less protection
than before. A dry run says the same. etcd's files and the member's old data stay whole.
"""

import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final, NamedTuple

from net.backup import saving
from net.backup.bbolt import Reader
from net.backup.protection import Protection, noted_protection
from net.disk import DiskLocked, RealDisk, hold
from net.observe.telemetry import SILENT
from net.store.errors import StoreError
from server.configuration.config import Config
from server.directory import identity, layout, takeover
from server.directory.origin import origin_in
from server.directory.protection import Offer
from server.directory.refusals import RefusedToStartError
from sim.fuzzers.directory.real_member import (
    CLUSTER_ID,
    RealFuzzer,
    config_of,
    files_in,
    require_unchanged,
    served,
    start,
    use,
)
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.lives.simulated.etcdutl import restore_as_etcd

_URLS: Final = {name: f"http://{name}.example:2380" for name in "abc"}
_IDS: Final = {name: identity.member_id([url], "etcd-cluster") for name, url in _URLS.items()}


class _Scene(NamedTuple):
    """What a directory holds, and how the member is started on it."""

    names: Sequence[str]
    has_run: bool
    """Whether an etcd has run since etcdutl's restore."""
    has_trines: bool
    is_forced: bool
    is_plain: bool
    """Whether the member listens without TLS, or else on a socket file."""
    is_small: bool
    """Whether the data exceeds the quota."""


class TakeoversFuzzer(RealFuzzer):
    """A snapshot that etcd has, and a later directory of Trine. Each step begins anew."""

    STEPS = 7

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, encrypted=0)
        self.swap(takeover, "time", self.wall)
        self._snapshot, self._trines = self.root / "snapshot.db", self.root / "trine"
        # Whether the snapshot, and then the directory, was served only with TLS.
        self._had_tls, self._has_tls = self.pick((False, False), (False, True), (True, True))
        with closing(start(self, self.directory(self._trines), _offer(self._had_tls))) as opened:
            driver, self._etcds = opened.driver, use(self, opened)
            self._revision = driver.node.state.revision
            driver.flush_now(driver.node.now_ms)
            saving.save_store(driver.store.path, str(self._snapshot))
        with closing(start(self, self.directory(self._trines), _offer(self._has_tls))) as opened:
            self._newer = use(self, opened)

    def actions(self) -> Actions:
        return {self._take_over: 6, self._meet_left_over: 2, self._meet_running_etcd: 0.7}

    def finish(self) -> None:
        """Each step has checked its own result."""

    def _take_over(self) -> None:
        odds = self.odds
        scene = _Scene(self.pick("a", "abc"), odds(0.5), odds(0.4), odds(0.3), odds(0.4), odds(0.1))
        self.note(scene)
        data, is_several = self._built(scene), len(scene.names) > 1
        had_tls = self._has_tls if scene.has_trines else self._had_tls and not scene.has_run
        harms = {
            "it hides the writes of one of two histories": scene.has_run and scene.has_trines,
            "other members may have newer data": scene.has_run
            and is_several
            and not scene.is_forced,
            "it splits a restored cluster": scene.is_forced and scene.has_trines and is_several,
            "it serves protected data without TLS": had_tls and scene.is_plain,
            "the data exceeds the quota": scene.is_small,
        }
        harm, config = (
            next((why for why, is_so in harms.items() if is_so), ""),
            self._config(data, scene),
        )
        before = files_in(data)
        if not (scene.has_trines or scene.is_plain):  # A dry run tries to listen.
            said = self._refusal(data, lambda: takeover.rehearse(config, self.disk))
            same(f"whether the dry run refuses ({said or harm})", bool(said), bool(harm))
            require_unchanged("a dry run", before, files_in(data))
        said = self._refusal(data, lambda: self._run(data, config))
        assert said or not harm, f"it takes over, although {harm}"
        assert harm or not said, f"it refuses without a reason: {said}"
        if not harm:
            self._check_taken(data, scene, before, had_tls=had_tls)

    def _check_taken(
        self, data: Path, scene: _Scene, before: dict[str, bytes], *, had_tls: bool
    ) -> None:
        ids = [_IDS[each] for each in scene.names]
        origin = origin_in(self.disk, str(data))
        same(
            "cluster whose backups it continues",
            origin and origin.predecessor,
            None if scene.has_run else CLUSTER_ID,
        )
        with closing(start(self, self.directory(data))) as opened:
            state, notes = opened.driver.node.state, opened.driver.store.meta.notes
        same("what it serves", (served(state), state.revision), (self._etcds, self._revision))
        found = opened.identity.cluster_id, opened.identity.member_id
        same("its ids", found, (identity.cluster_id(ids), ids[0]))
        same("its members", sorted(state.members), sorted(ids[:1] if scene.is_forced else ids))
        same("whether it notes TLS", noted_protection(notes) is Protection.TLS, had_tls)
        aside = self._check_moved(data, before)
        if scene.has_trines:
            same("INV-DATA-KEPT: the old data", served(self.state_at(aside)), self._newer)

    def _meet_left_over(self) -> None:
        """Release 0.2.0 left etcd's folder in place, and noted its last transaction."""
        how = self.pick("untouched", "untouched", "written since", "restored anew", "unknown")
        self.note("etcd's folder is", how)
        scene = _Scene("a", how != "restored anew", True, False, False, False)
        data = self._built(scene)
        with closing(RealDisk().open(str(data / layout.ETCD_DATABASE))) as file:
            number = Reader(file).transaction - (how == "written since")
        noted = "\0" if how == "unknown" else f"took over etcd's transaction {number}\n"
        (data / layout.TOOK_OVER).write_text(noted, encoding="ascii")
        before = files_in(data)
        said = self._refusal(data, lambda: self._run(data, self._config(data, scene)))
        same(f"whether it refuses ({said})", bool(said), how != "untouched")
        if not said:
            self._check_moved(data, before)
            assert not (data / layout.TOOK_OVER).exists(), "the note on etcd's folder stays"
            same("what it serves", served(self.state_at(data)), self._newer)

    def _meet_running_etcd(self) -> None:
        scene = _Scene("a", True, False, False, False, False)
        data = self._built(scene)
        with ExitStack() as held:
            held.callback(hold(str(data / layout.ETCD_DATABASE), alone=True).release)
            said = self._refusal(data, lambda: self._run(data, self._config(data, scene)))
        assert said, "it takes over the files of an etcd that runs"

    def _check_moved(self, data: Path, before: dict[str, bytes]) -> Path:
        (aside,) = data.glob(f"{layout.Procedure.TAKEOVER.aside}*")
        etcds, moved = (
            {name: content for name, content in each.items() if name.startswith("member/")}
            for each in (before, files_in(aside))
        )
        require_unchanged("moving etcd's files", etcds, moved)
        assert (data / layout.ETCD_FOLDER).is_file(), "etcd could start in the directory"
        return aside

    def _run(self, data: Path, config: Config) -> None:
        lock = takeover.take_over(str(data), "", SILENT, self.disk, config=config)
        assert lock is not None, "an etcd could start on the moved files"
        lock.release()

    def _refusal(self, data: Path, work: Callable[[], object]) -> str:
        before = files_in(data)
        try:
            work()
        except (RefusedToStartError, StoreError, DiskLocked) as refusal:
            require_unchanged("a refusal", before, files_in(data))
            return str(refusal)
        return ""

    def _built(self, scene: _Scene) -> Path:
        data = self.copy_of(self._trines) if scene.has_trines else self.new_path("etcd")
        listed = ",".join(f"{each}={_URLS[each]}" for each in scene.names)
        restore_as_etcd(self._snapshot, data, {"name": "a", "initial-cluster": listed})
        if scene.has_run:
            for each in (data / layout.ETCD_SNAPSHOTS).glob("*.snap"):
                os.unlink(each)
        return data

    def _config(self, data: Path, scene: _Scene) -> Config:
        url = "http://127.0.0.1:2379" if scene.is_plain else f"unix://{self.root}/clients"
        return config_of(
            f"--data-dir={data}", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
            *["--force-new-cluster"] * scene.is_forced,
            f"--quota-backend-bytes={10 if scene.is_small else 1 << 24}",
        )  # fmt: skip


def _offer(has_tls: bool) -> Offer:
    return Offer(Protection.TLS if has_tls else Protection.NONE)
