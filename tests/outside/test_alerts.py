"""Shortened alert rules differ from the original ones in their durations only."""

import pytest

from tests.outside.alerts import hurried

pytestmark = pytest.mark.full


def test_a_minute_becomes_two_seconds_and_thresholds_stay() -> None:
    rule = {
        "alert": "x",
        "for": "10m",
        "expr": 'rate(a{code="5m"}[15m]) > 5 and max_over_time(b[1h:1m]) > 60 '
        "or predict_linear(c[4h], 4*60*60) > d",
    }
    assert hurried({"groups": [{"rules": [rule]}]}) == {
        "groups": [
            {
                "rules": [
                    {
                        "alert": "x",
                        "for": "20000ms",
                        "expr": 'rate(a{code="5m"}[30000ms]) > 5 '
                        "and max_over_time(b[120000ms:2000ms]) > 60 "
                        "or predict_linear(c[480000ms], 4*120) > d",
                    }
                ]
            }
        ]
    }
