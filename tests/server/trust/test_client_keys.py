"""Expired keys of clients do not fill the trust store."""

from core.apply.machine import apply
from core.management.commands import ManagementChange, insert
from core.management.tables import ROWS_MAX, TrustedKey
from core.model.operations import MemberAdd
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from server.trust.client_keys import KEPT_ROWS, certification

MEMBER, NEW = TrustedKey("member", "a", "a0"), TrustedKey("new", "new", expires=9_000)


def clients(count):
    return [TrustedKey(f"k{at}", "job", expires=at) for at in range(1, count + 1)]


def kept(rows, new, now_s):
    state, counts = State(), PageCounts()
    apply(state, MemberAdd(0xA0, ("https://a:1",), name="a"), 1, 1, counts)
    apply(state, ManagementChange(tuple(map(insert, (MEMBER, *rows)))), 2, 1, counts)
    apply(state, ManagementChange(tuple(certification(state.management, new, now_s))), 3, 1, counts)
    return set(state.management.rows(TrustedKey))


def test_a_few_expired_keys_stay():
    assert kept(clients(3), NEW, 5_000) == {MEMBER, NEW, *clients(3)}


def test_a_full_table_forgets_the_keys_that_expired_first():
    rows = clients(ROWS_MAX - 1)
    assert kept(rows, NEW, 5_000) == {MEMBER, NEW, *rows[2 - KEPT_ROWS :]}


def test_valid_keys_and_the_renewed_one_are_never_forgotten():
    rows = clients(ROWS_MAX - 1)
    renewed = rows[0]._replace(expires=9_000)
    assert kept(rows, renewed, 4) == {MEMBER, renewed, *rows[3:]}
