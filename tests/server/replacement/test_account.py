"""The account is never below what a member charges, and not far above it."""

from random import Random

import pytest

from core.mvcc.loading import Facts, load
from server.replacement.account import Account, Charge


def history(chance: Random) -> list[tuple]:
    """Return 300 puts and deletions of 40 keys; some have the lease 7."""
    rows, newest = [], {}
    for number in range(1, 301):
        key = b"k" * chance.choice((1, 60, 200, 900)) + b"%d" % chance.randrange(10)
        previous, create, version = newest.get(key, (0, 0, 0))
        if version and chance.random() < 0.3:
            create, version, lease, value = 0, 0, 0, None
        else:
            create, version = create or number + 1, version + 1
            lease, value = chance.choice((0, 7)), chance.randbytes(chance.choice((0, 99, 3000)))
        newest[key] = number, create, version
        rows.append(
            (number, number + 1, 0, key, create, version, previous, lease, not version, value)
        )
    return rows


@pytest.mark.parametrize("compact_revision", [-1, 150, 301])
def test_the_charge_is_a_close_upper_bound(compact_revision: int) -> None:
    rows = history(Random(compact_revision))
    facts = Facts(1, 1, 301, compact_revision, 300, 0, leases=[(7, 60, 1)], alarms=())
    account = Account()
    account.add(rows[:100])
    account.add(rows)
    charged = load(facts, [rows])[0].resident_bytes
    assert charged <= account.charge(compact_revision).total_bytes <= charged * 1.1


def test_leases_without_keys_count_where_their_number_is_known() -> None:
    assert Account().charge(0, lease_count=2) == Charge(1200, 0)
