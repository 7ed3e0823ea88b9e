"""The change log."""

from core.model.operations import Put, Txn
from core.mvcc.state import State
from tests.support.random_states import do


def test_one_change_of_a_transaction_is_exchanged_and_the_last_ends_its_revision():
    state = State()
    for _ in range(2):
        do(state, Txn((), (Put(b"a"), Put(b"b")), ()))
    log = state.changes
    first, second = log.at(2)
    log.exchange(smaller := second._replace(framed=b""))
    assert log.at(2) == (first, smaller)
    log.forget_through(second)
    assert log.first == 3
