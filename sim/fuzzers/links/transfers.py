"""Snapshot transfers: each is reported once, and only a whole, durable state of the log arrives.

Three members run the shipped `net.peers.snapshots` on real SQLite. The fuzzer is their links, their
helper threads and their engines. An interrupted transfer continues where it was, and a silent one
ends in time. A pinned file does not change, and its WAL stays within its limit. After the
faults each transfer succeeds at once, and no file is left.
"""

from collections import deque
from contextlib import suppress
from itertools import permutations
from typing import Final

import apsw

from core.events.inputs import Committed
from core.model.codec import ProposalId, Proposed
from core.model.operations import Put
from core.mvcc.state import State
from core.node import Node
from net.encryption.keys import Key, Keyring
from net.peers import snapshots, staging, stream
from net.peers.frames import FrameError
from net.peers.limits import BACKUP_KEPT_MS, NO_ROOM_AGAIN_MS, STALL_MS
from net.store import pinning
from sim.environment.swapping import swapped
from sim.environment.vfs import deterministic_sqlite
from sim.fuzzers.core_fuzzer import CONFIG
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.fuzzers.links.transfers_member import Log, TransferMember

_IDS: Final = (1, 2, 3)
_ROUNDS_MAX: Final = 2_000
_MALFORMED: Final = (
    b"", b"\1" + bytes(20), b"\2" + bytes(9), b"\3" + bytes(15), b"\5" + bytes(8) + b"\2",
    b"\6" + bytes(9), b"\7" + bytes(8), b"\10" + bytes(19), b"\11" + bytes(8),
)  # fmt: skip


class TransfersFuzzer(Fuzzer):
    """Members that send each other their states, amid broken links and full disks."""

    STEPS = 90

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        deterministic_sqlite(self.chance)
        read_bytes = self.pick(16_384, 25_000, 60_000)
        for module, name, value in (
            (stream, "READ_BYTES", read_bytes),
            (stream, "CHUNK_BYTES", self.pick(read_bytes, 9_000)),
            (stream, "WINDOW_BYTES", read_bytes * self.pick(1, 2, 8)),
            (staging, "SYNC_BYTES", self.pick(20_000, 1 << 20)),
            (snapshots, "LOAD_SLICES", self.pick(1, 16)),
            # Without the mark members use the plain form, as with a release up to 0.1.1.
            (snapshots, "OFFERS_PACKED", self.pick(0, *[stream.OFFERS_PACKED] * 2)),
            (pinning, "ATTEMPTS", self.pick(0, 1, 1, 1)),
            (pinning, "WAL_BYTES_MIN", self.pick(0, 30_000, 1 << 20)),
        ):
            self.cleanup.enter_context(swapped(module, name, value))
        self._log, self._newest = Log(), Node(State(), CONFIG)
        self._wires: dict[tuple[int, int], deque[bytes]] = {
            pair: deque() for pair in permutations(_IDS, 2)
        }
        self._lossy: set[tuple[int, int]] = set()
        """The directions that have lost a chunk since their link was established."""
        self._now_ms = 0
        foreign = set(apsw.connections())
        self._members: dict[int, TransferMember] = {each: self._member(each) for each in _IDS}
        self.cleanup.callback(_close_connections, foreign, self._members)
        self._write()

    def _member(self, member_id: int) -> TransferMember:
        keys = (Key(self.chance.randbytes(32)),)
        keyring = Keyring(lambda: keys, self.chance.randbytes) if self.odds(0.4) else None
        wires = {target: wire for (at, target), wire in self._wires.items() if at == member_id}
        return TransferMember(self, member_id, self._log, wires, keyring)

    def actions(self) -> Actions:
        return {
            self._request: 10, self._go_on: 20, self._deliver: 8, self._work: 8, self._write: 4,
            self._decide: 6, self._wait: 4, self._serve: 2, self._break: 2, self._damage: 2,
            self._lose: 1, self._garble: 0.5, self._fill_disk: 2, self._rot: 2,
            self._defragment: 1, self._hold_store: 1, self._interrupt: 3, self._stall: 1,
            self._checkpoint: 5,
        }  # fmt: skip

    def finish(self) -> None:
        for member in self._members.values():
            member.heal()
        self._drain()
        self._pass(max(STALL_MS + 1_000, NO_ROOM_AGAIN_MS))
        self._drain()
        self._pass(BACKUP_KEPT_MS)
        self._write()
        sender = self._members[1]
        sender.catch_up()
        for target in _IDS[1:]:
            sender.request(target, sender.applied_index)
        self._drain()
        same("transfers without faults", sender.outcomes[-2:], [True, True])
        self._pass(BACKUP_KEPT_MS)
        self._drain()
        for member in self._members.values():
            member.require_rest()

    # Without faults.

    def _pair(self) -> tuple[int, int]:
        """Return a sender and a receiver. In some runs most steps meet at the same two."""
        if self.flag("same pair", 0.7):
            return 1, 2
        source, target = self.chance.sample(_IDS, 2)
        return source, target

    def _anyone(self) -> TransferMember:
        return self._members[self.pick(*self._pair())]

    def _write(self) -> None:
        value = self.chance.randbytes(self.pick(1, 100, 9_000))
        pack = [Proposed(ProposalId(9, 1), Put(b"k%d" % self.chance.randrange(4), value))]
        index = len(self._log.packs) + 1
        self.note("the log gets index", index)
        self._log.packs.append(Committed(index, 1 + index // 3, pack))
        self._newest.step(self._log.packs[-1])
        self._log.hashes.append(self._newest.state.state_hash())

    def _request(self) -> None:
        source, target = self._pair()
        sender = self._members[source]
        if not sender.applied_index or self.odds(0.5):
            sender.catch_up()
        sender.request(target, self.pick(1, sender.applied_index))

    def _checkpoint(self) -> None:
        """Write to a store and checkpoint it, often in the middle of a transfer."""
        source, target = self._pair()
        if self.odds(0.5):
            self._send_part(source, target)
        for _ in range(self.pick(1, 1, 4)):
            self._write()
            self._members[source].checkpoint()

    def _go_on(self) -> None:
        for _ in range(self.pick(1, 2, 3, 8)):
            self._round()

    def _round(self) -> bool:
        """Let each member do a job and get its messages; return whether any had something to do."""
        is_busy = sum(member.work() for member in self._members.values()) > 0
        for pair, wire in self._wires.items():
            while wire:
                is_busy = True
                self._carry(*pair)
        return is_busy

    def _drain(self) -> None:
        """Go on until no member has anything to do, or asks for a tick."""
        for _ in range(_ROUNDS_MAX):
            for member in self._members.values():
                member.decide(is_wanted=True)
            if not self._round():
                due = [each.tick(self._now_ms) for each in self._members.values()]
                if times := [each for each in due if each is not None]:
                    self._pass(min(times) - self._now_ms)
                elif not any(each.has_work for each in self._members.values()):
                    return
        raise AssertionError("the transfers never end")

    def _deliver(self) -> None:
        source, target = self.chance.sample(self._pair(), 2)
        for _ in range(self.pick(1, 2, 5)):
            if self._wires[source, target]:
                self._carry(source, target)

    def _carry(self, source: int, target: int, *, is_damaged: bool = False) -> None:
        body = self._wires[source, target].popleft()
        try:
            self._members[target].receive(source, body, is_damaged=is_damaged)
        except FrameError as error:
            if (source, target) not in self._lossy:
                raise AssertionError(f"a sound message is refused: {error}") from error
            self._break_link(source, target)

    def _work(self) -> None:
        member = self._anyone()
        for _ in range(self.pick(1, 1, 4)):
            member.work()

    def _decide(self) -> None:
        self._anyone().decide(is_wanted=self.odds(0.7))

    def _serve(self) -> None:
        member = self._anyone()
        self.note(member.id, "answers a client")
        member.metrics.put_total += 1

    def _wait(self) -> None:
        self._pass(self.vary("pause", 1, 3, 3, 3, 100, STALL_MS - 1, STALL_MS, BACKUP_KEPT_MS))

    def _pass(self, ms: int) -> None:
        self.note("waits", ms, "ms")
        self._now_ms += ms
        for member in self._members.values():
            member.tick(self._now_ms)

    # Faults.

    def _break(self) -> None:
        self._break_link(*self._pair())

    def _interrupt(self) -> None:
        """Break the link in the middle of a transfer, and mostly ask for it again."""
        source, target = self._pair()
        self._send_part(source, target)
        self._break_link(source, target)
        for _ in range(self.pick(0, 3, 3)):
            self._members[target].work()
        if self.odds(0.6):
            self._members[source].request(target, 1)
            self._round()

    def _stall(self) -> None:
        """Let nothing happen in the middle of a transfer. Its receiver may become a sender."""
        source, target = self._pair()
        self._send_part(source, target)
        self._pass(STALL_MS + self.pick(-1, 100))
        if self.odds(0.5):
            receiver = self._members[target]
            receiver.catch_up()
            receiver.request(source, 1)
            while receiver.work():
                pass

    def _send_part(self, source: int, target: int) -> None:
        sender = self._members[source]
        if not sender.applied_index:
            sender.catch_up()
        sender.request(target, 1)
        for _ in range(12):
            if not self._members[target].has_part:
                self._round()

    def _break_link(self, one: int, other: int) -> None:
        self.note("the link of", one, "and", other, "breaks, and is made anew")
        for source, target in ((one, other), (other, one)):
            self._members[source].link_down(target)
        for pair in ((one, other), (other, one)):
            self._wires[pair].clear()
            self._lossy.discard(pair)

    def _with_chunk_first(self) -> tuple[int, int] | None:
        """Go on until a chunk is the next message of a sender; return that pair."""
        source, target = pair = self._pair()
        wire = self._wires[pair]
        for _ in range(12):
            if wire and isinstance(stream.decode(wire[0]), stream.Chunk | stream.PackedChunk):
                return pair
            if wire:
                self._carry(source, target)
            elif self._wires[target, source]:
                self._carry(target, source)
            elif not self._members[source].work():
                self._members[target].work()
        return None

    def _damage(self) -> None:
        """A bit of a chunk flips in memory, where no checksum of a frame covers it."""
        if pair := self._with_chunk_first():
            self.note("a bit flips in a chunk from", pair[0], "to", pair[1])
            wire = self._wires[pair]
            wire[0] = wire[0][:-1] + bytes([wire[0][-1] ^ 1 << self.chance.randrange(8)])
            self._carry(*pair, is_damaged=True)

    def _lose(self) -> None:
        if pair := self._with_chunk_first():
            self.note("a full outbox drops a chunk from", pair[0], "to", pair[1])
            self._wires[pair].popleft()
            self._lossy.add(pair)

    def _garble(self) -> None:
        (source, target), body = self._pair(), self.pick(*_MALFORMED)
        self.note(target, "gets", body)
        try:
            self._members[target].snapshots.arrived(source, body)
        except FrameError:
            self._break_link(source, target)
        else:
            raise AssertionError("a malformed message is accepted")

    def _fill_disk(self) -> None:
        room = self.pick(None, None, None, 0, 30_000, 100_000)
        self._anyone().limit_disk(room, is_quota=self.odds(0.5))

    def _rot(self) -> None:
        self._members[self._pair()[0]].rot_copy()

    def _defragment(self) -> None:
        member = self._anyone()
        member.is_defragmenting = not member.is_receiving and self.odds(0.4)
        self.note(member.id, "defragments:", member.is_defragmenting)

    def _hold_store(self) -> None:
        member = self._anyone()
        member.is_store_held = self.odds(0.4)
        self.note("another program locks the store of", member.id, ":", member.is_store_held)


def _close_connections(foreign: set[apsw.Connection], members: dict[int, TransferMember]) -> None:
    """Close what is open, while its VFS is still there."""
    for connection in set(apsw.connections()) - foreign:
        with suppress(OSError, apsw.Error):
            connection.close()
    for member in members.values():
        member.vfs.unregister()
