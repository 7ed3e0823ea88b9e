"""A member with little disk space hands over what it has, and no more."""

from types import SimpleNamespace
from typing import Any

import pytest

from net.observe.telemetry import SILENT
from server.configuration.config import StorageWatch
from server.process.low_storage import LowStorage


@pytest.mark.parametrize(("votes", "times"), [(True, 1), (False, 0)])
def test_only_a_voter_hands_over(votes: bool, times: int) -> None:
    asked: list[object] = []
    port: Any = SimpleNamespace(let_another_lead=lambda _: False, hand_over=asked.append)
    storage = LowStorage(StorageWatch("handover", 100, 1), port, list, SILENT, lambda: votes)
    storage.check(99)
    assert len(asked) == times
