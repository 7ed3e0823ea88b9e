"""Moves the data of a running server while its clients write.

Rule: the source is as before until the fence, and whatever fails after that takes the fence back.
Once the new data counts, nothing is taken back. A dry run is a move that ends before the fence.
"""

from __future__ import annotations

import select
import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from functools import partial
from typing import Final, Generic, TypeVar

from core.mvcc.loading import BrokenStateError
from net.backup import etcd_snapshot
from net.backup.snapshot import meta_of, write_store
from net.backup.source import OvertakenError
from net.disk import RealDisk
from net.faultpoint import faultpoint
from net.store import connection
from net.store.batch import Identity, Meta
from net.store.files import state_path
from server.client.calls import Access, CallError, reachable
from server.move.moving_in import NO_FENCE, Move, Target
from server.move.running_etcd import MoveError, fence, unfence
from server.move.source_service import Service, ServiceError, Unit
from server.move.sources.running import Change, Running
from server.output import tell
from server.replacement.account import Account, Charge
from server.replacement.checks import Predecessor, Successor, findings

LEVEL_S: Final = 1.0
"""The move is level when it needs less time than this for all that the source had before."""
_COPIES_MAX: Final = 10
_TELL_S: Final = 5.0
_LOOK_S: Final = 0.1
_ENDED_LOOK_S: Final = 0.01
_AWAY_S_MAX: Final = 60.0
"""How long the source may not answer: it elects a leader, or starts."""
_UNIT_END_S_MAX: Final = 3.0
"""systemctl has waited for the end already."""
_POD_END_S_MAX: Final = 120.0
"""kubelet looks at its manifests every 20 s, and gives a pod 30 s."""
_Answer = TypeVar("_Answer")


class _Rehearsed(Exception):
    """Ends the copy of a dry run."""

    def __init__(self, charge: Charge) -> None:
        self.charge = charge


class LiveMove(Generic[Change]):
    """One move, from the copy to the switch."""

    def __init__(
        self,
        access: Access,
        source: Running[Change],
        target: Target,
        *,
        is_at_once: bool,
        successor: Successor | None = None,
        drops_history: bool = False,
    ) -> None:
        """`successor`: the new member; None if the data goes to a snapshot."""
        self._access = access
        self._source = source
        self._target = target
        self._is_confirmed = is_at_once
        self._successor = successor
        self._warned: set[str] = set()
        self._drops_history = drops_history
        self._account = Account()
        self._told_at = time.monotonic()
        self._count = 0
        self._copied = 0
        self._fenced_at = 0.0
        self._due = 0
        """The highest revision that the source has told."""

    def run(self, move: Move, identity: Identity, founders: bytes) -> Meta:
        """Move everything, and switch; return the facts of the new store.

        Raises MoveError, CallError, ServiceError, StoreError, OSError: then the source goes on as
        before.
        """
        try:
            made = self._write_until_whole(partial(self._later, move), identity, founders)
            if self._target.snapshot:
                with closing(connection.reader(state_path(self._target.stage, 1))) as store:
                    etcd_snapshot.save(store, RealDisk(), self._target.copy, has_threads=True)
            faultpoint("move.written")
            if made.revision < self._due:
                raise MoveError(f"the source's files end before its revision {self._due}")
            if move.service and (writer := self._source.writer()):
                raise MoveError(f"the source was started behind the fence, as {writer}")
            self._target.switch()
        except BaseException:
            self._take_back(move)
            raise
        finally:
            self._source.close()
        _say(f"switched, {time.monotonic() - self._fenced_at:.2f} s after the fence")
        return made

    def rehearse(self, identity: Identity, founders: bytes) -> Charge:
        """Do what `run` does before the fence, without waiting for the operator; raise as it would.

        The caller deletes what is left in the target.
        """

        def later() -> Iterator[Sequence[Change]]:
            charge = yield from self._until_level()
            if obstacle := self._source.obstacle():
                _say(f"a move would wait, since {obstacle}")
            raise _Rehearsed(charge)

        try:
            self._write_until_whole(later, identity, founders)
        except _Rehearsed as end:
            return end.charge
        finally:
            self._source.close()
        raise AssertionError("every copy goes on with its later changes")

    def _write_until_whole(
        self, later: Callable[[], Iterator[Sequence[Change]]], identity: Identity, founders: bytes
    ) -> Meta:
        """Copy again whenever the source has dropped changes. A fence stays, and prevents that."""
        self._judge(self._source.predecessor(), Charge())
        for _ in range(_COPIES_MAX):
            try:
                return self._write(later, identity, founders)
            except (OvertakenError, BrokenStateError) as fault:
                _say(f"{fault}: beginning again")
        raise MoveError(
            f"the source dropped changes before they were read, {_COPIES_MAX} times: let it keep "
            "more history, or move when clients write less"
        )

    def _write(
        self, later: Callable[[], Iterator[Sequence[Change]]], identity: Identity, founders: bytes
    ) -> Meta:
        _say("copying")
        target, self._copied = self._target, 0
        self._account = Account(drops_history=self._drops_history)
        with closing(self._source.copy(target.disk, target.copy, later)) as data:
            faultpoint("move.copied")
            facts = partial(meta_of, data, identity, founders)
            return write_store(
                data,
                target.disk,
                target.stage,
                facts,
                written=self._tell_copied,
                seen=self._account.add,
                drops_history=self._drops_history,
            )

    def _tell_copied(self, count: int) -> None:
        self._copied += count
        # While it follows, `_tell` speaks first.
        if time.monotonic() - self._told_at > _TELL_S + LEVEL_S:
            _say(f"{self._copied} changes are copied")
            self._told_at, self._count = time.monotonic(), 0

    def _later(self, move: Move) -> Iterator[Sequence[Change]]:
        """Yield all changes after the copy; on the way wait, fence and drain."""
        if not self._fenced_at:
            yield from self._until_level()
            if not self._is_confirmed or self._source.obstacle():
                yield from self._until_the_word()
                yield from self._until_no_obstacle()
                yield from self._caught_up()
                self._check()
            yield from self._caught_up()
            self._fence(move)
            faultpoint("move.fenced")
        if move.service:
            yield from self._source.rest()
        else:
            yield from self._source.until(self._due)
            if self._source.revision != self._due:
                raise MoveError("the source was written to behind the fence: begin again")
        faultpoint("move.drained")

    def _until_level(self) -> Generator[Sequence[Change], None, Charge]:
        _say(f"copied; following from revision {self._source.revision}")
        yield from self._caught_up()
        _say(f"level with the source at revision {self._source.revision}")
        faultpoint("move.level")
        return self._check()

    def _check(self) -> Charge:
        """Make every check with the data so far. Raises MoveError."""
        _patiently(self._source.check)
        charge = self._account.charge(_patiently(self._source.compacted))
        self._judge(_patiently(self._source.predecessor), charge)
        return charge

    def _judge(self, old: Predecessor, charge: Charge) -> None:
        found = findings(old, self._successor, charge)
        for each in found:
            if not each.is_fault and each.text not in self._warned:
                self._warned.add(each.text)
                _say(f"warning: {each.text}")
        if faults := [each.text for each in found if each.is_fault]:
            raise MoveError("; and ".join(faults))

    def _caught_up(self) -> Iterator[Sequence[Change]]:
        while True:
            newest = self._newest()
            began = time.monotonic()
            yield from self._told(self._source.until(newest))
            if time.monotonic() - began < LEVEL_S:
                return

    def _until_the_word(self) -> Iterator[Sequence[Change]]:
        """Go on following until a line is read from standard input. Raises MoveError at its end."""
        if self._is_confirmed:
            return
        _say("press Enter to stop all writes there and switch, or Ctrl+C to leave it as it is")
        while not select.select([sys.stdin], [], [], 0)[0]:
            yield from self._told(self._source.waiting(_LOOK_S))
        if not sys.stdin.readline():
            raise MoveError(
                "standard input closed before you pressed Enter; use --at-once to switch without "
                "a prompt"
            )
        self._is_confirmed = True

    def _until_no_obstacle(self) -> Iterator[Sequence[Change]]:
        told = ""
        while obstacle := self._source.obstacle():
            if obstacle != told:
                _say(f"waiting, since {obstacle}")
                told = obstacle
            yield from self._told(self._source.waiting(LEVEL_S))

    def _fence(self, move: Move) -> None:
        self._fenced_at = time.monotonic()
        if move.service:
            self._stop(move.service)
            _say(f"fenced: the source took {time.monotonic() - self._fenced_at:.2f} s to stop")
        else:
            fence(self._access, move.fence)
            _say(f"fenced: the source takes no writes since revision {self._newest()}")

    def _stop(self, service: Service) -> None:
        # An open watch would delay the source's shutdown.
        self._source.close()
        _say(service.step)
        service.disable()
        limit_s = _UNIT_END_S_MAX if isinstance(service, Unit) else _POD_END_S_MAX
        until = time.monotonic() + limit_s
        while writer := self._source.writer():
            if time.monotonic() > until:
                raise MoveError(
                    f"{writer} still has the source's files open after {limit_s:.0f} s: does "
                    "--fence name what runs the source?"
                )
            time.sleep(_ENDED_LOOK_S)
        try:
            self._source.newest()
        except CallError:
            return
        raise MoveError("the source still answers: --fence and --source-data name another server")

    def _newest(self) -> int:
        self._due = max(self._due, _patiently(self._source.newest))
        return self._due

    def _told(self, some: Iterable[Sequence[Change]]) -> Iterator[Sequence[Change]]:
        """Pass changes on; tell revision, lag and rate now and then."""
        for changes in some:
            yield changes
            self._count += len(changes)
            self._tell()
        self._tell()

    def _tell(self) -> None:
        took_s = time.monotonic() - self._told_at
        if took_s < _TELL_S:
            return
        revision = self._source.revision
        lag = max(0, self._newest() - revision)
        _say(f"at revision {revision}, {lag} behind; {self._count / took_s:.0f} changes/s")
        self._told_at, self._count = time.monotonic(), 0

    def _take_back(self, move: Move) -> None:
        try:
            self._target.take_back(lambda: lift(self._access, move) if self._fenced_at else None)
        except (CallError, ServiceError, OSError) as fault:
            _say(f"the source may still be fenced ({fault}): run trine move --abort")
            return
        if not self._target.is_switched:
            _say("taken back: the source takes writes as before")


def lift(access: Access, move: Move) -> None:
    """Take the fence of a move back, if it is there. Raises CallError, ServiceError, OSError."""
    if move.service is None:
        if move.fence != NO_FENCE:
            unfence(access, move.fence)
        return
    move.service.restore()
    _patiently(lambda: reachable(access))


def _patiently(ask: Callable[[], _Answer]) -> _Answer:
    """Repeat a read until the source answers. Raises CallError after a minute."""
    began = told_at = time.monotonic()
    while True:
        try:
            return ask()
        except CallError as fault:
            now = time.monotonic()
            if now - began > _AWAY_S_MAX:
                raise
            if now - told_at > _TELL_S:
                _say(f"waiting for the source: {fault}")
                told_at = now
        time.sleep(_LOOK_S)


def _say(sentence: str) -> None:
    tell("move", sentence)
