"""Requests that are refused for their fields alone, in etcd's order of checks."""

from random import Random

import pytest

from core.model import checks
from core.model.errors import (
    DUPLICATE_KEY,
    EMPTY_KEY,
    INVALID_SORT_OPTION,
    KEY_NOT_FOUND,
    LEASE_PROVIDED,
    TOO_MANY_OPS,
    VALUE_PROVIDED,
    Failure,
)
from core.model.operations import Compare, DeleteRange, Operation, Put, Range, Txn

A, B = Put(b"a"), Put(b"b")


def txn(*ops: Operation, other: tuple[Operation, ...] = ()) -> Txn:
    return Txn((), ops, other)


NOTHING: Operation = None  # type: ignore[assignment]  # an operation with nothing set

SHAPES: list[tuple[Txn, Failure | None]] = [
    (txn(), None),
    (txn(A, B), None),
    (txn(A, A), DUPLICATE_KEY),
    (txn(A, other=(A,)), None),
    (txn(other=(A, A)), DUPLICATE_KEY),
    (txn(A, DeleteRange(b"a")), DUPLICATE_KEY),
    (txn(DeleteRange(b"a"), A), DUPLICATE_KEY),
    (txn(DeleteRange(b"a", b"b"), B), None),
    (txn(DeleteRange(b"a", b"c"), B), DUPLICATE_KEY),
    (txn(DeleteRange(b"a", b"\0"), B), None),
    (txn(DeleteRange(b"a"), DeleteRange(b"a", b"c")), None),
    (txn(txn(A, other=(A,))), None),
    (txn(txn(A), B), None),
    (txn(txn(A), A), DUPLICATE_KEY),
    (txn(A, txn(other=(A,))), DUPLICATE_KEY),
    (txn(txn(A), txn(A)), DUPLICATE_KEY),
    (txn(txn(A), txn(B)), None),
    (txn(DeleteRange(b"a"), txn(A)), DUPLICATE_KEY),
    (txn(txn(DeleteRange(b"a")), A), DUPLICATE_KEY),
    (txn(txn(txn(A)), A), DUPLICATE_KEY),
    (txn(txn(A, A)), DUPLICATE_KEY),
    (txn(NOTHING), KEY_NOT_FOUND),
    (txn(txn(NOTHING)), KEY_NOT_FOUND),
    (txn(Put(b"")), EMPTY_KEY),
    (txn(other=(DeleteRange(b""),)), EMPTY_KEY),
    (txn(txn(Range(b""))), EMPTY_KEY),
    (txn(Range(b"a", sort_order=3)), INVALID_SORT_OPTION),
    (Txn((Compare(0, 0, b"", b"", 0),), (), ()), EMPTY_KEY),
    (txn(Put(b"a", b"v", ignore_value=True)), VALUE_PROVIDED),
    (txn(Put(b"a", lease=1, ignore_lease=True)), LEASE_PROVIDED),
    (txn(A, A, Put(b"")), EMPTY_KEY),
]


@pytest.mark.parametrize(("shape", "failure"), SHAPES)
def test_the_shape_of_a_transaction(shape: Txn, failure: Failure | None) -> None:
    assert checks.check_txn(shape, 128) == failure


@pytest.mark.parametrize("where", range(3))
def test_each_part_of_a_transaction_is_counted_alone(where: int) -> None:
    part: list[tuple[object, ...]] = [(), (), ()]
    many = (Compare(0, 0, b"k", b"", 0),) if where == 0 else (Range(b"k"),)
    part[where] = many * 5
    shape = Txn(*part)  # type: ignore[arg-type]  # of the part's own kind
    assert checks.check_txn(shape, 5) is None
    assert checks.check_txn(shape, 4) == TOO_MANY_OPS


def test_a_nested_transaction_has_what_the_outer_one_left() -> None:
    inner = txn(Range(b"k"), Range(b"k"))
    assert checks.check_txn(txn(inner, Range(b"k")), 4) is None
    assert checks.check_txn(txn(inner, Range(b"k")), 3) == TOO_MANY_OPS


def test_ranges_have_known_orders() -> None:
    assert checks.check_range(Range(b"a", sort_order=2, sort_target=4)) is None
    for bad in (
        Range(b"a", sort_order=-1),
        Range(b"a", sort_target=5),
        Range(b"a", sort_target=-1),
    ):
        assert checks.check_range(bad) == INVALID_SORT_OPTION
    assert checks.check_range(Range(b"", sort_order=9)) == EMPTY_KEY


def collisions(ops: tuple[Operation, ...]) -> tuple[set[bytes], list[DeleteRange]] | None:
    """etcd's rule, word for word and in quadratic time: what a branch puts and deletes, or None."""
    puts: set[bytes] = set()
    deletes = [op for op in ops if type(op) is DeleteRange]
    for op in sorted(ops, key=lambda op: type(op) is Put):
        keys, more = {op.key} if type(op) is Put else set(), []
        if type(op) is Txn:
            one, other = collisions(op.success), collisions(op.failure)
            if one is None or other is None:
                return None
            keys, more = one[0] | other[0], one[1] + other[1]
        for key in keys:
            if key in puts or any(a <= key < (b or a + b"\0") for a, b, _ in deletes):
                return None
        puts |= keys
        deletes += more
    return puts, deletes


def test_duplicates_are_those_of_etcds_rule() -> None:
    chance = Random(1)

    def branch(depth: int) -> tuple[Operation, ...]:
        def one() -> Operation:
            key, end = (bytes((chance.randrange(9),)) for _ in range(2))
            if depth and chance.random() < 0.6:
                return Txn((), branch(depth - 1), branch(depth - 1))
            return chance.choice((Put(key), Put(key), DeleteRange(key), DeleteRange(key, end)))

        return tuple(one() for _ in range(chance.randrange(3)))

    branches = [branch(4) for _ in range(3_000)]
    found = [checks.check_duplicates(ops) is None for ops in branches]
    assert found == [collisions(ops) is not None for ops in branches]
    assert 300 < found.count(False) < 2_700


def test_a_key_is_compared_with_few_others() -> None:
    class Counted(bytes):
        compares = 0

        def __lt__(self, other: bytes) -> bool:
            Counted.compares += 1
            return bytes.__lt__(self, other)

        def __ge__(self, other: bytes) -> bool:
            return not self < other

    def group(first: int) -> Txn:
        keys = [Counted(b"%05d" % number) for number in range(first, first + 40)]
        return txn(*map(Put, keys[::2]), *map(DeleteRange, keys[1::2]))

    deep = txn(*map(group, range(0, 2_000, 40)))
    for _ in range(40):
        deep = txn(deep, other=(A,))
    assert checks.check_duplicates((deep,)) is None
    assert Counted.compares < 20 * 2_000


def test_compares_of_ranges_are_counted_at_all_depths() -> None:
    three = Txn((Compare(0, 0, b"a", b"z", 0),) * 3, (), ())
    assert checks.check_txn(txn(*[three] * 3, other=(three,) * 2), 8) is None
    assert checks.check_txn(txn(*[three] * 3, other=(three,) * 3), 8) == TOO_MANY_OPS
