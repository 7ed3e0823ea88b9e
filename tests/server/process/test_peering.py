"""What a member's addresses mean for its first election."""

import pytest

from net.peers.limits import CALL_MS
from server.process.peering import _call_ms
from tests.support.configured import configured


@pytest.mark.parametrize(
    ("flags", "wait_ms"),
    [
        (["--listen-peer-urls=http://127.0.0.1:2380"], 0),
        (["--listen-peer-urls=http://0.0.0.0:2380"], 0),  # Without TLS the port stays closed.
        (["--listen-peer-urls=http://0.0.0.0:2380", "--peer-plaintext"], CALL_MS),
    ],
)
def test_a_first_member_that_others_can_dial_waits_whatever_it_advertises(
    flags: list[str], wait_ms: int
) -> None:
    assert _call_ms(configured(*flags)) == wait_ms
