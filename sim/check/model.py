"""A small model of etcd that returns exact results, and keeps all revisions for later reads.

It uses only `sim.histories.ops`, and shares nothing with the product or with
`sim.etcd_oracle.oracle`. A compaction only sets a number. There is no clock: the caller ends
leases.

    live       key -> Kv, and `names`, the same keys sorted
    changes    the changes of each revision; revisions 0 and 1 have none
    versions   key -> all its versions, oldest first; a tombstone has version 0
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator
from operator import attrgetter, eq, gt, lt, ne
from typing import Final, Protocol, TypeVar

from sim.check import shape
from sim.check.by_revision import up_to
from sim.histories.ops import (
    PLAIN_RANGE,
    Compact,
    CompactDone,
    Compare,
    Delete,
    DeleteDone,
    Failed,
    Grant,
    GrantDone,
    Kv,
    Op,
    Put,
    PutDone,
    Range,
    RangeDone,
    Result,
    Revoke,
    RevokeDone,
    Txn,
    TxnDone,
    TxnOp,
    TxnResult,
)

COMPACTED: Final = Failed(shape.COMPACTED)
FUTURE: Final = Failed(shape.FUTURE)
KEY_NOT_FOUND: Final = Failed(shape.KEY_NOT_FOUND)
LEASE_NOT_FOUND: Final = Failed(shape.LEASE_NOT_FOUND)
LEASE_EXISTS: Final = Failed(shape.LEASE_EXISTS)

SIGNS: Final = {"=": eq, "!=": ne, "<": lt, ">": gt}
NO_KV: Final = Kv("", "", 0, 0, 0)
MOD: Final = attrgetter("mod")

Shape = TypeVar("Shape")


class _Maker(Protocol):
    def __call__(self, kind: type[Shape], fields: tuple[object, ...]) -> Shape: ...


_new: Final[_Maker] = type.__getattribute__(tuple, "__new__")
"""Creates a named tuple from a tuple, in half the time that its class needs."""

Path = tuple[bool, "tuple[Path, ...]"]
"""The branch that a transaction takes, and the same for the transactions nested in it."""


class Model:
    """An etcd without clock, network, disk and members."""

    def __init__(self, *, knows_leases: bool = True) -> None:
        """Begin at revision 1. Without `knows_leases` every lease is assumed to exist."""
        self.rev = 1
        self.compacted = -1
        self.live: dict[str, Kv] = {}
        self.names: list[str] = []
        self.changes: list[tuple[Kv, ...]] = [(), ()]
        self.versions: dict[str, list[Kv]] = {}
        self.leases: dict[int, int] = {}
        self.knows_leases = knows_leases
        self._ever: list[str] = []

    def begin_at(self, rev: int, kvs: tuple[Kv, ...]) -> "Model":
        """Give a new model a revision and the keys at it. It knows no earlier changes."""
        self.rev, self.changes = rev, up_to(rev, self.changes[0])
        for kv in kvs:
            self._born(kv.key, kv)
            self.live[kv.key] = kv
        return self

    def skip(self) -> None:
        """Make a revision that changes none of the model's keys."""
        self.changes.append(())
        self.rev += 1

    def apply(self, op: Op) -> Result:
        """Apply an operation, and return the result that a client must get.

        An error changes nothing.

        The caller checks the request itself (`sim.check.shape`). Costs O(keys touched). Raises
        TypeError for operations that depend on time or members.
        """
        if isinstance(op, Put):
            return self._put(op)
        if isinstance(op, Range):
            return self.read(op)
        if isinstance(op, Txn):
            return self._txn(op)
        if isinstance(op, Delete):
            return self._delete(op)
        if isinstance(op, Compact):
            return self._compact(op)
        if isinstance(op, Grant):
            return self._grant(op)
        if isinstance(op, Revoke):
            return RevokeDone(self.rev) if self.revoke(op.lease) else LEASE_NOT_FOUND
        raise TypeError(f"the model does not support {op}")

    def revoke(self, lease: int) -> bool:
        """End a lease, and delete its keys in one revision. Returns whether it existed."""
        if self.knows_leases and self.leases.pop(lease, None) is None:
            return False
        fresh: list[Kv] = []
        for name in self.keys_of(lease):
            self._bury(name, self.rev + 1, fresh)
        self._commit(fresh)
        return True

    def impose(self, changes: tuple[Kv, ...]) -> None:
        """Create the next revision from known changes. A tombstone has version 0."""
        fresh: list[Kv] = []
        for kv in changes:
            if kv.key in self.live:
                self._bury(kv.key, kv.mod, fresh)
                self.versions[kv.key].pop()
            if kv.version:
                self._born(kv.key, kv)
                self.live[kv.key] = kv
            else:
                self.versions.setdefault(kv.key, []).append(kv)
        self._commit(list(changes))

    def keys_of(self, lease: int) -> list[str]:
        """Return the keys attached to a lease, sorted. Costs O(keys)."""
        return [name for name in self.names if self.live[name].lease == lease]

    def undo(self) -> None:
        """Undo the newest revision."""
        for kv in reversed(self.changes.pop()):
            name = kv.key
            versions = self.versions[name]
            versions.pop()
            before = versions[-1] if versions else None
            if before is not None and before.version:
                if name not in self.live:
                    insort(self.names, name)
                self.live[name] = before
            elif name in self.live:
                del self.live[name]
                del self.names[bisect_left(self.names, name)]
        self.rev -= 1

    # Reading.

    def read(self, op: Range) -> Result:
        """Read a range at the newest revision, or at the one in the request."""
        rev = op[2]
        if rev > 0:
            if rev > self.rev:
                return FUTURE
            if rev < self.compacted:
                return COMPACTED
        return self._read(op, self.rev)

    def read_any(self, op: Range) -> Result:
        """Read a range as if nothing had been compacted."""
        return FUTURE if op[2] > self.rev else self._read(op, self.rev)

    def _read(self, op: Range, head: int) -> RangeDone:
        """Read a range. `head` is the newest revision, within a transaction its own."""
        key, end, rev, limit = op[:4]
        if 0 < rev < head:
            kvs = tuple(self.at(key, end, rev))
        elif not end:
            kv = self.live.get(key)
            kvs = () if kv is None else (kv,)
        else:
            live = self.live
            kvs = tuple([live[name] for name in _span(self.names, key, end)])
        total = len(kvs)
        if op[6]:
            return RangeDone(head, (), total)
        if op[7:] != PLAIN_RANGE:
            kvs = _arranged(kvs, op)
        more = 0 < limit < len(kvs)
        if more:
            kvs = kvs[:limit]
        if op[5]:
            kvs = tuple([kv._replace(value="") for kv in kvs])
        return _new(RangeDone, (head, kvs, total, more))

    def at(self, key: str, end: str, rev: int) -> Iterator[Kv]:
        """Yield the keys of a range as of a revision, sorted, even if it is compacted."""
        for name in _span(self._ever, key, end) if end else (key,):
            kv = self.version_at(name, rev)
            if kv is not None:
                yield kv

    def version_at(self, name: str, rev: int) -> Kv | None:
        """Return a key as of a revision; None if it did not exist."""
        versions = self.versions.get(name)
        if not versions:
            return None
        kv = versions[bisect_right(versions, rev, key=MOD) - 1]
        return kv if kv.version and kv.mod <= rev else None

    # Writing.

    def _put(self, op: Put) -> Result:
        key, value, lease, prev_kv, ignore_value, ignore_lease = op
        if lease and self.knows_leases and lease not in self.leases:
            return LEASE_NOT_FOUND
        rev = self.rev + 1
        old = self.live.get(key)
        if ignore_value or ignore_lease:
            if old is None:
                return KEY_NOT_FOUND
            value, lease = _kept(op, old)
        if old is None:
            kv = _new(Kv, (key, value, rev, rev, 1, lease))
            self._born(key, kv)
        else:
            kv = _new(Kv, (key, value, old[2], rev, old[4] + 1, lease))
            self.versions[key].append(kv)
        self.live[key] = kv
        self.changes.append((kv,))
        self.rev = rev
        return _new(PutDone, (rev, old if prev_kv else None))

    def _delete(self, op: Delete) -> DeleteDone:
        fresh: list[Kv] = []
        gone = self._bury_all(op, self.rev + 1, fresh)
        self._commit(fresh)
        return DeleteDone(self.rev, len(gone), gone if op.prev_kv else ())

    def _bury_all(self, op: Delete, rev: int, fresh: list[Kv]) -> tuple[Kv, ...]:
        if op.end:
            names = list(_span(self.names, op.key, op.end))
        else:
            names = [op.key] if op.key in self.live else []
        return tuple([self._bury(name, rev, fresh) for name in names])

    def _bury(self, name: str, rev: int, fresh: list[Kv]) -> Kv:
        old = self.live.pop(name)
        del self.names[bisect_left(self.names, name)]
        tombstone = Kv(name, "", 0, rev, 0)
        self.versions[name].append(tombstone)
        fresh.append(tombstone)
        return old

    def _born(self, name: str, kv: Kv) -> None:
        insort(self.names, name)
        versions = self.versions.get(name)
        if versions is None:
            insort(self._ever, name)
            self.versions[name] = [kv]
        else:
            versions.append(kv)

    def _commit(self, fresh: list[Kv]) -> None:
        if fresh:
            self.changes.append(tuple(fresh))
            self.rev += 1

    def _txn(self, op: Txn) -> Result:
        path = self._path(op)
        branch = op[1] if path[0] else op[2]
        if len(branch) == 1:
            each = branch[0]
            if type(each) is Put and not each[2] and not each[4] and not each[5]:
                done = self._put(each)
                return _new(TxnDone, (self.rev, path[0], (done,)))
            if type(each) is Range and not each[2]:
                return _new(TxnDone, (self.rev, path[0], (self.read(each),)))
        error = self._forbidden(op, path)
        if error is not None:
            return error
        fresh: list[Kv] = []
        done = self._run(op, path, fresh)
        self._commit(fresh)
        return done if done.rev == self.rev else stamped(done, self.rev)

    def _path(self, op: Txn) -> Path:
        """Evaluate all comparisons, on the state before the transaction."""
        succeeded = True
        for compare in op[0]:
            if not self._holds(compare):
                succeeded = False
                break
        branch = op[1] if succeeded else op[2]
        nested = [self._path(each) for each in branch if type(each) is Txn]
        return succeeded, tuple(nested) if nested else ()

    def _holds(self, compare: Compare) -> bool:
        key, target, sign, operand, end = compare
        if target == "mod" and sign == "=" and not end:
            kv = self.live.get(key)
            return (0 if kv is None else kv[3]) == operand
        holds = SIGNS[sign]
        if end:
            kvs = [self.live[name] for name in _span(self.names, key, end)]
        else:
            kvs = [self.live[key]] if key in self.live else []
        if not kvs:
            return target != "value" and holds(getattr(NO_KV, target), operand)
        return all([holds(getattr(kv, target), operand) for kv in kvs])

    def _forbidden(self, op: Txn, path: Path) -> Failed | None:
        """Check the branches taken, so that running them cannot fail."""
        succeeded, nested = path
        paths = iter(nested)
        for each in op.then if succeeded else op.orelse:
            error: Failed | None = None
            if isinstance(each, Range):
                if each.rev > self.rev:
                    error = FUTURE
                elif each.rev and each.rev < self.compacted:
                    error = COMPACTED
            elif isinstance(each, Put):
                if each.lease and self.knows_leases and each.lease not in self.leases:
                    error = LEASE_NOT_FOUND
                elif (each.ignore_value or each.ignore_lease) and each.key not in self.live:
                    error = KEY_NOT_FOUND
            elif isinstance(each, Txn):
                error = self._forbidden(each, next(paths))
            if error is not None:
                return error
        return None

    def _run(self, op: Txn, path: Path, fresh: list[Kv]) -> TxnDone:
        """Run the branch taken. Results have the revision as of that point."""
        succeeded, nested = path
        paths = iter(nested)
        rev = self.rev + 1
        results: list[TxnResult] = []
        for each in op.then if succeeded else op.orelse:
            if isinstance(each, Put):
                results.append(self._write(each, rev, fresh))
            elif isinstance(each, Range):
                results.append(self._read(each, rev if fresh else self.rev))
            elif isinstance(each, Delete):
                gone = self._bury_all(each, rev, fresh)
                head = rev if fresh else self.rev
                results.append(DeleteDone(head, len(gone), gone if each.prev_kv else ()))
            else:
                results.append(self._run(each, next(paths), fresh))
        head = rev if fresh else self.rev
        done = TxnDone(head, succeeded, tuple(results))
        return done if all([each.rev == head for each in results]) else stamped(done, head)

    def _write(self, op: Put, rev: int, fresh: list[Kv]) -> PutDone:
        key, value, lease, prev_kv, ignore_value, ignore_lease = op
        old = self.live.get(key)
        if ignore_value or ignore_lease:
            # An earlier deletion up to the end of the key space may have taken the key.
            value, lease = _kept(op, old or NO_KV)
        if old is None:
            kv = _new(Kv, (key, value, rev, rev, 1, lease))
            self._born(key, kv)
        else:
            kv = _new(Kv, (key, value, old[2], rev, old[4] + 1, lease))
            self.versions[key].append(kv)
        self.live[key] = kv
        fresh.append(kv)
        return _new(PutDone, (rev, old if prev_kv else None))

    # Compaction and leases.

    def _compact(self, op: Compact) -> Result:
        if op.rev <= self.compacted:
            return COMPACTED
        if op.rev > self.rev:
            return FUTURE
        self.compacted = op.rev
        return CompactDone(self.rev)

    def _grant(self, op: Grant) -> Result:
        if op.lease in self.leases:
            return LEASE_EXISTS
        if op.lease:  # Otherwise the server chooses the id, which only its result shows.
            self.leases[op.lease] = op.ttl_s
        return GrantDone(self.rev, op.lease, op.ttl_s)


def agrees(expected: Result, told: Result) -> bool:
    """Whether a client's result is what the model expects. Errors are compared by their text.

    The results within a transaction may have headers of their own, but all have the transaction's
    revision.
    """
    if isinstance(expected, Failed) and isinstance(told, Failed):
        return expected.text == told.text
    return expected == in_form(told)


def in_form(told: Result) -> Result:
    """Return a client's result in the model's form: all parts have the transaction's revision."""
    return stamped(told, told.rev) if isinstance(told, TxnDone) else told


def stamped(done: TxnDone, rev: int) -> TxnDone:
    """Return a transaction's result with its revision set in every part."""
    return TxnDone(rev, done.succeeded, tuple([_restamped(each, rev) for each in done.results]))


def _restamped(done: TxnResult, rev: int) -> TxnResult:
    return stamped(done, rev) if isinstance(done, TxnDone) else done._replace(rev=rev)


def _arranged(kvs: tuple[Kv, ...], op: Range) -> tuple[Kv, ...]:
    """Return the keys within the bounds, sorted. Equal ones stay in order of keys."""
    order, target, min_mod, max_mod, min_create, max_create = op[7:13]
    is_bounded = min_mod or max_mod or min_create or max_create
    if op.limit > 0 and order == "none" and not is_bounded:
        kvs = kvs[: op.limit + 1]  # etcd then truncates before it sorts.
    if is_bounded:
        kvs = tuple(
            kv
            for kv in kvs
            if min_mod <= kv.mod <= (max_mod or kv.mod)
            and min_create <= kv.create <= (max_create or kv.create)
        )
    if target == "key" and order != "descend":
        return kvs
    return tuple(sorted(kvs, key=attrgetter(target), reverse=order == "descend"))


def _kept(op: Put, old: Kv) -> tuple[str, int]:
    """Return the value and lease that a put writes over an existing key."""
    return old.value if op.ignore_value else op.value, old.lease if op.ignore_lease else op.lease


def _span(names: list[str], key: str, end: str) -> list[str]:
    low = bisect_left(names, key)
    return names[low:] if end == shape.REST else names[low : bisect_left(names, end, low)]


def writes(op: Op | TxnOp, done: Result) -> bool:
    """Whether a result shows that the operation made a revision."""
    if type(done) is PutDone:
        return True
    if type(done) is DeleteDone:
        return done.deleted > 0
    if type(done) is TxnDone and type(op) is Txn:
        branch = op[1] if done[1] else op[2]
        for each, part in zip(branch, done[2], strict=False):
            if writes(each, part):
                return True
    return False
