"""Times as people type them."""

import re
import time
from datetime import UTC, datetime
from random import Random
from zoneinfo import ZoneInfo

import pytest

from server.cli.times import ms_of, parse_time, time_text

NOW = datetime(2026, 12, 26, 14, 30, tzinfo=ZoneInfo("Europe/Berlin"))
IN_UTC = {
    "now": "26T13:30:00",
    "10m": "26T13:20:00",
    "10m ago": "26T13:20:00",
    "-90s": "26T13:28:30",
    " 1h30m  AGO ": "26T12:00:00",
    "1.5 hours ago": "26T12:00:00",
    "2 days 1 min ago": "24T13:29:00",
    "14:03": "26T13:03:00",
    "9:03:07": "26T08:03:07",
    "14:31": "25T13:31:00",
    "2:03 PM": "26T13:03:00",
    "12:00am": "25T23:00:00",
    "13:03 UTC": "26T13:03:00",
    "14:03Z": "25T14:03:00",
    "yesterday 14:03": "25T13:03:00",
    "today 23:00": "26T22:00:00",
    "08:00 America/New_York": "26T13:00:00",
    "2026-12-24 14:03": "24T13:03:00",
    "2026-12-24T14:03:00Z": "24T14:03:00",
    "2026-12-24t14:03:00.250999999z": "24T14:03:00.250999",
    "2026-12-24T14:03:00+05:30": "24T08:33:00",
    "2026-12-24 14:03:00 -0800": "24T22:03:00",
}
REFUSED = {
    "": "is no time: write it as",
    "10": "is no time: write it as",
    "10 parsecs ago": "is no time: write it as",
    "2026-12-24": "is no time: write it as",
    "12/24/2026 14:03": "is no time: write it as",
    "25:00": "hour must be in 0..23",
    "13:00 pm": "hour must be in 1..12",
    "2026-02-30 10:00": "is no time: day",
    "14:03 CST": "'CST' is no zone",
    "14:03 Europe/Atlantis": "'Europe/Atlantis' is no zone",
    "14:03 +25:00": "'\\+25:00' is no zone",
    "2026-10-25 02:30": "the clocks changed",
    "2026-03-29 02:30": "the clocks changed",
    "99999999999 weeks ago": "too far from today",
    "0001-01-01 00:00": "too far from today",
    "1" * 200: "too long",
}


@pytest.mark.parametrize(("text", "due"), IN_UTC.items())
def test_a_time_is_understood(text, due):
    assert parse_time(text, NOW) == datetime.fromisoformat(f"2026-12-{due}Z")


@pytest.mark.parametrize(("text", "words"), REFUSED.items(), ids=lambda each: each[:24])
def test_what_is_no_time_or_two_is_refused(text, words):
    with pytest.raises(ValueError, match=words):
        parse_time(text, NOW)


@pytest.fixture
def in_berlin(monkeypatch):
    monkeypatch.setenv("TZ", "Europe/Berlin")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


@pytest.mark.usefixtures("in_berlin")
def test_this_machines_zone_counts_with_its_summer_time_and_is_echoed():
    now = NOW.replace(tzinfo=None)
    echoes = [time_text(ms_of(parse_time(each, now))) for each in ("2026-07-01 12:00", "1h ago")]
    assert echoes == ["2026-07-01 12:00:00 +02:00", "2026-12-26 13:30:00 +01:00"]
    assert parse_time(echoes[0], now) == datetime(2026, 7, 1, 10, tzinfo=UTC)


@pytest.mark.usefixtures("in_berlin")
def test_a_time_of_the_repeated_hour_is_not_taken_for_yesterdays():
    with pytest.raises(ValueError, match="the clocks changed"):
        parse_time("02:30", datetime(2026, 10, 25, 2, 10, fold=1))


def test_any_mix_of_these_texts_gives_a_time_or_a_sentence():
    chance, texts, said = Random(1), [*IN_UTC, *REFUSED], []
    for _ in range(2000):
        first, second = chance.sample(texts, 2)
        text = first[: chance.randrange(20)] + second[chance.randrange(20) :]
        try:
            assert time_text(ms_of(parse_time(text, NOW)))
        except ValueError as fault:
            said.append(str(fault))
    assert [each for each in said if not re.search("is no |too |clocks", each)] == []
