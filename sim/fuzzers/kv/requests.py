"""Requests: each gets one answer, in the step that decides it, whatever log and leader do.

Proposals are committed, refused, lost or never heard of again; so are ReadIndex rounds and requests
that were forwarded. A request times out one timeout after the first tick that saw it.
"""

from collections.abc import Sequence
from typing import Final, Literal

from attrs import define, evolve

from core.events import inputs
from core.events.effects import Effect, EndStream, ForwardToLeader, Propose, ReadIndex
from core.events.watch_types import WatchStream
from core.model import errors, operations as ops
from core.model.answers import Done, MembersAnswer
from core.model.errors import Failure
from sim.fuzzers.core_fuzzer import CONFIG, ME, CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, same

_TIMEOUT_MS: Final = 4_000
_LEADERLESS_MS: Final = 3_000
_WRITES: Final[tuple[ops.Command, ...]] = ops.DeleteRange(b"k"), ops.Txn((), (), ()), ops.Put(b"k")
_Awaits = Literal["log", "round", "answer", "change", "index"]


@define
class _Open:
    awaits: _Awaits
    number: int
    """The proposal, round, forwarded request or index. 0: a round that is not sent yet."""
    seen_ms: int | None = None
    is_read: bool = False


class RequestsFuzzer(CoreFuzzer):
    """A member of a cluster whose other members are the fuzzer."""

    STEPS = 400

    def __init__(self, setting: Setting) -> None:
        config = evolve(CONFIG, request_timeout_ms=_TIMEOUT_MS, election_timeout_ms=1_000)
        super().__init__(setting, config)
        self._leader = self._lost_ms = self._commit_index = 0
        self._open: dict[int, _Open] = {}
        self._due: dict[int, Failure | None] = {}
        """The answers that the next step must give. None: any but an error."""
        self._log: list[Propose] = []
        self._unsent: list[_Open] = []
        self._streams: list[WatchStream] = []

    def actions(self) -> Actions:
        return {
            self._write: 10, self._read: 8, self._forward: 8, self._commit: 10, self._give_up: 3,
            self._confirm: 6, self._answer: 10, self._change_leader: 4, self._wait: 12,
            self._snapshot: 5, self._watch: 2, self._alarm: 1, self._stand_aside: 1,
        }  # fmt: skip

    def finish(self) -> None:
        for _ in range(20):
            self._commit()
            self._wait()
        same("requests that still wait", self._open, {})
        same("proposals that still wait", self.node.proposals_waiting, 0)

    def observe(self, effects: Sequence[Effect]) -> None:
        if not effects:
            return
        answers = answers_in(effects).items()
        found = {token: each if isinstance(each, Failure) else None for token, each in answers}
        same("answers", found, self._due)
        self._due = {}
        self._log += only(Propose, effects)
        for (number,) in only(ReadIndex, effects):
            assert self._leader, "a ReadIndex round without a leader fails its reads at once"
            self._unsent.pop(0).number = number

    def step(self, given: inputs.Input) -> Sequence[Effect]:
        effects = super().step(given)
        same("missing answers", self._due, {})
        assert not (self._leader and self._unsent), "a read waits though there is a leader"
        return effects

    def _end(self, awaits: _Awaits, number: int | None, answer: Failure | None) -> None:
        """Expect the answer to the requests that wait for something; None: any of that kind."""
        for token, each in list(self._open.items()):
            if each.awaits == awaits and number in (None, each.number):
                del self._open[token]
                self._due[token] = answer

    def _write(self) -> None:
        token, size = next(self.tokens), CONFIG.request_bytes_max + self.odds(0.05)
        command = self.pick(*_WRITES)
        if size > CONFIG.request_bytes_max:
            self._due[token] = errors.REQUEST_TOO_LARGE
        for each in only(Propose, self.step(inputs.CommandReceived(token, command, size))):
            self._open[token] = _Open("log", each.sequence)

    def _commit(self) -> None:
        pack = [self._log.pop(0) for _ in self._log[: self.vary("pack", 0, 1, 1, 3)]]
        for each in pack:
            self._end("log", each.sequence, None)
        self._end("index", self.state.applied_index + 1, None)
        self.commit(*(each.payload for each in pack))

    def _snapshot(self) -> None:
        if self._leader != ME:
            self._end("index", self.state.applied_index + 1, None)
            self.install()

    def _give_up(self) -> None:
        sequences, is_refused = [each.sequence for each in self._log[-2:]], self.odds(0.5)
        for each in sequences:
            self._end("log", each, errors.NO_LEADER if is_refused else errors.TIMED_OUT_LEADER)
        if is_refused or self.odds(0.5):
            del self._log[-2:]
        self.step(inputs.Refused(sequences, False) if is_refused else inputs.Lost(sequences))

    def _alarm(self) -> None:
        """An alarm is proposed once, and again if that proposal fails."""
        is_full = self.odds(0.5)
        cause = inputs.Refused((), disk_full=True) if is_full else inputs.StatesDiffer(ME)
        kind = ops.AlarmKind.NOSPACE if is_full else ops.AlarmKind.CORRUPT
        proposed = only(Propose, [*self.step(cause), *self.step(cause)])
        due = [(ME, kind, True)] if is_full or self._leader == ME else []
        same("alarms", [each.command for each in proposed], due)
        if proposed:
            self.fail(self._log.pop().sequence)

    def _read(self) -> None:
        token, is_forwarded = next(self.tokens), self.flag("forwarded read", 0.2)
        if is_forwarded and self._leader != ME:
            self._due[token] = errors.NO_LEADER
        else:
            self._unsent.append(self._open.setdefault(token, _Open("round", 0, is_read=True)))
        kind = inputs.ForwardedRequestReceived if is_forwarded else inputs.QueryReceived
        self.step(kind(token, ops.Range(b"k") if self.odds(0.5) else ops.Barrier()))

    def _confirm(self) -> None:
        for read in [each for each in self._open.values() if each.awaits == "round"][:1]:
            if not (number := read.number):
                return
            if self.flag("lost round", 0.2):
                self._end("round", number, errors.LEADER_CHANGED)
                self.step(inputs.ReadLost(number))
            else:
                self.step(inputs.ReadReady(number, self._await_index(read)))

    def _await_index(self, request: _Open) -> int:
        applied = self.state.applied_index
        self._commit_index = max(self._commit_index, applied + self.vary("lag", 0, 0, 1, 2))
        request.awaits, request.number = "index", self._commit_index
        self._end("index", applied, None)
        return self._commit_index

    def _forward(self) -> None:
        if self._leader == ME:
            return
        token, is_change = next(self.tokens), not self._leader or self.odds(0.5)
        if not self._leader:
            self._due[token] = errors.NO_LEADER
        query = ops.LeaseKeepAlive(1) if self.odds(0.5) else ops.LeaseTimeToLive(1)
        change = inputs.ChangeReceived(token, ops.MemberRemove(3))
        effects = self.step(change if is_change else inputs.QueryReceived(token, query))
        if self._leader:
            (sent,) = only(ForwardToLeader, effects)
            same("forwarded to", sent.leader, self._leader)
            self._open[token] = _Open("change" if is_change else "answer", sent.number)

    def _answer(self) -> None:
        request = self.pick(_Open("answer", 0), *self._open.values())
        number = request.number
        if request.awaits == "answer":
            self._end("answer", number, None)
            self.step(inputs.LeaderAnswered(number, Done(1)))
        elif request.awaits == "change":
            # The client must find its change in the member list of the member that it asked.
            answer = MembersAnswer(1, self._await_index(request), ())
            self.step(inputs.LeaderAnswered(number, answer))

    def _change_leader(self) -> None:
        before, self._leader = self._leader, self.vary("leader", 0, ME, 2, 2, 3)
        self.term += 1
        if before:
            self._lost_ms = self.now_ms
        if before != self._leader:
            self._end("change", None, errors.TIMED_OUT_LEADER)
        asked = {token: each for token, each in self._open.items() if each.awaits == "answer"}
        if self._leader == ME:
            self._lead(asked)
        else:
            sent = only(ForwardToLeader, self.step(inputs.Deposed(self.term, self._leader)))
            due = [(each.number, self._leader) for each in asked.values() if self._leader]
            same("forwarded again", [(each.number, each.leader) for each in sent], due)

    def _lead(self, asked: dict[int, _Open]) -> None:
        """The member answers the queries that it had forwarded, after a round of their own."""
        if asked:
            self._unsent.append(round_ := _Open("round", 0))
            self.step(inputs.Elected(self.term))
            self._end("answer", None, None)
            self.step(inputs.ReadReady(round_.number, self.state.applied_index))
        else:
            self.step(inputs.Elected(self.term))

    def _watch(self) -> None:
        stream, wants_leader = WatchStream(), self.odds(0.7)
        ended = only(EndStream, self.step(inputs.WatchOpened(stream, 1 << 30, wants_leader)))
        same("refused streams", len(ended), wants_leader and not self._leader)
        if wants_leader and not ended:
            self._streams.append(stream)

    def _stand_aside(self) -> None:
        """All that waits for the log fails, and so do new requests until the member is back."""
        self._end("log", None, errors.TIMED_OUT)
        for token in [token for token, each in self._open.items() if each.is_read]:
            del self._open[token]
            self._due[token] = errors.NO_LEADER
        self._unsent.clear()
        ended = only(EndStream, self.step(inputs.StandsAside(is_aside=True)))
        same("streams that end at once", len(ended), 0)
        write, read = next(self.tokens), next(self.tokens)
        self._due[write] = errors.NO_LEADER
        self.step(inputs.CommandReceived(write, self.pick(*_WRITES), 0))
        self._due[read] = errors.NO_LEADER
        self.step(inputs.QueryReceived(read, ops.Barrier()))
        self.step(inputs.StandsAside(is_aside=False))

    def _wait(self) -> None:
        now_ms = self.now_ms + self.pick(500, 1_000)
        for token, each in list(self._open.items()):
            if each.seen_ms is None:
                each.seen_ms = now_ms
            elif each.awaits != "index" or each.is_read:
                self.require_wakeup(each.seen_ms + _TIMEOUT_MS, "a request times out")
                if now_ms >= each.seen_ms + _TIMEOUT_MS:
                    del self._open[token]
                    self._due[token] = errors.TIMED_OUT
        due: list[WatchStream] = []
        if self._streams and not self._leader:
            self.require_wakeup(self._lost_ms + _LEADERLESS_MS, "streams end")
            if now_ms >= self._lost_ms + _LEADERLESS_MS:
                due, self._streams = self._streams, []
        ended = only(EndStream, self.tick(now_ms - self.now_ms))
        same("streams that end without a leader", [each.stream for each in ended], due)
        assert (self.node.next_due_ms() or now_ms + 1) > now_ms, "it never sleeps"
