"""Keys: every answer of the core equals that of `sim.etcd_oracle`, field by field.

Writes, compactions and snapshots fall between the slices of long reads, whose clients stall or
leave. The account and the usage by prefix are computed again from the oracle's rows.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from attrs import define, field
from google.protobuf.message import Message

from core.events import inputs
from core.events.effects import Effect, Propose, ReadIndex, Reply
from core.model import checks, codec, limits, operations as ops
from core.model.answers import Answer, RangeAnswer, RangeChunk
from core.model.errors import COMPACTED, Failure
from core.model.incremental import IncrementalJob
from core.model.records import Version
from core.mvcc import listing, streaming, usage
from core.mvcc.following import Ending, Following, Reported
from core.mvcc.loading import BrokenStateError
from core.mvcc.quota import sizes
from net.etcd.encode import Encoder
from net.pb import decode, rpc_pb2 as pb
from sim.environment.swapping import swapped
from sim.etcd_oracle.errors import OracleError
from sim.etcd_oracle.oracle import Oracle
from sim.etcd_oracle.ranges import Release
from sim.fuzzers.core_fuzzer import CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.kv.kv_requests import KvRequests

TRINE: Final = Release(keys_only_shows_lease=True, txn_checks_lease_before_key=True)


@define(eq=False)
class _Read:
    """A read under way, and its token."""

    request: pb.RangeRequest | pb.HashKVRequest
    head: int
    whole: Message | Failure | None = field(default=None, repr=False)
    """What a stream must send in all."""
    streamed: list[Version] = field(factory=list[Version], repr=False)
    chunk_keys: int = limits.STREAM_FIRST_CHUNK_KEYS
    is_blocked: bool = False
    compacted: int = field(default=0, repr=False)
    """For a hash: the compact revision when it began."""


class KeysFuzzer(CoreFuzzer):
    """The core beside the oracle."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._oracle = Oracle(TRINE)
        self._history = self._oracle.history
        self._draw = KvRequests(self, self._history)
        self._encoder = Encoder(cluster_id=0, member_id=0)
        self._reads: list[_Read] = []
        self.cleanup.enter_context(swapped(usage, "SLICE_ROWS", self.pick(2, 250)))

    def opening(self) -> Sequence[Action]:
        return [self._put] * len(self._draw.all)

    def actions(self) -> Actions:
        return {
            self._put: 18, self._delete: 6, self._txn: 14, self._lease: 4, self._compact: 4,
            self._alarm: 0.5, self._range: 14, self._pages: 2, self._stream: 6, self._hash: 1.5,
            self._stall: 4, self._slice: 25, self.install: 1, self._count: 1, self._follow: 0.4,
        }  # fmt: skip

    def finish(self) -> None:
        for read in self._reads:
            read.is_blocked = False
            self.step(inputs.RoomChanged(read, False))
        self.settle()
        same("reads without an answer", self._reads, [])
        self._count()
        due = [row.place for row in self._history.changes(0)]
        for _ in range(self.state.change_count):
            if len(self.stored().changes) <= len(due):
                break
        same("rows of the store", [row[1:3] for row in self.stored().ordered()], due)
        self._compact_physically()

    def _compact_physically(self) -> None:
        """Such a compaction is answered once the old versions are freed."""
        self.apply(ops.Put(b"last"))
        command = ops.Compact(self.state.revision, physical=True)
        (proposal,) = only(Propose, self.step(inputs.CommandReceived(0, command, 0)))
        answers = answers_in(self.commit(proposal.payload))
        while not answers and self.node.has_work():
            answers = answers_in(self.work())
        same("answers", answers, {0: (self.state.scrubbed_revision,)})

    # Writes.

    def _put(self) -> None:
        command = decode.put_command(request := self._draw.put())
        self._write(request, checks.check_put(command) or command)

    def _delete(self) -> None:
        command = decode.delete_command(request := self._draw.delete())
        self._write(request, checks.check_delete(command) or command)

    def _txn(self) -> None:
        txn = decode.txn_command(request := self._draw.txn())
        refusal = checks.check_txn(txn, limits.TXN_OPS_MAX)
        if refusal or not ops.is_readonly(txn):
            self._write(request, refusal or txn)
            return
        parts = (*request.success, *request.failure)
        effects = self._ask(0, txn, all(each.request_range.serializable for each in parts))
        answers = answers_in(effects) or answers_in(self.rest())
        self._compare(answers[0], _outcome(lambda: self._oracle.txn(request)))

    def _lease(self) -> None:
        lease, longest_s = self._draw.lease(), limits.LEASE_TTL_S_MAX
        if self.odds(0.3):
            self._write(pb.LeaseRevokeRequest(ID=lease), ops.LeaseRevoke(lease))
        else:
            ttl_s = self.pick(-1, 1, 60, 2**32 + 60, longest_s, longest_s + 1, 2**63 - 1, -(2**63))
            self._write(pb.LeaseGrantRequest(ID=lease, TTL=ttl_s), ops.LeaseGrant(lease, ttl_s))

    def _compact(self) -> None:
        revision = self._draw.revision()
        self._write(pb.CompactionRequest(revision=revision), ops.Compact(revision))

    def _alarm(self) -> None:
        kind = self.pick(pb.NONE, pb.NOSPACE, pb.NOSPACE, pb.CORRUPT)
        for action in (pb.AlarmRequest.ACTIVATE, pb.AlarmRequest.DEACTIVATE):
            command = ops.AlarmSet(2, kind, action == pb.AlarmRequest.ACTIVATE)
            self._write(pb.AlarmRequest(action=action, memberID=2, alarm=kind), command)
            for each in (self._put, self._txn, self._delete, self._lease, self._compact):
                each()
            listed = pb.AlarmRequest(alarm=self.pick(pb.NONE, pb.NOSPACE))
            answers = answers_in(self.ask(0, ops.AlarmList(listed.alarm)))
            self._compare(answers[0], self._oracle.call("Alarm", listed))

    def _write(self, request: Message, command: ops.Command | Failure) -> None:
        effects: Sequence[Effect] = ()
        if isinstance(command, ops.Txn):
            # Only the member whose client waits reads a transaction's ranges.
            effects = self.step(inputs.CommandReceived(0, command, 0)) or self.rest()
        due = _outcome(lambda: self._oracle.call("", request))
        if isinstance(command, Failure):
            self.note(request, "->", command)
        if isinstance(command, ops.Txn):
            for (number,) in only(ReadIndex, effects):  # NOSPACE refuses as of a linearizable read.
                effects = self.step(inputs.ReadReady(number, self.state.applied_index))
            for proposal in only(Propose, effects):
                same("INV-CODEC-EXACT", codec.decode(proposal.payload).command, command)
                effects = self.commit(proposal.payload)
            self._compare(answers_in(effects)[0], due)
        else:
            self._compare(command if isinstance(command, Failure) else self.apply(command)[0], due)

    # Reads.

    def _range(self, request: pb.RangeRequest | None = None) -> None:
        request = request or self._draw.range(whole=self.flag("all keys", 0.2))
        query = decode.range_query(request)
        effects = self._begin(_Read(request, self.state.revision), checks.check_range(query), query)
        is_plain = not (query.sort_order or query.sort_target or any(query[-4:]))
        if effects and not query.revision and (query.limit == 1 or not query.range_end):
            assert answers_in(effects), "a short read waits for a slice"
        for answer in answers_in(effects).values():
            if is_plain and isinstance(answer, RangeAnswer):
                is_short = len(answer.versions) <= vars(listing)["LISTING_SLICE_KEYS"]
                assert is_short, "a long list is read in one slice"

    def _pages(self) -> None:
        """List in pages between writes, as kube-apiserver does."""
        key, limit, revision = b"\0", self.pick(1, 3, 10), self.state.revision
        for _ in range(3):
            request = pb.RangeRequest(key=key, range_end=b"\0", limit=limit, revision=revision)
            self._range(request)
            self.settle()
            self.pick(self._put, self._delete)()
            key = max((kv.key for kv in self._oracle.range(request).kvs), default=key) + b"\0"

    def _stream(self) -> None:
        query = decode.range_query(request := self._draw.range(whole=self.odds(0.6)))
        whole = _outcome(lambda: self._oracle.range_stream(request))
        read = _Read(request, self.state.revision, whole)
        self._begin(read, checks.check_range_stream(query), ops.RangeStream(query))

    def _hash(self) -> None:
        request = pb.HashKVRequest(revision=self.pick(0, self._draw.revision()))
        read = _Read(request, self.state.revision, compacted=self._history.compacted)
        self._begin(read, None, ops.HashKv(request.revision))

    def _begin(self, read: _Read, refusal: Failure | None, query: ops.Query) -> Sequence[Effect]:
        self._reads.append(read)
        if refusal is None:
            return self._ask(read, query, getattr(read.request, "serializable", True))
        self.note(read, "->", refusal)
        self._answered(read, refusal)
        return ()

    def _ask(self, token: object, query: ops.Query, is_serializable: bool) -> Sequence[Effect]:
        effects = self.ask(token, query)
        same("ReadIndex rounds", len(only(ReadIndex, effects)), int(not is_serializable))
        return effects

    def _stall(self) -> None:
        for read in list(self._reads):
            is_stream = read.whole is not None
            if (is_stream or isinstance(read.request, pb.HashKVRequest)) and self.odds(0.1):
                self._reads.remove(read)
                self.step(inputs.Abandoned(read))
            elif is_stream:
                read.is_blocked = self.odds(0.6)
                self.step(inputs.RoomChanged(read, read.is_blocked))

    def _slice(self) -> None:
        ready = [each for each in self._reads if each.whole is not None and not each.is_blocked]
        answers = answers_in(self.work())
        same("streams that get no chunk", [each for each in ready if each not in answers], [])

    def observe(self, effects: Sequence[Effect]) -> None:
        for read, answer in only(Reply, effects):
            if isinstance(read, _Read):
                assert read in self._reads, "an answer to a read that has ended"
                assert not read.is_blocked, "a chunk for a client that does not read"
                if isinstance(answer, RangeChunk):
                    self._chunk(read, answer)
                else:
                    self._answered(read, answer)

    def _chunk(self, read: _Read, chunk: RangeChunk) -> None:
        versions, keys_only, is_last, revision, total, more = chunk
        read.streamed += versions
        if is_last:
            self._answered(read, RangeAnswer(revision, read.streamed, total, more, keys_only))
            return
        # etcd doubles or halves the number of keys, until a chunk has about the wanted size.
        same("keys in a chunk", len(versions), read.chunk_keys)
        size = sum(len(each.framed) for each in versions)
        wanted = vars(streaming)["STREAM_CHUNK_BYTES"]
        read.chunk_keys = max(1, len(versions) << (size < wanted // 2) >> (size > wanted * 2))

    def _answered(self, read: _Read, answer: Answer) -> None:
        self._reads.remove(read)
        request, oracle, compacted = read.request, self._oracle, self._history.compacted
        revision = request.revision or read.head
        due: Callable[[], Message] = partial(oracle.call, "", request)
        if isinstance(request, pb.HashKVRequest):
            if not isinstance(answer, Failure):
                if compacted != read.compacted:  # A compaction starts the hash again.
                    revision = max(revision, compacted)
                due = partial(oracle.hash_kv, pb.HashKVRequest(revision=revision))
        elif read.whole is not None and (isinstance(answer, Failure) or not request.count_only):
            if not (answer == COMPACTED and revision < compacted):
                self._compare(answer, read.whole)
            return
        elif not isinstance(answer, Failure):
            assert read.head <= answer.revision <= self.state.revision, "a read of another time"
            due = partial(oracle.reader.read, request, head=answer.revision)
        self._compare(answer, _outcome(due))

    def _compare(self, answer: Answer, due: Message | Failure) -> None:
        if isinstance(answer, Failure) or isinstance(due, Failure):
            same("answer", answer, due)
        else:
            same("answer", type(due).FromString(self._encoder.answer(answer)), due)

    # What operators see.

    def _count(self) -> None:
        history, state = self._history, self.state
        due: Counter[bytes] = Counter()
        for row in history.changes(0):
            size = pb.RangeResponse(kvs=[row.message()]).ByteSize() + limits.VERSION_COST_BYTES
            if history.newest(row.key, history.revision) is row:
                size += limits.KEY_COST_BYTES + len(row.key)
            due[row.key[: row.key.rfind(b"/") + 1]] += size
        account = due.total() + len(self._oracle.leases) * limits.LEASE_COST_BYTES
        same("INV-ACCOUNT-EXACT", state.resident_bytes, account)
        IncrementalJob(usage.count_usage(state, used := usage.Usage())).whole()
        same("bytes by prefix", {at: each.size_bytes for at, each in used.prefixes.items()}, due)
        keys, rows = len(history.live(b"", b"\0", history.revision)), list(history.changes(0))
        same("versions", (used.total.keys, used.total.old_versions), (keys, len(rows) - keys))
        ends = (history.newest(row.key, history.revision) or row for row in rows)
        old = [row.main for row, last in zip(rows, ends, strict=True) if row is not last]
        assert used.freed_at >= max(old, default=0), "a compaction there would leave old versions"
        later = {row.main for row in rows if row.main > history.compacted}
        same("uncompacted revisions", usage.uncompacted_revisions(state), len(later))
        free, quota = self.pick(0, 1 << 20), self.pick(30_000, 1 << 20)
        total, in_use = sizes(account, free, quota)
        assert account <= in_use <= total <= in_use + free, f"sizes {total} and {in_use}"
        same("the size has reached the quota", total >= quota, account >= quota)

    def _follow(self) -> None:
        """Copy the store as of an earlier revision, and continue it by events, as a move does."""
        rows, first = self.stored().ordered(), max(1, self._history.compacted)
        revision = self.chance.randint(first, self.state.revision)
        following = Following()
        following.copied(row for row in rows if row[1] <= revision)
        following.begin(revision)
        made = following.rows(
            Reported(key, mod, create, version, lease, value)
            for _, mod, _, key, create, version, _, lease, _, value in rows
            if mod > first
        )
        due = [(*row[1:6], *row[7:]) for row in rows if row[1] > revision]
        same("rows from events", [(*row[1:6], *row[7:]) for row in made], due)
        facts = following.facts(self.store.durable.facts(), Ending({}))
        attached = sorted(set(self._oracle.lease_of.values()))
        found = facts.revision, [lease for lease, _, _ in facts.leases]
        same("revision and leases from events", found, (self.state.revision, attached))
        with suppress(BrokenStateError):
            following.rows([Reported(b"k", self.state.revision + 2, 0, 0, 0, None)])
            raise AssertionError("a move goes on after a missing revision")


def _outcome(call: Callable[[], Message]) -> Message | Failure:
    try:
        return call()
    except OracleError as error:
        return Failure(error.code, error.text)
