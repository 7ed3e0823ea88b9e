"""`core.api` answers as a member does, and its log reproduces its data."""

import pytest

from core.api import (
    Compact,
    Compare,
    CompareResult,
    CompareTarget,
    Core,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Put,
    Range,
    RequestError,
    Txn,
)
from core.model import errors
from core.model.limits import LEASE_EXPIRIES_PER_TICK_MAX, REQUEST_BYTES_MAX

EVERYTHING = Range(b"\0", b"\0")


def data(core: Core) -> dict[bytes, bytes]:
    return {each.key: each.value for each in core.execute(EVERYTHING).versions}


@pytest.mark.parametrize(
    ("operation", "failure"),
    [
        (Put(b""), errors.EMPTY_KEY),
        (Range(b""), errors.EMPTY_KEY),
        (DeleteRange(b""), errors.EMPTY_KEY),
        (Put(b"a", lease=9), errors.LEASE_NOT_FOUND),
        (Put(b"a", bytes(REQUEST_BYTES_MAX)), errors.REQUEST_TOO_LARGE),
        (Range(b"a", revision=9), errors.FUTURE_REVISION),
        (Compact(9), errors.FUTURE_REVISION),
        (Txn((), (Put(b"a"), Put(b"a")), ()), errors.DUPLICATE_KEY),
        (LeaseGrant(1, 1 << 40), errors.LEASE_TTL_TOO_LARGE),
        (LeaseGrant(0, 5), (3, "trine: the core draws no lease id: give one")),
        (LeaseRevoke(9), errors.LEASE_NOT_FOUND),
    ],
    ids=lambda each: type(each).__name__,
)
def test_a_failed_operation_has_etcds_error_and_changes_nothing(operation, failure) -> None:
    core = Core()
    core.execute(Put(b"a", b"1"))
    with pytest.raises(RequestError) as raised:
        core.execute(operation)
    assert (raised.value.code, str(raised.value)) == failure
    assert (core.revision, data(core)) == (2, {b"a": b"1"})


@pytest.mark.parametrize(
    "operation",
    [
        "put",
        Put("a", "text"),
        Range("a"),
        Range(b"a", None),
        Put(b"a", b"1", lease=1 << 70),
        Txn((Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"a", b"", 5),), (), ()),
        Txn((Compare(CompareResult.LESS, CompareTarget.MOD, b"a", b"", b"5"),), (), ()),
        Txn((), (Compact(1),), ()),
    ],
    ids=repr,
)
def test_an_operation_of_wrong_types_never_enters_the_log(operation) -> None:
    core = Core()
    with pytest.raises((TypeError, RequestError)):
        core.execute(operation)
    assert (core.take_entries(), core.execute(Put(b"a")).revision) == ([], 2)


def test_all_leases_expire_at_their_time_and_not_before() -> None:
    core, count = Core(), 2 * LEASE_EXPIRIES_PER_TICK_MAX + 1
    core.advance(10**12)
    for number in range(1, count + 1):
        core.execute(LeaseGrant(number, 5))
        core.execute(Put(b"%d" % number, lease=number))
    core.advance(4_999)
    assert len(data(core)) == count
    core.advance(1)
    assert data(core) == {}
    with pytest.raises(ValueError, match="time does not go back"):
        core.advance(-1)


def test_changes_reach_back_to_the_compaction_as_a_watch_does() -> None:
    core = Core()
    for value in (b"2", b"3", b"4"):
        core.execute(Put(b"a", value))
    assert [each.value for each in core.changes(0)] == [b"2", b"3", b"4"]
    assert core.execute(Compact(3, physical=True)).revision == 4
    assert [each.value for each in core.changes(2)] == [b"3", b"4"]
    assert core.changes(4) == []
    with pytest.raises(RequestError, match="required revision has been compacted"):
        core.changes(1)


def test_a_copy_from_the_log_goes_on_where_the_first_ended() -> None:
    first, copy = Core(), Core()
    first.execute(LeaseGrant(1, 5))
    first.execute(Txn((), (Put(b"a", b"1", lease=1), Put(b"b", b"2"), Put(b"c")), ()))
    first.execute(DeleteRange(b"c"))
    first.execute(Compact(3))
    entries = first.take_entries()
    with pytest.raises(ValueError, match="not an entry of the log"):
        copy.apply(entries[1][:-1])
    for entry in entries:
        copy.apply(entry)
    assert copy.execute(EVERYTHING) == first.execute(EVERYTHING)
    assert (first.take_entries(), copy.take_entries()) == ([], [])
    copy.advance(5_000)
    assert (copy.execute(Put(b"d")).revision, data(copy)) == (5, {b"b": b"2", b"d": b""})
