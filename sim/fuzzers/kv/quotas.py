"""Limits by prefix: counts equal a full count, and exactly the writes at a limit are refused."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from attrs import evolve

from core.apply.machine import Applied
from core.events import inputs
from core.events.effects import Effect, Propose, ReadIndex
from core.management.commands import ManagementChange, delete, replace
from core.management.tables import Setting as Row
from core.model import checks, limits, operations as ops
from core.model.errors import Failure
from core.mvcc.state import State
from core.node import Node
from core.quotas import accounts, counts, prefix_quotas
from core.quotas.limits import EACH_RESOURCE, UNLIMITED, row_name
from core.quotas.resources import resource_of
from net.event_loop.store_buffer import StoreBuffer
from sim.audit.prefixes import count_faults, free_bytes, full_count, full_prefixes, refused_prefix
from sim.environment.swapping import swapped
from sim.fuzzers.core_fuzzer import CONFIG, CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, broken, same

_DIRECTORIES: Final = (
    b"/a/pods/x/", b"/a/pods/y/", b"/a/x.io/widgets/", b"/a/leases/x/", b"/ab/pods/x/", b"/a/",
    b"/app/one/", b"/app/two/", b"/", b"",
)  # fmt: skip
_PREFIXES: Final = (
    EACH_RESOURCE, EACH_RESOURCE, "/a/", "/a", "/a/pods/", "/a/pods/x/", "/a/pods/x/1",
    "/a/leases/", "/app/", "/", "1",
)  # fmt: skip
_SIZES: Final = ("1", "1300", "2KiB", "4k", "0.0000003%", "1MiB", UNLIMITED)
_LEASE: Final = 7


class QuotasFuzzer(CoreFuzzer):
    """A member counts what others write, while limits change, and judges writes of its own."""

    STEPS = 100

    def __init__(self, setting: Setting) -> None:
        chance = setting.chance
        flags = {
            chance.choice(_PREFIXES): chance.choice(_SIZES) for _ in range(chance.randrange(3))
        }
        self._slice = chance.choice((2, 5, 1_000))
        self._is_crowded = chance.random() < 0.2
        for owner, name, value in (
            (counts, "WAITING_CHANGES", chance.choice((1, 4, 1_000))),
            (counts, "SLICE_CHANGES", self._slice),
            (counts, "SLICE_KEYS", chance.choice((1, 3, 1_000))),
            (accounts, "DIRECTORIES_MAX", chance.choice((2, 100))),
            (accounts, "OTHER_PREFIXES_MAX", 2 if self._is_crowded else 100),
            (prefix_quotas, "RECOUNT_CHANGES_MIN", 10),
        ):
            setting.cleanup.enter_context(swapped(owner, name, value))
        self._written = Counter[bytes]()
        self._is_installed = False
        super().__init__(setting, evolve(CONFIG, limits=tuple(flags.items())))
        self._directories = self.chance.sample(_DIRECTORIES, self.pick(2, 4, len(_DIRECTORIES)))
        self.note("flags:", flags)

    def actions(self) -> Actions:
        return {
            self._write: 8, self._delete: 3, self._end_lease: 1, self._compact: 2, self._limit: 2,
            self._install: 0.5, self._work: 4, self._tick: 1, self._count: 2, self._ask: 6,
            self._ask_all: 2, self._reach: 1,
        }  # fmt: skip

    def finish(self) -> None:
        self._count()
        self._ask()
        self._flood()

    def observe(self, effects: Sequence[Effect]) -> None:
        for applied in only(Applied, effects):
            self._written.update(resource_of(each.key).prefix for each in applied.changes)

    def _write(self) -> None:
        self.apply(*(self._command() for _ in range(self.pick(1, 1, 4))))

    def _delete(self) -> None:
        key = self._key()
        deletion = ops.DeleteRange(key, self.pick(b"", b"", b"", key[:-1] + b"9", b"\0"))
        again = ops.Txn((), (deletion, ops.Put(key, b"again")), ())
        # The log may have the last one, though the entrances refuse it.
        self.apply(self.pick(deletion, deletion, again))

    def _end_lease(self) -> None:
        self.apply(ops.LeaseRevoke(_LEASE), ops.LeaseGrant(_LEASE, 60))

    def _compact(self) -> None:
        self.apply(ops.Compact(self.state.revision - self.pick(0, 0, 1, 3, 8)))

    def _limit(self) -> None:
        name = row_name(self.pick(*_PREFIXES))
        was = self.state.management.get(Row, name)
        if was is not None and self.odds(0.4):
            self.apply(ManagementChange((delete(was),)))
        else:
            self._set(name, self.pick(*_SIZES))

    def _set(self, name: str, size: str) -> None:
        was = self.state.management.get(Row, name)
        self.apply(ManagementChange((replace(was, Row(name, size)),)))

    def _install(self) -> None:
        self._is_installed = True
        self.install(self._command())

    def _work(self) -> None:
        self.work()

    def _tick(self) -> None:
        self.tick(50)

    def _count(self) -> None:
        self.settle()
        for _ in range(self.state.change_count // self._slice + 1):
            self.node.quotas.report()
        self.settle()
        report = self.node.quotas.report()
        for words in count_faults(self.node, report):
            broken("INV-COUNTS-EXACT", words)
        if not (self._is_installed or self._is_crowded):
            writes = Counter({prefix: each.writes for prefix, each in report.resources.items()})
            same("writes by resource", +writes, self._written)

    def _catch_up(self) -> None:
        """Leave the counts no more than a slice behind, which a verdict makes up for."""
        if self._slice < 1_000 or not self.node.quotas.is_complete:
            self._count()
            self.apply(ops.Put(self._key(), self._value()))
            if self.odds(0.3):
                self._compact()

    def _ask(self) -> None:
        self._catch_up()
        command = self._command()
        if not (isinstance(command, ops.Txn) and checks.check_txn(command, limits.TXN_OPS_MAX)):
            self._judge(command)

    def _reach(self) -> None:
        """Reach a limit by one put, while the account as a whole may shrink."""
        prefix = self.pick(*_DIRECTORIES[:3])
        below = [key for key in self.state.index.live if key.startswith(prefix)]
        size = full_count(self.state, below).live_bytes + self.pick(1, 500, 2_000)
        self._set(row_name(prefix.decode()), str(size))
        self.apply(*[ops.Put(b"old", bytes(1_000))] * 2, ops.LeaseGrant(_LEASE + 1, 60))
        self._count()
        self.tick(50)
        self.node.quotas.report()
        self.apply(self.pick(ops.Compact(self.state.revision), ops.LeaseRevoke(_LEASE + 1)))
        self.apply(ops.Put(prefix + b"%d" % self.state.revision))
        self._judge(ops.Put(prefix + b"new"))

    def _flood(self) -> None:
        """Begin anew with a small quota, which three resources within their limits would fill."""
        config = evolve(CONFIG, quota_bytes=30_000, limits=((EACH_RESOURCE, "40%"),))
        self.node = Node(State(), config)
        self._buffer = StoreBuffer(self.state, self._pace)
        for number in range(24):
            self.node.quotas.report()
            key = b"/a/%s/x/%d" % (self.pick(b"jobs", b"pods", b"events"), number)
            self._judge(ops.Put(key, bytes(self.pick(500, 1_000))))
            assert free_bytes(self.node) > config.quota_bytes // 20, "no room is left for leases"
        self._judge(ops.Put(b"/a/leases/x/1"))

    def _judge(self, command: ops.Put | ops.Txn) -> None:
        due = full_prefixes(self.node, command)
        effects = self.step(inputs.CommandReceived("client", command, 10))
        same("answers before a linearizable read", answers_in(effects), {})
        for (number,) in only(ReadIndex, effects):
            effects = self.step(inputs.ReadReady(number, self.state.applied_index))
        effects = effects or self.rest()  # A costly write may wait for its turn.
        answer = answers_in(effects).get("client")
        prefix = refused_prefix(answer.text) if isinstance(answer, Failure) else None
        if prefix not in due and (due or prefix is not None):
            broken("INV-PREFIX-LIMIT", f"answers {answer}, while these limits refuse: {due}")
        same("proposals", [each.command for each in only(Propose, effects)], [command][bool(due) :])
        for proposal in only(Propose, effects):
            self.commit(proposal.payload)

    def _ask_all(self) -> None:
        self._catch_up()
        puts = [ops.Put(self._key(), self._value()) for _ in range(3)]
        due = [full_prefixes(self.node, each) for each in puts]
        batch = [inputs.CommandReceived("client", each, 10) for each in puts]
        if self.node.admits_all(batch) == any(due):
            broken("INV-PREFIX-LIMIT", f"misjudges the batch {puts}, where these refuse: {due}")

    def _command(self) -> ops.Put | ops.Txn:
        key = self._key()
        put = ops.Put(key, self._value(), self.pick(0, 0, _LEASE))
        live = self.state.index.live.get(key)
        mod = self.pick(0, self.state.revision, *[0 if live is None else live.mod] * 3)
        guard = (ops.Compare(ops.CompareResult.EQUAL, ops.CompareTarget.MOD, key, b"", mod),)
        other = ops.Put(key + b"+", self._value())
        commands: tuple[ops.Put | ops.Txn, ...] = (
            put, ops.Txn(guard, (put,), (ops.Range(key),)), ops.Txn(guard, (), (put,)),
            ops.Txn((), (other, ops.Txn(guard, (put,), ())), ()), ops.Put(key, ignore_value=True),
        )  # fmt: skip
        return self.vary("command", *commands)

    def _key(self) -> bytes:
        return self.pick(*self._directories) + self.pick(b"1", b"2", b"12")

    def _value(self) -> bytes:
        return bytes(self.pick(0, 10, 10, 1_024, 1_034, 1_035))
