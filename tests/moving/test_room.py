"""A move knows before the fence whether the data fits into the quota."""

import pytest

from server.move.room import Account
from server.move.running_etcd import MoveError


def rows(*changes):
    return [(0, 0, 0, key, 0, 0, 0, 0, value is None, value) for key, value in changes]


def test_only_live_keys_refuse_a_move_and_history_costs_a_warning():
    account = Account()
    account.add(rows((b"a", b"1" * 99), (b"b", b""), (b"a", b"2" * 9), (b"b", None)))
    assert (account.live_bytes, account.history_bytes) == (610, 550 + 451 + 451)
    assert account.check(2_063) == ""
    assert "so it may refuse writes until a compaction" in account.check(611)
    with pytest.raises(MoveError, match="the keys take 610 B"):
        account.check(610)
