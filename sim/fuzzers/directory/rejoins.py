"""Rejoining, and what a crash or release 0.2.0 left half done: the old data is never lost.

Requests to rejoin follow each other, are abandoned or completed, and the power fails. A possible
loss of writes and an operator's consent are never forgotten. A record that is damaged is refused.
"""

import json
from collections.abc import Callable
from contextlib import closing
from typing import Final

from attrs import evolve

from net.observe.telemetry import SILENT
from server.configuration.clustering import Joined, KnownMember
from server.directory import layout, rejoining, repairs, switch
from server.directory.layout import Procedure
from server.directory.refusals import RefusedToStartError
from server.directory.rejoining import Phase, Rejoin, Return
from server.directory.settling import settle, settle_at_start
from server.directory.state import Condition, inspect
from sim.fuzzers.directory.real_member import Served, require_unchanged, start, use
from sim.fuzzers.directory.simulated_member import DATA, PowerFuzzer
from sim.fuzzers.fuzzer import Actions, Setting, same

_JOINED: Final = Joined(0xAB, 1, (KnownMember(1, "a", ("http://192.0.2.1:2380",)),))
_STAMP: Final = layout.stamp_of(0)
_THEIRS: Final = f"{DATA}/server.crt"
_UNFINISHED: Final = (f"{DATA}/snapshot-1.tmp", f"{DATA}/{layout.JOIN}{layout.UNFINISHED}")
_RESERVE_BYTES: Final = 128 << 10
_REJOINING: Final = Procedure.REJOIN.stage


class RejoinsFuzzer(PowerFuzzer):
    """Each step begins with the same old directory. `_new_files` are those of the cluster."""

    STEPS = 6

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._new, self._new_files = self._life()
        self._old, self._old_files = self._life()
        self._old_files[_THEIRS] = b"x"

    def actions(self) -> Actions:
        return {
            self._rejoin: 5, self._leave: 2, self._finish_old_rejoin: 1,
            self._finish_old_recovery: 2, self._damage_a_record: 1, self._leave_a_stage: 1.5,
            self._change_the_journal: 0.5, self._note_a_repair: 0.7, self._fill_the_disk: 0.7,
        }  # fmt: skip

    def perform(self, action: Callable[[], object]) -> None:
        self.hold(self._old_files)
        action()

    def finish(self) -> None:
        """Each step has checked its own result."""

    def _rejoin(self) -> None:
        may_lose = has_consent = False
        for left in reversed(range(self.pick(1, 2, 3))):
            wanted = Rejoin(_JOINED, self.pick(0, 0xFE), self.odds(0.4), has_consent=self.odds(0.4))
            self.note(wanted.may_lose_writes, wanted.has_consent)
            may_lose, has_consent = (
                may_lose | wanted.may_lose_writes,
                has_consent | wanted.has_consent,
            )
            rejoining.rejoin(self.where, wanted)
            self.interrupt(self._start, 30)
            due = evolve(wanted, may_lose_writes=may_lose, has_consent=has_consent)
            same("the rejoin that a start finds", self._start(), evolve(due, phase=Phase.RECEIVES))
            same("files of an earlier attempt", [e for e in self.files() if _REJOINING in e], [])
            self._receive()
            if left and self.odds(0.4):
                self._abandon()
                may_lose = has_consent = False
        same("INV-DATA-KEPT: the old data meanwhile", self.served_in(self.copy()), self._old)
        self.hold(self.files() | dict.fromkeys(_UNFINISHED, b"x"))
        rejoining.mark_complete(self.where, _STAMP)
        self.restart()
        self.interrupt(self._start, 70)
        found = self._start()
        assert found is None or found.phase is not Phase.RECEIVES, "a complete rejoin begins anew"
        self._check_switched(Procedure.REJOIN)
        same("unfinished files", [each for each in _UNFINISHED if self.disk.exists(each)], [])
        lost = list(rejoining.folders_with_lost_writes(self.disk, DATA))
        same("folders that may have lost writes", lost, [rejoining.ASIDE + _STAMP] * may_lose)

    def _abandon(self) -> None:
        if not self.interrupt(lambda: rejoining.abandon(self.where), 30):
            if (found := self._start()) is not None and found.phase is Phase.RECEIVES:
                same("new data that goes on", self.served_in(self.where.for_rejoining()), self._new)
            rejoining.abandon(self.where)
        else:
            same("files of an abandoned rejoin", [e for e in self.files() if "rejoin" in e], [])
        same("a rejoin after its end", self._start(), None)

    def _leave(self) -> None:
        back, told = Return(_JOINED, has_data=self.odds(0.6)), list[str]()
        self.interrupt(lambda: told.append(rejoining.leave(self.where, back, _STAMP)), 60)
        if (joined := rejoining.come_back(self.where)) is None:
            assert not told, "it forgets the cluster that it is to join"
            same("INV-DATA-KEPT: the data", self.served_in(self.where), self._old)
            return
        same("the cluster to join", joined, _JOINED)
        self.restart()
        same("old files in place", [e for e in self._data_files() if self.disk.exists(e)], [])
        if back.has_data:
            self._check_aside(Procedure.REJOIN)
        assert told in ([], [f"{DATA}/{rejoining.ASIDE}{_STAMP}" * back.has_data]), (
            f"it says {told}"
        )
        self.hold(self.files() | self._new_files)
        same("the cluster to join at the next start", rejoining.come_back(self.where), _JOINED)
        same("what it got after the join", self.served_in(self.where), self._new)

    def _finish_old_rejoin(self) -> None:
        """Release 0.2.0 noted the switch in the file `rejoin`."""
        rejoining.rejoin(self.where, Rejoin(_JOINED, may_lose_writes=(may_lose := self.odds(0.5))))
        self._start()
        self._receive()
        files, path = self.files(), f"{DATA}/{layout.REJOIN}"
        moves = {"phase": "moves-old", "movesTo": rejoining.ASIDE + _STAMP}
        self.hold(files | {path: json.dumps(json.loads(files[path]) | moves).encode()})
        self.interrupt(self.pick(self._start, lambda: settle(self.where)), 70)
        self._start()
        self._check_switched(Procedure.REJOIN)
        same("a loss is marked", any(rejoining.folders_with_lost_writes(self.disk, DATA)), may_lose)

    def _finish_old_recovery(self) -> None:
        """Release 0.2.0 moved all old files aside, wrote `moved`, and then moved the new ones."""
        by, is_moved = Procedure.RECOVERY, self.odds(0.5)
        stage, aside = f"{DATA}/{by.stage}", f"{DATA}/{by.aside}{_STAMP}"
        files = {f"{DATA}/{layout.OLD_RECOVERY_READY}": _STAMP.encode()}
        moves_journal = is_moved or self.odds(0.5)
        for path, data in self._old_files.items():
            if path.startswith(self.journal):
                files[
                    path.replace(self.journal, self._old_journal(by)) if moves_journal else path
                ] = data
            else:
                stays = path.endswith(layout.LOCK) or not (is_moved or self.odds(0.5))
                files[path if stays else path.replace(DATA, aside)] = data
        new = {e: data for e, data in self._new_files.items() if not e.endswith(layout.LOCK)}
        in_place = {e: new.pop(e) for e in sorted(new) if e.startswith(self.journal)}
        for path, data in new.items():
            files[path if is_moved and self.odds(0.5) else path.replace(DATA, f"{stage}/new")] = (
                data
            )
        self.hold(files | ({f"{stage}/moved": b""} if is_moved else {}))
        self._refuse(self._start)
        self.interrupt(lambda: settle(self.where), 70)
        settle(self.where)
        self.restart()
        self.hold(
            self.files() | in_place
        )  # A recovered store begins a journal; this one has its own.
        self._check_switched(by)

    def _damage_a_record(self) -> None:
        name = self.pick(layout.JOIN, layout.REJOIN, layout.SWITCH)
        begun = {"by": "restore", "step": "moves-old", "is_journal_apart": DATA not in self.journal}
        begun |= {"version": 1, "aside": Procedure.RESTORE.aside, "may_lose_writes": False}
        odd: dict[str, object] = self.pick(
            {"version": 2}, {"aside": "pki"}, {"aside": f"{begun['aside']}/../.."}
        )
        text = self.pick("", "[]", "{}", *[json.dumps(begun | odd)] * 3)
        self.note(name, text)
        self.hold(self._old_files | {f"{DATA}/{name}": text.encode()})
        self._refuse(lambda: (self._start(), rejoining.come_back(self.where)))

    def _leave_a_stage(self) -> None:
        """Without older data, a start must not serve an empty store in place of the new one."""
        by = self.pick(Procedure.RESTORE, Procedure.MOVE, Procedure.RECOVERY, Procedure.TAKEOVER)
        left = {f"{DATA}/{by.stage}/state-1.db": b"x"}
        left |= {f"{DATA}/{layout.MOVING}": b"x"} if by is Procedure.MOVE else {}
        if by in (Procedure.RESTORE, Procedure.MOVE) and self.odds(0.5):
            self.hold(left)
            self._refuse(self._start)
        elif by is not Procedure.MOVE:
            self.hold(self._old_files | left)
            self._start()
            require_unchanged("a start beside a stage", self._old_files, self.files())

    def _change_the_journal(self) -> None:
        """A switch must not go on with another `--wal-dir`."""
        with switch.staging(self.where, Procedure.RESTORE):
            switch.commit(self.where, Procedure.RESTORE, _STAMP)
        other = "/wal" if DATA in self.journal else f"{DATA}/{layout.JOURNAL}"
        self._refuse(lambda: settle_at_start(evolve(self.where, journal=other), SILENT))

    def _note_a_repair(self) -> None:
        repairs.record(self.disk, DATA, repair := self.pick(*repairs.Repair))
        self.restart()
        same("traces after a loss of power", repairs.acknowledge(self.disk, DATA), (repair,))
        self.restart()
        same("acknowledged traces", repairs.unacknowledged(self.disk, DATA), ())

    def _fill_the_disk(self) -> None:
        """A member starts on a full disk, with the room of its reserve."""
        self.hold(self._old_files | {f"{DATA}/{layout.RESERVE}": bytes(_RESERVE_BYTES)})
        self.disk.faults.capacity_bytes = self.disk.used_bytes
        same("what it serves on a full disk", self.served_in(self.where), self._old)
        self.restart()

    def _start(self) -> Rejoin | None:
        settle_at_start(self.where, SILENT)
        return rejoining.resume(self.where)

    def _receive(self) -> None:
        files, new = self.files(), self.where.for_rejoining()
        for path, data in self._new_files.items():
            old, home = (self.journal, new.journal) if self.journal in path else (DATA, new.data)
            files[path.replace(old, home, 1)] = data
        self.hold(files)

    def _check_switched(self, by: Procedure) -> None:
        self.restart()
        same("state of the directory", inspect(self.disk, DATA).condition, Condition.READY)
        same("a rejoin after its end", self._start(), None)
        same("files of the procedure", [e for e in self.files() if f"/{by.stage}/" in e], [])
        same("what it serves", self.served_in(self.where), self._new)
        self._check_aside(by)

    def _check_aside(self, by: Procedure) -> None:
        old = evolve(self.where, data=f"{DATA}/{by.aside}{_STAMP}", journal=self._old_journal(by))
        assert self.disk.exists(f"{old.data}/state-1.db"), "INV-DATA-KEPT: the old store is gone"
        same("INV-DATA-KEPT: the old data", self.served_in(old), self._old)
        assert self.disk.exists(_THEIRS), "the operator's file is gone"

    def _old_journal(self, by: Procedure) -> str:
        home = DATA if DATA in self.journal else self.journal
        return f"{home}/{by.aside}{_STAMP}/{layout.JOURNAL}"

    def _data_files(self) -> list[str]:
        return [each for each in self._old_files if each.endswith((".db", ".seg", layout.PEERS))]

    def _refuse(self, work: Callable[[], object]) -> None:
        before = self.files()
        try:
            work()
        except RefusedToStartError as refusal:
            require_unchanged("a refusal", before, self.files())
            if refusal.remedy is None:
                raise AssertionError(f"a refusal without a remedy: {refusal}") from refusal
        else:
            raise AssertionError("a member starts, and cannot know which files count")

    def _life(self) -> tuple[Served, dict[str, bytes]]:
        self.hold({})
        with closing(start(self, self.where)) as opened:
            due = use(self, opened)
        return due, self.files()
