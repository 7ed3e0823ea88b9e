"""Planted bugs of writes: transactions, puts, deletions and their results."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator, Iterator, Sequence

from core import node
from core.apply import machine, packs, txn
from core.apply.machine import Applied
from core.apply.txn import run as run_txn
from core.events import inputs
from core.events.effects import Effect, Propose, Reply
from core.events.inputs import CommandReceived
from core.model.answers import DeleteAnswer, PutAnswer, RangeAnswer
from core.model.codec import ProposalId, encode
from core.model.errors import Failure
from core.model.operations import (
    Command,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    Range as CoreRange,
    Txn,
)
from core.model.records import Version, put_version
from core.mvcc import ranges, writes
from core.mvcc.ranges import PageCounts, read
from core.mvcc.state import State
from core.requests.commands import Commands
from sim.environment.swapping import swapped
from sim.histories.ops import Compare as AskCompare, Delete, Put as AskPut, Range, Txn as AskTxn
from sim.planted.bug import Catalogue, ask, clog, fault, script, watch
from sim.runs.small_limits import as_long_packs, without_usual_puts

WRITING = Catalogue()

LEADER_FALLS_AMID_WRITES = script(
    *(ask(900 + 7 * n, AskPut("k", str(n)), client=n % 30, member=n % 3) for n in range(90)),
    fault(1_300, "isolate_leader", ms=3_000),
    clients=30,
    link_ms=20,
    timeout_ms=10_000,
    end_ms=5_000,
)
"""The next leader commits some writes whose outcome their members could not learn."""


@WRITING.bug(
    "linear",
    row=12,
    workload="register",
    directed=script(
        ask(900, AskPut("k", "0")),
        ask(1_200, AskTxn((AskCompare("k", "mod", "=", 2),), (AskPut("k", "a"),)), client=1),
        ask(1_200, AskTxn((AskCompare("k", "mod", "=", 2),), (AskPut("k", "b"),)), client=2),
        ask(1_200, AskTxn((AskCompare("k", "mod", "=", 2),), (AskPut("k", "c"),)), client=3),
        members=1,
    ),
)
def compare_at_propose() -> Generator[None]:
    """A transaction's comparisons are evaluated when it is proposed, not when applied."""
    offer = Commands.on_command

    def hasty(self: Commands, given: CommandReceived) -> None:
        command = given.command
        if type(command) is Txn:
            held = all(_holds(self._node.state, compare) for compare in command.compares)
            never = Compare(CompareResult.LESS, CompareTarget.VERSION, b"\x00", b"", 0)
            command = command._replace(compares=() if held else (never,))
        offer(self, given._replace(command=command))

    with swapped(Commands, "on_command", hasty), swapped(node.Node, "admits_all", _never):
        yield


def _holds(state: State, compare: Compare) -> bool:
    """Whether a comparison holds now. It is evaluated in a transaction that changes nothing."""
    answer = run_txn(state, Txn((compare,), (), ()), writes.Writer(state), PageCounts())
    return bool(getattr(answer, "succeeded", False))


@WRITING.bug(
    "linear",
    row=18,
    workload="register",
    directed=script(
        ask(900, AskPut("k", "1")),
        ask(1_000, Delete("k")),
        ask(1_100, AskPut("k", "2")),
        ask(1_200, Range("k")),
    ),
)
def version_not_reset() -> Generator[None]:
    """A key that is created again after a deletion continues its old version numbers."""
    place = writes.place_version

    def counting_on(
        state: State, main: int, key: bytes, value: bytes, lease: int, previous: Version | None
    ) -> Version:
        count = 0 if previous is not None else len(state.index.history.get(key, ()))

        def counted(
            key: bytes, value: bytes, mod: int, create: int, version: int, lease: int, number: int
        ) -> Version:
            return put_version(key, value, mod, create, version + count, lease, number)

        with swapped(writes, "put_version", counted):
            return place(state, main, key, value, lease, previous)

    with without_usual_puts(), swapped(writes, "place_version", counting_on):
        yield


@WRITING.bug(
    "linear",
    row=19,
    workload="register",
    directed=script(ask(900, AskPut("k", "1")), ask(1_000, Delete("x")), ask(1_100, Range("k"))),
)
def empty_deletion_is_a_revision() -> Generator[None]:
    """A deletion that finds no key makes a revision."""
    delete_range = machine.apply_delete_range

    def bumping(state: State, command: DeleteRange) -> Applied:
        applied = delete_range(state, command)
        if applied.changes:
            return applied
        state.changes.append((), 0, 0)
        state.revision += 1
        return applied._replace(answer=DeleteAnswer(state.revision, 0, ()))

    with swapped(machine, "apply_delete_range", bumping):
        yield


@WRITING.bug(
    "linear",
    directed=script(
        ask(900, AskPut("k", "1")),
        ask(1_000, AskTxn((), (AskPut("k", "2"), Range("k")))),
    ),
    workload="txn",
)
def txn_reads_before_its_writes() -> Generator[None]:
    """A range within a transaction does not see the transaction's earlier writes."""

    def blind(
        state: State, query: CoreRange, counts: PageCounts, header_revision: int | None = None
    ) -> RangeAnswer | Failure:
        answer = read(state, query, counts, header_revision)
        written = state.change_count != state.logged_count
        if not written or query.revision or not isinstance(answer, RangeAnswer):
            return answer
        before = query._replace(revision=state.revision)
        return ranges._read_past(state, before, counts, answer.revision)

    with swapped(txn, "read", blind):
        yield


@WRITING.bug(
    "linear",
    workload="register",
    directed=script(
        watch(800, "k"),
        ask(900, AskPut("k", "1")),
        ask(1_000, AskPut("k", "2")),
        ask(1_100, Range("k")),
    ),
)
def create_revision_moves() -> Generator[None]:
    """Every put changes the key's create revision."""

    def moving(
        key: bytes, value: bytes, mod: int, create: int, version: int, lease: int, number: int
    ) -> Version:
        return put_version(key, value, mod, mod, version, lease, number)

    with without_usual_puts(), swapped(writes, "put_version", moving):
        yield


@WRITING.bug(
    "linear",
    workload="register",
    directed=script(
        ask(900, AskPut("k", "1")),
        ask(1_000, AskPut("k", "2", prev_kv=True)),
        ask(1_100, Range("k")),
    ),
)
def prev_kv_is_the_new_one() -> Generator[None]:
    """A put with prev_kv returns the new version instead of the previous one."""
    put = machine.apply_put

    def forward(state: State, command: Put) -> Applied:
        applied = put(state, command)
        if not command.prev_kv or not applied.changes:
            return applied
        return applied._replace(answer=PutAnswer(state.revision, applied.changes[0]))

    with swapped(machine, "apply_put", forward):
        yield


@WRITING.bug(
    "durability",
    row=3,
    workload="register",
    directed=script(
        fault(100, "transfer", member=0),
        ask(900, AskPut("k", "first")),
        # These two reach the log in the other order.
        clog(1_000, 1, 0, 300),
        ask(1_050, AskPut("k", "second"), member=1),
        ask(1_100, AskPut("k", "third")),
        *(
            ask(2_000 + member, AskPut("k", f"lost by {member}"), client=member, member=member)
            for member in range(3)
        ),
        fault(1_900, "isolate_leader", ms=3_000),
        ask(7_000, Range("k"), client=3),
        end_ms=8_000,
    ),
    faults=["partition", "process"],
)
def answers_before_commit() -> Generator[None]:
    """A put is answered when it is proposed, before it is committed."""
    offer = Commands.on_command

    def hasty(self: Commands, given: CommandReceived) -> None:
        before = self._proposals.sequence
        offer(self, given)
        proposed = (
            self._proposals.sequence > before
            and self._proposals.sequence in self._proposals.waiters
        )
        if proposed and type(given.command) is Put and not given.command.prev_kv:
            token = self._proposals.waiters.pop(self._proposals.sequence)
            self._effects.append(Reply(token, PutAnswer(self._node.state.revision + 1, None)))

    with swapped(Commands, "on_command", hasty), swapped(node.Node, "admits_all", _never):
        yield


@WRITING.bug(
    "durability",
    row=13,
    budget=8,
    workload="register",
    members=3,
    faults=["partition", "operations"],
    directed=LEADER_FALLS_AMID_WRITES,
    link_ms=20,
    nemesis_ms=300,
    clients=12,
    think_ms=10,
    operations=500,
)
def unknown_proposals_are_tried_again() -> Generator[None]:
    """A proposal of unknown outcome is proposed again."""
    step = node.Node.step

    def noting(self: node.Node, given: inputs.Input) -> Sequence[Effect]:
        effects = step(self, given)
        offered = {each.sequence: each.command for each in effects if type(each) is Propose}
        vars(self).setdefault("offered", {}).update(offered)
        return effects

    def again(self: node.Node, given: inputs.Lost) -> None:
        for sequence in given.sequences:
            command: Command = vars(self)["offered"][sequence]
            payload = encode(ProposalId(self.config.origin, sequence), command)
            self._effects.append(Propose(sequence, payload, command))

    with swapped(node.Node, "step", noting), swapped(node.Node, "on_lost", again):
        yield


def _never(*_: object) -> bool:
    return False


@WRITING.bug(
    "linear",
    budget=8,
    workload="register",
    directed=script(
        ask(900, AskPut("k", "0")),
        ask(1_200, AskTxn((AskCompare("k", "mod", "=", 0),), (AskPut("k", "a"),))),
        members=1,
    ),
)
def long_packs_create_over_a_key() -> Generator[None]:
    """The loop over the puts of a long pack takes "the key must not exist" for no condition."""

    def careless(state: State, puts: Iterator[writes.UsualPut | None]) -> list[Version]:
        return writes.put_each(state, (put and (*put[:3], put[3] or None) for put in puts))

    with as_long_packs(True), swapped(packs, "put_each", careless):
        yield
