"""Write batches: all writes or none, each with its own revision, in memory, store and watches."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from core.events import inputs
from core.events.effects import Effect, Notify, Propose
from core.events.watch_types import Compacted, Events, WatchCreate, WatchStream
from core.model import codec, errors, operations as ops
from core.model.answers import Answer, BatchAnswer
from core.node import Node
from net.event_loop.store_buffer import StoreBuffer
from net.pb import rpc_pb2 as pb
from sim.fuzzers.core_fuzzer import CONFIG, ME, CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, same

_KEYS: Final = (b"a", b"b", b"c", b"d", b"e")
_PEER: Final = 2
_LEASE, _NO_LEASE = 7, 8


class _Change(NamedTuple):
    revision: int
    key: bytes
    value: bytes | None


class BatchesFuzzer(CoreFuzzer):
    """A member proposes batches while others write, clients watch, and it crashes."""

    STEPS = 60

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._changes: list[_Change] = []
        self._live: dict[bytes, _Change] = {}
        self._log: list[inputs.Committed] = []
        self._watched: dict[WatchStream, int] = {}
        """How many of `_changes` each watcher is past."""
        self._peer_reads = 0
        self._written_batches = 0
        members = (ops.MemberAdd(each, (f"p{each}",), client_urls=("c",)) for each in (ME, _PEER))
        self.apply(*members, ops.LeaseGrant(_LEASE, 60))
        self._greet()

    def actions(self) -> Actions:
        return {
            self._propose: 8, self._write: 6, self._watch: 2, self.work: 3, self._compact: 1,
            self.stored: 1, self._crash: 1, self._install: 1, self._greet: 1,
        }  # fmt: skip

    def finish(self) -> None:
        self.settle()
        for seen in self._watched.values():
            same("events that a watcher lacks", self._changes[seen:], [])
        self.stored()
        self._crash()

    def step(self, given: inputs.Input) -> Sequence[Effect]:
        if type(given) is inputs.Committed:
            self._log.append(given)
        return super().step(given)

    def observe(self, effects: Sequence[Effect]) -> None:
        for stream, message in only(Notify, effects):
            if type(message) is Compacted:
                del self._watched[stream]
            elif type(message) is Events:
                found = [
                    _Change(each.kv.mod_revision, each.kv.key, None if each.type else each.kv.value)
                    for each in pb.WatchResponse.FromString(message.events).events
                ]
                seen = self._watched[stream]
                same("INV-BATCH-ATOMIC: events", found, self._changes[seen : seen + len(found)])
                self._watched[stream] += len(found)

    def _propose(self) -> None:
        batch = self._batch()
        effects = self.ask("client", ops.Recheck(batch))
        if self._peer_reads < codec.BATCH_KIND:
            same("beside an older member", answers_in(effects), {"client": errors.BATCH_TOO_EARLY})
            return
        (proposal,) = only(Propose, effects)
        before = self._written_batches
        if self.odds(0.3):
            self._write()
        if self.odds(0.1):
            self.fail(proposal.sequence)
            return
        due = self._expect(batch) if self._written_batches == before else errors.TOO_MANY_REQUESTS
        same("INV-BATCH-ATOMIC", answers_in(self.commit(proposal.payload)), {"client": due})
        self._compare()

    def _write(self) -> None:
        self.apply(*self._pack())
        self._compare()

    def _install(self) -> None:
        self.install(*self._pack())
        self._compare()

    def _compact(self) -> None:
        self.apply(ops.Compact(self.state.revision - self.pick(0, 1, 2, 9)))

    def _watch(self) -> None:
        stream = WatchStream(token=next(self.tokens))
        seen = self._watched[stream] = max(0, len(self._changes) - self.pick(0, 1, 2, 9))
        self.step(inputs.WatchOpened(stream, 0))
        self.step(inputs.WatchCreateReceived(stream, WatchCreate(b"a", b"z", seen + 2)))

    def _greet(self) -> None:
        self._peer_reads = codec.LONG_ENTRY_KIND if self.odds(0.2) else codec.NEWEST_KIND
        self.step(inputs.Greeted(_PEER, 1, True, self._peer_reads))

    def _crash(self) -> None:
        """Start from what the store has, and apply the rest of the log again."""
        state, dead = self.store.durable.state()
        self.node, self._buffer = Node(state, CONFIG), StoreBuffer(state, self._pace)
        if dead:
            self._buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=0)
        self._watched.clear()
        log, self._log = self._log, []
        for entry in log:
            if entry.log_index > state.applied_index:
                self.step(entry)
        self._compare()
        self._greet()

    def _compare(self) -> None:
        live = self.state.index.live
        found = {key: _Change(each.mod, key, each.value) for key, each in live.items()}
        same("INV-BATCH-ATOMIC: keys", found, self._live)
        same("INV-BATCH-ATOMIC: revision", self.state.revision, len(self._changes) + 1)
        same("changes that are not the first of their revision", dict(self.state.subs), {})

    def _expect(self, command: ops.WriteBatch | ops.Put) -> Answer:
        """Do a command on a copy of the model, and keep the copy if all of it succeeds."""
        batch = ops.WriteBatch((), (command,)) if isinstance(command, ops.Put) else command
        live, changes = dict(self._live), list(self._changes)
        guards = enumerate(batch.guards)
        if failed := tuple(at for at, each in guards if each != self._guard(each.key)):
            return BatchAnswer(len(changes) + 1, failed)
        for write in batch.writes:
            value = write.value if isinstance(write, ops.Put) else None
            changes.append(_Change(len(changes) + 2, write.key, value))
            if isinstance(write, ops.Put):
                if write.lease == _NO_LEASE:
                    return errors.LEASE_NOT_FOUND
                live[write.key] = changes[-1]
            elif live.pop(write.key, None) is None:
                return errors.KEY_NOT_FOUND
        self._live, self._changes = live, changes
        self._written_batches += batch is command and bool(batch.writes)
        return BatchAnswer(len(changes) + 1)

    def _pack(self) -> list[ops.WriteBatch | ops.Put]:
        """Return commands of other members, which the model has then done."""
        pack = [self._batch() if self.odds(0.4) else self._put() for _ in range(self.pick(1, 2, 4))]
        for each in pack:
            self._expect(each)
        return pack

    def _batch(self) -> ops.WriteBatch:
        guards = map(self._guard, self.chance.sample(_KEYS, self.pick(0, 1, 3)))
        writes = (
            ops.DeleteRange(self.pick(*_KEYS)) if self.odds(0.25) else self._put()
            for _ in range(self.pick(0, 1, 2, 3, 6))
        )
        return ops.WriteBatch(tuple(guards), tuple(writes))

    def _guard(self, key: bytes) -> ops.Compare:
        revision = self._live[key].revision if key in self._live else 0
        return ops.Compare(ops.CompareResult.EQUAL, ops.CompareTarget.MOD, key, b"", revision)

    def _put(self) -> ops.Put:
        lease = _NO_LEASE if self.odds(0.05) else self.pick(0, _LEASE)
        return ops.Put(self.pick(*_KEYS), self.chance.randbytes(self.pick(0, 2, 2)), lease)
