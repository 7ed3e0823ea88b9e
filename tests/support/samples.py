"""Tests that repeat one check on many seeds or values run a few in CI, and all with `--slow`."""

from collections.abc import Iterable

import pytest


def sample(values: Iterable[object], *, in_ci: int) -> list[object]:
    """Return parameters for a test; all but the first `in_ci` have the marker `slow`."""
    return [
        pytest.param(value, marks=[pytest.mark.slow] * (place >= in_ci))
        for place, value in enumerate(values)
    ]
