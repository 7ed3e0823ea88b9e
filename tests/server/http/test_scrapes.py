"""A scrape takes several turns, and shows nothing from before its arrival."""

from itertools import count

from net.observe.telemetry import SILENT
from net.transport.boundary import NO_BOUNDARY, Boundary
from net.transport.http1 import Http1Request
from server.http.scrapes import LINES_PER_TURN, Scrapes

GET = Http1Request("GET", "/metrics", ())


def asked(scrapes: Scrapes) -> list:
    answers = []
    scrapes.ask(GET).when_answered(lambda answer: answers.append((answer.status, answer.body)))
    return answers


def turns_of(scrapes: Scrapes) -> int:
    turns = 0
    while scrapes.is_busy:
        scrapes.pump()
        turns += 1
    return turns


def test_a_turn_writes_only_so_many_lines() -> None:
    lines = [b"m 1\n"] * (3 * LINES_PER_TURN + 1)
    scrapes = Scrapes(lambda: iter(lines), NO_BOUNDARY)
    answers = asked(scrapes)
    assert (turns_of(scrapes), answers) == (4, [(200, b"".join(lines))])


def test_requests_that_come_during_a_text_share_the_next_one() -> None:
    numbers, rest = count(1), b"\n" * LINES_PER_TURN
    scrapes = Scrapes(lambda: iter([b"%d" % next(numbers), rest]), NO_BOUNDARY)
    first = asked(scrapes)
    scrapes.pump()
    second, third = asked(scrapes), asked(scrapes)
    turns_of(scrapes)
    assert first + second + third == [(200, b"1" + rest), (200, b"2" + rest), (200, b"2" + rest)]


def test_a_fault_in_a_text_fails_its_requests_and_no_later_one() -> None:
    divisors, errors = iter([0, 1]), {}

    def parts():
        yield b"m "
        yield b"%d\n" % (1 // next(divisors))

    scrapes = Scrapes(parts, Boundary(SILENT, errors))
    failed = asked(scrapes)
    turns_of(scrapes)
    later = asked(scrapes)
    turns_of(scrapes)
    assert (failed[0][0], later, errors["http"]) == (500, [(200, b"m 1\n")], 1)
