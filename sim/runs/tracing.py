"""Adds what clients and watchers do to a run's trace. The digest stays as it is."""

from sim.check.wording import heard
from sim.environment.world import ANSWER, CLIENT, WATCH, World
from sim.histories import wording
from sim.histories.history import History, Seen, Watcher, WatchSpec
from sim.histories.ops import Op, Result
from sim.histories.recorder import Recorder


class TracingRecorder(Recorder):
    """Records a history, and writes a trace line for each event, at the member that was asked."""

    def __init__(self, history: History, world: World) -> None:
        super().__init__(history, lambda: world.now_us)
        self._world = world

    def invoke(self, process: int, member: int, op: Op, user: str = "") -> int:
        number = super().invoke(process, member, op, user)
        words = wording.asked(op) + f" as {user}" * bool(user)
        self._world.tell(CLIENT, member, number, process, wording.shown_line(words))
        return number

    def finish(self, number: int, result: Result) -> None:
        member = self._pending[number].member
        super().finish(number, result)
        words = wording.shown_line(wording.told(result))
        self._world.tell(ANSWER, member, number, wording.outcome(result), words)

    def open(self, process: int, member: int, spec: WatchSpec, *, after_rev: int) -> Watcher:
        watcher = super().open(process, member, spec, after_rev=after_rev)
        self._tell(watcher, wording.wanted(spec))
        return watcher

    def see(self, watcher: Watcher, seen: Seen) -> Seen:
        self._tell(watcher, heard(seen))
        return super().see(watcher, seen)

    def close(self, watcher: Watcher) -> None:
        self._tell(watcher, "the client closes the stream")
        super().close(watcher)

    def cancel(self, watcher: Watcher) -> None:
        self._tell(watcher, "the client cancels the watch")
        super().cancel(watcher)

    def _tell(self, watcher: Watcher, words: str) -> None:
        self._world.tell(WATCH, watcher.member, watcher.number, wording.shown_line(words))
