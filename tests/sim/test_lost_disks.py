"""A sample of `tests.sim.lost_disks`: one seed of some orders, in both tiers."""

import pytest

from tests.sim.lost_disks import ORDERS, play

pytestmark = pytest.mark.full


@pytest.mark.parametrize(("tier", "every"), [(1, 9), (2, 30)])
def test_no_order_of_restarts_loses_a_write_when_a_disk_is_lost(tier: int, every: int) -> None:
    played = [play((order, 1), tier=tier) for order in ORDERS[::every]]
    assert [(order, found) for order, _, found, _ in played if found] == []
