"""Room below the quota: history refuses no write, most of it stays, and NOSPACE ends by itself."""

from collections.abc import Sequence
from typing import Final

from attrs import evolve

from core.events import inputs
from core.events.effects import Effect, Propose
from core.model import operations as ops
from core.model.errors import NO_SPACE
from core.model.limits import KEY_COST_BYTES, VERSION_COST_BYTES
from sim.audit.prefixes import free_bytes
from sim.fuzzers.core_fuzzer import CONFIG, ME, CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, same

_QUOTA_BYTES: Final = 16_000
_OWN_ALARM: Final = ME, ops.AlarmKind.NOSPACE
_OTHERS_ALARM: Final = ME + 1, ops.AlarmKind.NOSPACE


class RoomFuzzer(CoreFuzzer):
    """A member with a small quota and drawn settings, as leader or follower."""

    STEPS = 120

    def __init__(self, setting: Setting) -> None:
        self._compacts, self._disarms = (setting.chance.random() < 0.75 for _ in range(2))
        self._proposed: list[Propose] = []
        self._has_disk_room = True
        config = evolve(
            CONFIG,
            quota_bytes=_QUOTA_BYTES,
            compacts_for_room=self._compacts,
            disarms_nospace=self._disarms,
        )
        super().__init__(setting, config)
        self._keys = self.pick(1, 4, 20)
        self.note("compacts:", self._compacts, "disarms:", self._disarms)
        if self.odds(0.5):
            self.step(inputs.Elected(self.term))

    def actions(self) -> Actions:
        return {
            self._put: 12, self._put_elsewhere: 4, self._delete: 2, self._wait: 3,
            self._change_disk: 0.3, self._alarm_elsewhere: 0.1,
        }  # fmt: skip

    def finish(self) -> None:
        self._has_disk_room = False
        self._change_disk()
        self.apply(ops.DeleteRange(b"\0", b"\0"))
        if not self._compacts:
            self.apply(ops.Compact(self.state.revision))
        alarms = set(self.state.alarms)
        for _ in range(2):
            self._wait(loses=False)
        has_room = free_bytes(self.node) * 20 > _QUOTA_BYTES
        is_ended = self._disarms and has_room
        same("alarms at the end", self.state.alarms, alarms - {_OWN_ALARM} if is_ended else alarms)

    def observe(self, effects: Sequence[Effect]) -> None:
        for proposal in only(Propose, effects):
            self._proposed.append(proposal)
            command = proposal.command
            if type(command) is ops.Compact:
                assert self._compacts, "it compacts without the setting"
                self._check_compaction(command.revision)
            elif type(command) is ops.AlarmSet and not command.raised:
                same("the alarm that it ends", command[:2], _OWN_ALARM)
                assert self._disarms, "it ends an alarm without the setting"
                assert self._has_disk_room, "it ends the alarm while its disk is full"
                room_bytes = _QUOTA_BYTES - self.state.resident_bytes
                assert room_bytes * 20 > _QUOTA_BYTES, f"it ends the alarm {room_bytes} from full"

    def _check_compaction(self, revision: int) -> None:
        """One revision earlier, history must leave less than a quarter of what the keys leave."""
        state = self.state
        kept_bytes = state.changes.freed_bytes(max(revision - 1, 0), state.revision)
        spare_bytes = free_bytes(self.node) - _QUOTA_BYTES // 8  # The cost of a write at most.
        assert 4 * kept_bytes >= 3 * spare_bytes, f"it could keep {kept_bytes} bytes of history"

    def _put(self) -> None:
        put, had_alarm = self._drawn_put(), bool(self.state.alarms)
        cost_bytes = KEY_COST_BYTES + VERSION_COST_BYTES + 2 * len(put.key) + len(put.value)
        room_bytes = _QUOTA_BYTES - self.state.resident_bytes
        fits = cost_bytes < (free_bytes(self.node) if self._compacts else room_bytes)
        answer = answers_in(self.step(inputs.CommandReceived("client", put, 1_000))).get("client")
        same("the refusal", answer, None if fits else NO_SPACE)
        self._decide(loses=False)
        if fits and not had_alarm:
            same("alarms after a write that fits", sorted(self.state.alarms), [])
            assert self.state.resident_bytes < _QUOTA_BYTES, "it is over its quota"

    def _put_elsewhere(self) -> None:
        had_alarm = bool(self.state.alarms)
        self.apply(self._drawn_put())
        self._decide(loses=False)
        if self._compacts and not had_alarm and free_bytes(self.node) > 0:
            same("alarms while history fills the quota", sorted(self.state.alarms), [])
            assert self.state.resident_bytes < _QUOTA_BYTES, "it stays over its quota"

    def _delete(self) -> None:
        self.apply(ops.DeleteRange(self._drawn_put().key, self.pick(b"", b"", b"\0")))
        self._decide()

    def _wait(self, *, loses: bool = True) -> None:
        if _OWN_ALARM in self.state.alarms and self._disarms:
            self.require_wakeup(self.now_ms + 1_000, "it must look for room")
        self.tick(1_000)
        self._decide(loses=loses)
        self.work()

    def _change_disk(self) -> None:
        self._has_disk_room = not self._has_disk_room
        self.step(inputs.DiskRoom(self._has_disk_room))
        if not self._has_disk_room:
            self.step(inputs.Refused((), disk_full=True))
        self._decide()

    def _alarm_elsewhere(self) -> None:
        self.apply(ops.AlarmSet(*_OTHERS_ALARM, raised=_OTHERS_ALARM not in self.state.alarms))

    def _decide(self, *, loses: bool = True) -> None:
        """Commit the member's proposals, or lose some."""
        while self._proposed:
            proposal = self._proposed.pop(0)
            if loses and self.odds(0.2):
                self.fail(proposal.sequence)
            else:
                self.commit(proposal.payload)

    def _drawn_put(self) -> ops.Put:
        return ops.Put(b"%d" % self.chance.randrange(self._keys), bytes(self.pick(0, 200, 1_000)))
