"""A stopped member's files: `trine check` tells whether a start or a recovery gives all writes.

It changes nothing. Whatever is damaged or missing, neither of them serves less than the member had
acknowledged: they serve all of it, or refuse.
"""

import shutil
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Final

from core.mvcc.state import State
from net.journal.scan import SUFFIX
from server.directory import disaster_recovery as recovery, layout, raising
from server.directory.checking import examine
from server.directory.origin import origin_in
from server.restore.errors import FAULTS
from sim.fuzzers.directory.real_member import (
    CLUSTER_ID,
    RealFuzzer,
    files_in,
    require_unchanged,
    served,
    start,
    use,
)
from sim.fuzzers.fuzzer import Actions, Setting, same

_NEW_ID: Final = 0xC2
_URLS: Final = ("http://192.0.2.9:2380",)


class InspectionsFuzzer(RealFuzzer):
    """The directory of a member after a kill, and after a shutdown. Each step has a copy."""

    STEPS = 6

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._stopped = self.root / "member"
        with closing(start(self, self.directory(self._stopped))) as opened:
            driver = opened.driver
            use(self, opened)
            driver.flush_now(driver.node.now_ms)
            self._due, self._state = use(self, opened), driver.node.state
            self._killed = self.copy_of(self._stopped)

    def actions(self) -> Actions:
        return {self._find_whole: 2, self._flip_a_bit: 4, self._lose: 1.5, self._spoil_format: 1}

    def finish(self) -> None:
        """Each step has checked its own result."""

    def _find_whole(self) -> None:
        data = self.copy_of(self.pick(self._killed, self._stopped))
        same("damage in whole files", self._damage_in(data), [])
        same(
            "refusal of whole files",
            self._refusal(data, self.pick(self.state_at, self._recovered)),
            "",
        )

    def _flip_a_bit(self) -> None:
        data = self.copy_of(self._stopped)
        file = self.pick(*sorted(data.glob(self.pick("state-*.db", f"*/*{SUFFIX}"))))
        content = bytearray(file.read_bytes())
        size = len(content.rstrip(b"\0")) or 1
        at = self.chance.randrange(self.pick(0, max(0, size - 200)), size)
        content[at] ^= 1 << self.chance.randrange(8)
        file.write_bytes(content)
        self.note("a bit flips in", file.name, "at", at)
        try:
            damage = self._damage_in(data)
        except FAULTS as fault:  # Such as a flipped id of a key.
            damage = [str(fault)]
        said = self._refusal(data, self.pick(self.state_at, self._recovered))
        assert damage or not said, f"trine check finds nothing, but: {said}"

    def _lose(self) -> None:
        data, what = self.copy_of(self._killed), self.pick("journal", "store")
        self.note("the", what, "is gone")
        if what == "journal":
            shutil.rmtree(data / layout.JOURNAL)
            found = examine(str(data), None, lambda _step, _done, _total: None, self.disk)
            assert any("missing" in each.what for each in found), "trine check misses the loss"
        for each in data.glob("state-*") if what == "store" else ():
            each.unlink()
        self._refusal(data, self.pick(self.state_at, self._recovered))

    def _spoil_format(self) -> None:
        data = self.copy_of(self._stopped)
        file = data / layout.FORMAT
        file.write_bytes(self.pick(b"\0" * 20, file.read_bytes().replace(b"1", b"2")))
        before = files_in(data)
        assert self._refusal(data, self.state_at), "a member starts on an unknown format"
        require_unchanged("a refusal", before, files_in(data))

    def _damage_in(self, data: Path) -> list[str]:
        before = _lasting(data)
        found = list(examine(str(data), None, lambda _step, _done, _total: None, self.disk))
        require_unchanged("trine check", before, _lasting(data))
        return [each.what for each in found if each.is_damage]

    def _refusal(self, data: Path, serve: Callable[[Path], State]) -> str:
        """Require all writes, or return the refusal."""
        self.note(serve.__name__)
        try:
            state = serve(data)
        except FAULTS as refusal:
            return str(refusal)
        same("INV-DATA-KEPT: what it serves", served(state), self._due)
        return ""

    def _recovered(self, data: Path) -> State:
        where, was = self.directory(data), self._state
        held = recovery.holding(recovery.Places(where.data, where.journal, where.disk))
        found = held.cluster_id, held.last_index, held.last_term
        same("id and end of the log", found, (CLUSTER_ID, was.applied_index, was.applied_term))
        revision = raising.above_lost_writes(held.revision, raising.NEVER, 1000 * self.now_s)
        recovery.rebuild(
            where, recovery.survivor(held, _URLS), cluster_id=_NEW_ID, mark_compacted=True,
            bump_revision=revision - held.revision, stamp=layout.stamp_of(self.now_s),
        )  # fmt: skip
        assert not recovery.is_interrupted(where.data), "a finished recovery counts as interrupted"
        assert (data / layout.ETCD_FOLDER).is_file(), "etcd could start in the directory"
        origin = origin_in(self.disk, where.data)
        same("origin", origin and (origin.predecessor, origin.restored_s), (CLUSTER_ID, self.now_s))
        state = self.state_at(data)
        members = [(e.id, e.peer_urls, e.votes) for e in state.members.values()]
        same("members", members, [(held.member_id, _URLS, True)])
        assert state.compact_revision == state.revision > was.revision, "watches would miss changes"
        return state


def _lasting(data: Path) -> dict[str, bytes]:
    """Return the files with data: any reader of SQLite may make its index, and an empty WAL."""
    return {e: content for e, content in files_in(data).items() if content and "-shm" not in e}
