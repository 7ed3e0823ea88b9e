"""The core as a library: it answers as a bare state does, and its entries give a copy the same.

A third state takes the puts by their short way, as packs do (`core.apply.usual_puts`).
"""

from collections.abc import Callable
from typing import Any, Final

from core.api import Core, RequestError
from core.apply.machine import Applied, apply
from core.model import checks, errors, limits
from core.model.codec import ProposalId, Proposed
from core.model.errors import Failure
from core.model.operations import (
    Compact,
    Compare,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Put,
    Range,
    Txn,
)
from core.mvcc.ranges import read
from core.mvcc.state import State
from core.retired import apply_usual
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer

_Write = Put | DeleteRange | Txn | Compact | LeaseGrant | LeaseRevoke
_KEYS: Final = (b"a", b"b", b"c")
_LEASE: Final = 5
_ID: Final = ProposalId(1, 1)
_MOD, _VALUE = 2, 3
_TEXT: Final[Any] = "text"
_OF_WRONG_TYPES: Final[tuple[Any, ...]] = (
    Range(_TEXT), Range(b"a", _TEXT), Put(b"a", _TEXT), _TEXT, Txn((), (Range(_TEXT),), ()),
    Txn((), (), (Txn((), (_TEXT,), ()),)),
    *(Txn((Compare(*fields),), (), ()) for fields in (
        (0, 0, _TEXT, b"", 0), (0, _VALUE, b"a", b"", 0), (0, _MOD, b"a", b"", b""),
        (256, 0, b"a", b"", 0), (0, -1, b"a", b"", 0),
    )),
)  # fmt: skip
_INVALID: Final[tuple[_Write | Range, ...]] = (
    Range(b""), Put(b""), DeleteRange(b""), Txn((Compare(0, 0, b"", b"", 0),), (), ()),
)  # fmt: skip


class ApiFuzzer(StateFuzzer):
    """Two of `core.api.Core`: one executes, the other applies its entries."""

    STEPS = 50

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._core, self._copy = Core(), Core()
        self._short = State()
        self._left_ms = 0
        """Of the one lease."""

    def actions(self) -> Actions:
        return {self._write: 8, self._read: 2, self._lease: 2, self._wait: 2, self._misuse: 0.5}

    def finish(self) -> None:
        for entry in self._core.take_entries():
            self._copy.apply(entry)
        same("entries that were taken", self._core.take_entries(), [])
        compacted = self.state.compact_revision
        after = self.pick(-1, 0, compacted - 2, compacted - 1, self.state.revision - 1)
        due: object = [each for each in self.changes if each.mod > after]
        if max(after, 0) + 1 < compacted:
            due = errors.COMPACTED
        for core in (self._core, self._copy):
            same("revision", core.revision, self.state.revision)
            same(f"changes after {after}", _outcome(core.changes, after), due)

    def _put(self) -> Put | Txn:
        """Return a usual put, or one that differs from it in one place."""
        key, live = self.pick(*_KEYS), self.state.index.live
        lease = _LEASE * self.odds(0.2)
        put = Put(key, b"%d" % self.state.revision, lease, prev_kv=self.odds(0.1))
        if self.odds(0.3):
            return put
        compare = Compare(0, _MOD, key, b"", (live[key].mod if key in live else 0) + self.odds(0.2))
        other = self.pick(*_KEYS)
        return self.pick(
            Txn((compare,), (put,), ()), Txn((compare,), (put,), (Range(key),)),
            Txn((compare,), (put,), (Put(other),)), Txn((compare,), (put, Range(other)), ()),
            Txn((compare._replace(key=other),), (put,), ()),
            Txn((compare._replace(result=self.pick(1, 3, 255)),), (put,), ()),
            Txn((compare, compare._replace(key=other)), (put,), ()),
        )  # fmt: skip

    def _write(self) -> None:
        if self.odds(0.25):
            compaction = Compact(self.state.revision - self.pick(0, 2))
            self._execute(compaction if self.odds(0.5) else DeleteRange(self.pick(*_KEYS)))
        else:
            self._execute(self._put())

    def _execute(self, write: _Write) -> None:
        found = _outcome(self._core.execute, write)
        if isinstance(write, LeaseGrant):
            write = write._replace(ttl_s=max(write.ttl_s, limits.LEASE_TTL_S_MIN))
        same("answer", found, self._apply_both_ways(write).answer)

    def _apply_both_ways(self, write: _Write) -> Applied:
        due, short = self.apply(write), self._short
        found = [each for _, run in apply_usual(short, [Proposed(_ID, write)]) for each in run]
        found = found or [apply(short, write, self.state.applied_index, 1, self.counts)]
        same("the result by the short way", found, [due])
        sums = [(each.state_hash(), each.resident_bytes) for each in (short, self.state)]
        same("hash and account by the short way", *sums)
        return due

    def _read(self) -> None:
        query = Range(b"a", b"\0", revision=self.pick(0, self.state.revision - 2))
        same("answer", _outcome(self._core.execute, query), read(self.state, query, self.counts))
        self.finish()

    def _lease(self) -> None:
        if _LEASE in self.state.leases and self.odds(0.3):
            self._execute(LeaseRevoke(_LEASE))
        elif _LEASE not in self.state.leases:
            self._execute(LeaseGrant(_LEASE, self.pick(1, 3)))
            self._left_ms = 1_000 * self.state.leases[_LEASE].ttl_s

    def _wait(self) -> None:
        elapsed_ms = max(0, self.pick(0, 700, self._left_ms - 1, self._left_ms))
        self.note(elapsed_ms, "ms")
        self._core.advance(elapsed_ms)
        self._left_ms -= elapsed_ms
        if _LEASE in self.state.leases and self._left_ms <= 0:
            self._apply_both_ways(LeaseRevoke(_LEASE))
        self.finish()

    def _misuse(self) -> None:
        core = self._core
        for operation in _OF_WRONG_TYPES:
            same(f"outcome of {operation}", _outcome(core.execute, operation), TypeError)
        for invalid in _INVALID:
            same(f"outcome of {invalid}", _outcome(core.execute, invalid), errors.EMPTY_KEY)
        twice = Txn((), (Put(b"a"), Put(b"a")), ())
        same("a key put twice", _outcome(core.execute, twice), checks.check_txn(twice, 9))
        for invalid in (LeaseGrant(0, 5), Put(b"a", lease=1 << 70)):
            found = _outcome(core.execute, invalid)
            same(f"code of {invalid}", getattr(found, "code", found), errors.INVALID_ARGUMENT)
        found = _outcome(core.advance, -1), _outcome(core.apply, b"?")
        same("time that goes back, and a wrong entry", found, (ValueError, ValueError))


def _outcome(call: Callable[[Any], object], argument: object) -> object:
    try:
        return call(argument)
    except RequestError as error:
        same("text of an error", (str(error), error.args), (error.text, (error.code, error.text)))
        return Failure(error.code, error.text)
    except (TypeError, ValueError) as error:
        return type(error)
