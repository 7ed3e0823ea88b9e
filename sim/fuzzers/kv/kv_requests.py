"""Draws requests of etcd's KV service with every field, a few of them invalid."""

from typing import Final, cast

from net.pb import rpc_pb2 as pb
from sim.etcd_oracle.history import History
from sim.fuzzers.fuzzer import Fuzzer

LEASES: Final = (1, 300, -5, 2**63 - 1, -(2**63))
_EDGES: Final = (b"\0", b"/r/a/0\0", b"a", b"\xff", b"\xff\xff")
_PREFIXES: Final = ((b"/r/a/", b"/r/a0"), (b"/r/", b"/r0"), (b"\xff", b"\0"), (b"a", b"b"))
_TEXT: Final = (bytes(range(97, 256)) + bytes(range(97))) * 65
"""All bytes, but short values are letters."""
_BEYOND: Final = (1 << 8, 1 << 16, -(1 << 8), 1 << 32, -(1 << 32), 1 << 62, -(1 << 62))
"""Added to a valid number, these give one that a narrower field would make valid again."""


class Keys:
    """The keys and values of one run."""

    def __init__(self, fuzzer: Fuzzer) -> None:
        self.pick, self.odds, self.between = fuzzer.pick, fuzzer.odds, fuzzer.chance.randint
        self.flag, self.vary = fuzzer.flag, fuzzer.vary
        count = self.pick(2, 8, 30, 70)
        self.all = (*_EDGES, *(b"/r/%c/%d" % (b"ab"[at % 2], at) for at in range(count)))
        self._hot: list[bytes] = fuzzer.chance.sample(self.all, 3)
        self._leases = fuzzer.chance.sample(LEASES, self.pick(1, 2, 3))
        # Near 128 bytes the length of a record takes a second byte, and near 16,384 a third.
        self._sizes = self.pick((0, 3), (0, 40), (100, 120))

    def key(self) -> bytes:
        """Return a key. In some runs many requests meet at three keys."""
        if self.flag("hot keys", 0):
            return self.pick(*self._hot)
        return self.pick(*self.all)

    def span(self) -> tuple[bytes, bytes]:
        """Return a key and the end of a range, in any of etcd's forms."""
        one, other = self.key(), self.key()
        ordered = min(one, other), max(one, other)
        return self.vary(
            "span", (one, b""), (one, b""), (one, b"\0"), (b"\0", b"\0"), (one, other), ordered,
            ordered, self.pick(*_PREFIXES), (one, one + b"\0"),
        )  # fmt: skip

    def lease(self) -> int:
        """Return the id of a lease."""
        return self.pick(*self._leases)

    def value(self) -> bytes:
        """Return a value that differs from others in a few bytes, as objects of Kubernetes do."""
        size = self.between(16_360, 16_372) if self.odds(0.004) else self.between(*self._sizes)
        at = self.between(0, size)
        return _TEXT[:at] + self.pick(b"", b"!", b"??") + _TEXT[at + 1 : size]


class KvRequests(Keys):
    """Requests whose revisions are near those of a history."""

    def __init__(self, fuzzer: Fuzzer, history: History) -> None:
        super().__init__(fuzzer)
        self._history = history

    def revision(self) -> int:
        """Return a revision from just before the compact one to just after the head."""
        low, head = max(1, self._history.compacted), self._history.revision
        if self.flag("revision at an edge", 0.3):
            return self.pick(low, head) + self.pick(-1, 0, 1)
        return self._seldom_beyond(self.between(low, head))

    def range(self, *, whole: bool = False) -> pb.RangeRequest:
        """Return a read; with `whole`, of all keys."""
        key, end = (b"\0", b"\0") if whole else self._span()
        limit = self.vary("limit", -1, 1, 2, 3, 9, 20, 2**32 + 1, 2**63 - 1)
        request = pb.RangeRequest(
            key=key, range_end=end,
            limit=limit * self.flag("limit", 0.6),
            revision=self.revision() * self.flag("revision", 0.5),
            serializable=self.flag("serializable", 0.5), keys_only=self.flag("keys_only", 0.15),
            count_only=self.flag("count_only", 0.1),
        )  # fmt: skip
        if self.flag("sort", 0.3):
            request.sort_order = cast("pb.RangeRequest.SortOrder", self.enum("order", 3))
            target = self.pick(0, self.enum("sort target", 5))
            request.sort_target = cast("pb.RangeRequest.SortTarget", target)
        while self.flag("revision filter", 0.12):
            name = f"{self.pick('min', 'max')}_{self.pick('mod', 'create')}_revision"
            setattr(request, name, self.revision())
        return request

    def put(self) -> pb.PutRequest:
        """Return a put."""
        keeps_value = self.flag("ignore_value", 0.08)
        return pb.PutRequest(
            key=b"" if self.odds(0.01) else self.key(),
            value=b"" if keeps_value and self.odds(0.9) else self.value(),
            lease=self.lease() if self.flag("lease", 0.2) else 0,
            prev_kv=self.flag("prev_kv", 0.4), ignore_value=keeps_value,
            ignore_lease=self.flag("ignore_lease", 0.08),
        )  # fmt: skip

    def delete(self) -> pb.DeleteRangeRequest:
        """Return a deletion, mostly of one key."""
        key, end = self._span() if self.flag("range deletion", 0.3) else (self.key(), b"")
        return pb.DeleteRangeRequest(key=key, range_end=end, prev_kv=self.flag("prev_kv", 0.5))

    def txn(self) -> pb.TxnRequest:
        """Return a transaction."""
        if self.flag("guarded put", 0.25):  # The form of kube-apiserver has code of its own.
            read = pb.RequestOp(request_range=pb.RangeRequest(key=self.key()))
            put = pb.RequestOp(request_put=self.put())
            failure = [read] * self.between(0, 1)
            return pb.TxnRequest(compare=[self._compare()], success=[put], failure=failure)
        if self.flag("key changed twice", 0.1):  # etcd allows it for a deletion without an end.
            rest = pb.DeleteRangeRequest(key=self.key(), range_end=b"\0")
            put = pb.RequestOp(request_put=pb.PutRequest(key=rest.key, value=self.value()))
            both = [put, pb.RequestOp(request_delete_range=rest)]
            return pb.TxnRequest(success=both[:: self.pick(1, -1)])
        writes = self.odds(0.7)
        return pb.TxnRequest(
            compare=[self._compare() for _ in range(self.between(0, 2))],
            success=[self._operation(writes=writes) for _ in range(self.between(0, 3))],
            failure=[self._operation(writes=writes) for _ in range(self.between(0, 2))],
        )

    def _operation(self, *, writes: bool) -> pb.RequestOp:
        if not writes or self.flag("read among writes", 0.25):
            return pb.RequestOp(request_range=self.range())
        if self.odds(0.55):
            return pb.RequestOp(request_put=self.put())
        if self.odds(0.6):
            return pb.RequestOp(request_delete_range=self.delete())
        return pb.RequestOp(request_txn=self.txn()) if self.odds(0.95) else pb.RequestOp()

    def _compare(self) -> pb.Compare:
        key, end = self._span() if self.flag("range compare", 0.4) else (self.key(), b"")
        compare = pb.Compare(key=key, range_end=end)
        compare.result = cast("pb.Compare.CompareResult", self.enum("result", 4))
        compare.target = cast("pb.Compare.CompareTarget", self.enum("target", 5))
        name = ("version", "create_revision", "mod_revision", "value", "lease")[compare.target % 5]
        row = self._history.newest(self.pick(key, self.key()), self._history.revision)
        if row is not None:
            operand = getattr(row.message(), name)
            is_exact = name in ("value", "lease")
            setattr(compare, name, operand if is_exact else self._seldom_beyond(operand))
        return compare

    def _span(self) -> tuple[bytes, bytes]:
        return (b"", b"") if self.odds(0.01) else self.span()

    def enum(self, name: str, count: int) -> int:
        """Return a value of an enum with `count` values; seldom one that it does not have."""
        known: int = self.vary(name, *range(count))
        if self.odds(0.95):
            return known
        unknown = -1, count, 255, 2**31 - 1, *(known + each for each in _BEYOND[:3])
        return unknown[self.between(0, len(unknown) - 1)]

    def _seldom_beyond(self, number: int) -> int:
        return number + self.pick(*_BEYOND) if self.odds(0.03) else number
