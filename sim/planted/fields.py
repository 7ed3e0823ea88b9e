"""Planted bugs of single fields of requests: bounds, sorts, ends of ranges, what a put keeps.

None has options: the plans that must find them are drawn as for a run without a bug.
"""

from collections.abc import Generator

from core.apply import machine, txn
from core.apply.machine import Applied, apply_put
from core.apply.txn import delete_range, holds
from core.model import checks
from core.model.answers import RangeAnswer
from core.model.checks import check_duplicates
from core.model.errors import Failure
from core.model.keys import EVERYTHING_ABOVE
from core.model.operations import (
    Compare as CoreCompare,
    DeleteRange,
    Operation,
    Put as CorePut,
    Range,
    Txn as CoreTxn,
    is_readonly,
)
from core.model.records import Version
from core.mvcc import ranges
from core.mvcc.ranges import PageCounts, read
from core.mvcc.state import State
from core.mvcc.writes import Writer
from core.requests import local_queries, queries
from sim.environment.swapping import swapped
from sim.histories.ops import Compare, Delete, Grant, Put, Range as AskRange, Txn
from sim.planted.bug import Catalogue, ask, fault, script

FIELDS = Catalogue()

_THREE = tuple(ask(900 + 50 * n, Put(f"k{n}", str(9 - n))) for n in range(3))
"""Keys k0 to k2, at revisions 2 to 4, with falling values."""


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(
        ask(900, Grant(7, 60)),
        ask(1_000, Put("k", "1", lease=7)),
        ask(1_100, Put("k", "2", ignore_lease=True)),
        ask(1_200, AskRange("k")),
    ),
)
def ignore_lease_detaches_the_key() -> Generator[None]:
    """A put with ignore_lease detaches the key from its lease."""

    def detaching(state: State, command: CorePut) -> Applied:
        return apply_put(state, command._replace(ignore_lease=False))

    with swapped(machine, "apply_put", detaching):
        yield


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(
        *_THREE, ask(1_200, AskRange("k", "l", limit=1, sort_order="ascend", sort_target="value"))
    ),
)
def reads_are_limited_before_they_are_sorted() -> Generator[None]:
    """A read with a limit and a sort order sorts only the first keys of its range."""

    def any_order(query: Range) -> bool:
        return True

    with swapped(ranges, "has_default_order", any_order):
        yield


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(*_THREE, ask(1_200, AskRange("k", "l", max_mod=3))),
)
def the_highest_mod_revision_is_left_out() -> Generator[None]:
    """A read with max_mod_revision leaves out keys of exactly that revision."""

    def stricter(
        state: State, query: Range, counts: PageCounts, header_revision: int | None = None
    ) -> RangeAnswer | Failure:
        query = query._replace(max_mod=query.max_mod and query.max_mod - 1)
        return read(state, query, counts, header_revision)

    with swapped(queries, "read", stricter), swapped(local_queries, "read", stricter):
        yield


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(*_THREE, ask(1_200, AskRange("k", "l", limit=2, count_only=True))),
)
def counts_stop_at_the_limit() -> Generator[None]:
    """A read with count_only counts no more keys than its limit."""

    def limited(
        state: State, query: Range, counts: PageCounts, header_revision: int | None = None
    ) -> RangeAnswer | Failure:
        answer = read(state, query, counts, header_revision)
        if query.count_only and query.limit > 0 and isinstance(answer, RangeAnswer):
            return answer._replace(total=min(answer.total, query.limit))
        return answer

    with swapped(queries, "read", limited), swapped(local_queries, "read", limited):
        yield


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(*_THREE, ask(1_200, Delete("k0", "k2")), ask(1_300, AskRange("k", "l"))),
)
def deletions_include_their_end() -> Generator[None]:
    """A deletion also deletes the key that ends its range."""

    def greedy(command: DeleteRange, writer: Writer) -> tuple[int, list[Version]]:
        end = command.range_end
        return delete_range(
            command._replace(range_end=end + b"\x00") if command.key < end else command, writer
        )

    with swapped(machine, "delete_range", greedy), swapped(txn, "delete_range", greedy):
        yield


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(
        *_THREE, ask(1_200, Txn((Compare("k1", "value", "=", "8", "k0"),), (Put("k0", "a"),)))
    ),
)
def comparisons_of_reversed_ranges_hold() -> Generator[None]:
    """A comparison holds if its range ends at its first key or before."""

    def generous(state: State, compare: CoreCompare) -> bool:
        is_reversed = EVERYTHING_ABOVE < compare.range_end <= compare.key
        return is_reversed or holds(state, compare)

    with swapped(txn, "holds", generous):
        yield


@FIELDS.bug(
    "linear",
    budget=10,
    directed=script(
        *_THREE,
        ask(
            1_200,
            Txn(
                (),
                (Put("k0", "a"), Txn((Compare("k1", "version", "=", 1),), (), (Put("k0", "b"),))),
            ),
        ),
    ),
)
def nested_else_branches_may_put_keys_again() -> Generator[None]:
    """Else branches of nested transactions are not checked for keys that are put twice."""

    def blind(ops: tuple[Operation, ...]) -> Failure | None:
        return check_duplicates(
            tuple([op._replace(failure=()) if isinstance(op, CoreTxn) else op for op in ops])
        )

    with swapped(checks, "check_duplicates", blind):
        yield


@FIELDS.bug(
    "linear",
    budget=20,
    directed=script(
        *(fault(1_000 + 500 * n, "isolate", member=n % 3, ms=400) for n in range(30)),
        *(
            item
            for at in range(1_000, 16_000, 60)
            for item in (
                ask(at, Put("k", str(at)), client=at % 3, member=at % 3),
                ask(at + 20, Txn((), (AskRange("k", serializable=True), AskRange("k"))), client=3),
            )
        ),
        end_ms=16_000,
        timeout_ms=400,
    ),
)
def one_serializable_read_is_enough() -> Generator[None]:
    """A transaction of reads is answered from local state if any of them is serializable."""

    def any_read(command: CoreTxn) -> bool:
        reads = (*command.success, *command.failure)
        return is_readonly(command) and any(
            isinstance(op, Range) and op.serializable for op in reads
        )

    with swapped(local_queries, "is_serializable", any_read):
        yield
