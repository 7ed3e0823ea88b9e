"""Sending: a message waits for its write, entries for their window, a snapshot for its time."""

from itertools import count

from net.event_loop.driver_io import Io, PeerMessage
from net.event_loop.outbox import Outbox
from net.raft import progress
from net.raft.progress import SNAPSHOT_AGAIN_MS, SNAPSHOT_LOST_MS, Progress
from net.raft.states import SNAPSHOT
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer


class SendingFuzzer(StateFuzzer):
    """The outbox, and a leader's record of one follower that keeps up and of one that is behind."""

    STEPS = 200

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._messages_max = self.limit(progress, "WINDOW_MESSAGES", 2, 4)
        self._bytes_max = self.limit(progress, "WINDOW_BYTES", 4, 6)
        self._outbox, self._numbers = Outbox(), count()
        self._held: list[tuple[int, PeerMessage]] = []
        self._written = self._durable = self._now_ms = 0
        self._near, self._behind = Progress(2), Progress(3)
        self._behind.compare_with_log(1)
        self._in_flight: dict[int, int] = {}
        self._snapshot_ms = self._snapshot_index = 0

    def actions(self) -> Actions:
        return {
            self._post: 4, self._persist: 2, self._refuse: 0.5, self._send: 5, self._answer: 2,
            self._expire: 1, self._ask_snapshot: 4, self._end_snapshot: 2, self._relink: 0.5,
            self._elect: 0.3,
        }  # fmt: skip

    def perform(self, action: Action) -> None:
        self._now_ms += self.pick(0, 1, SNAPSHOT_AGAIN_MS)
        action()
        sizes = self._in_flight.values()
        is_full = len(sizes) >= self._messages_max or sum(sizes) >= self._bytes_max
        same("the window is full", self._near.is_full, is_full)
        same("a message waits", self._outbox.is_holding, bool(self._held))

    def finish(self) -> None:
        self._persist()

    def _post(self) -> None:
        self._written += self.odds(0.6)
        after, io = self.pick(0, self._durable, self._written, self._written), Io()
        self._outbox.send(io, message := PeerMessage(2, 0, b"%d" % next(self._numbers)), after)
        same(f"sent at once, after write {after}", io.sends, [message] * (after <= self._durable))
        if after > self._durable:
            self._held.append((after, message))

    def _persist(self) -> None:
        sequence, io = self.chance.randint(max(0, self._durable - 1), self._written), Io()
        self._outbox.persisted(io, sequence)
        self._durable = max(self._durable, sequence)
        due = [message for after, message in self._held if after <= sequence]
        same(f"sent after write {sequence}", io.sends, due)
        del self._held[: len(due)]

    def _refuse(self) -> None:
        sequence = self.chance.randint(self._durable + 1, self._written + 1)
        self.note("write", sequence)
        self._outbox.withdraw(sequence)
        self._held = [each for each in self._held if each[0] < sequence]

    def _send(self) -> None:
        self._near.record_message(self._now_ms, 0)
        if size := self.pick(0, 1, 2, 3):
            self._near.record_sent(size)
            self._in_flight[self._near.stamp] = size

    def _answer(self) -> None:
        stamp = self._near.stamp - self.pick(0, 1, 2, 3)
        self._near.record_response(stamp)
        self._in_flight = {at: size for at, size in self._in_flight.items() if at > stamp}

    def _expire(self) -> None:
        is_silent = self.odds(0.5)
        self._near.expire_in_flight(self._near.heard_ms - (not is_silent))
        if is_silent:
            self._in_flight.clear()

    def _ask_snapshot(self) -> None:
        self._now_ms = max(self._now_ms, self._snapshot_ms - self.pick(0, 1, 1, SNAPSHOT_LOST_MS))
        is_due, index = self._now_ms >= self._snapshot_ms, self.pick(1, 5)
        assert not self._near.asks_snapshot(self._now_ms, index), "a needless snapshot"
        same("a snapshot is due", self._behind.asks_snapshot(self._now_ms, index), is_due)
        if is_due:
            self._snapshot_ms, self._snapshot_index = self._now_ms + SNAPSHOT_LOST_MS, index

    def _end_snapshot(self) -> None:
        """The transfer ends, or the follower tells where its log ends."""
        has_all = self.odds(0.5)
        if self.odds(0.6):
            self._behind.snapshot_sent(self._now_ms, succeeded=has_all)
            if self._snapshot_index:
                self._snapshot_ms = self._now_ms + SNAPSHOT_AGAIN_MS * (10 if has_all else 1)
        else:
            self._behind.record_log_end(self._snapshot_index - (not has_all))
            if has_all and self._snapshot_index:
                self._snapshot_ms = self._snapshot_index = 0

    def _relink(self) -> None:
        for follower in (self._near, self._behind):
            follower.has_new_link(self._now_ms)
        self._in_flight.clear()
        self._snapshot_ms = min(self._snapshot_ms, self._now_ms + SNAPSHOT_AGAIN_MS)

    def _elect(self) -> None:
        for follower in (self._near, self._behind):
            follower.begin(self._now_ms, 4)
        for base_index in (4, 3, 4):
            self._behind.compare_with_log(base_index)
            same("it needs a snapshot", self._behind.state is SNAPSHOT, base_index == 4)
        self._in_flight.clear()
        self._snapshot_ms = self._snapshot_index = 0
