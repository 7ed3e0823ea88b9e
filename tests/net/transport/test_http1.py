"""HTTP/1.1 as bytes: requests split anywhere, limits, and Go's error texts."""

from __future__ import annotations

import pytest

from net.transport.http1 import (
    BODY_BYTES_MAX,
    HEADER_BYTES_MAX,
    IDLE_MS_MAX,
    PIPELINED_BYTES_MAX,
    REQUEST_MS_MAX,
    Http1Connection,
    Http1Exchange,
    Http1Pending,
    Http1Request,
    Http1Response,
    Http1Writer,
    method_not_allowed,
)

NOW_MS = 5_000
GET = b"GET /version?verbose&exclude=NOSPACE&exclude=CORRUPT HTTP/1.1\r\nHost: x\r\n\r\n"
ANSWER = (
    b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n"
    b"Date: today\r\n\r\n{}"
)


class Client:
    """The other end of one connection, and the handler behind it."""

    def __init__(
        self,
        answer: Http1Response | Http1Pending | None = None,
        exchange: Http1Exchange | None = None,
    ) -> None:
        self.answer = answer or Http1Response(200, b"{}", "application/json")
        self.requests: list[Http1Request] = []
        self.touched = 0
        self.connection = Http1Connection(
            self._handle,
            NOW_MS,
            open_exchange=lambda request: exchange if request.path == "/pieces" else None,
            touched=self._touch,
            date=lambda: "today",
        )

    def _handle(self, request: Http1Request) -> Http1Response | Http1Pending | None:
        self.requests.append(request)
        return None if request.path == "/nowhere" else self.answer

    def _touch(self, _: Http1Connection) -> None:
        self.touched += 1

    def says(self, *pieces: bytes) -> bytes:
        for piece in pieces:
            self.connection.feed(piece, NOW_MS)
        return self.hears()

    def hears(self, limit: int = 1 << 30) -> bytes:
        data = b""
        while piece := self.connection.take(limit):
            data += piece
        assert self.connection.pending_bytes == 0
        return data


def test_a_request_is_handled_whole_and_answered_whole() -> None:
    client = Client()
    assert client.says(GET) == ANSWER
    assert client.requests == [
        Http1Request(
            "GET", "/version?verbose&exclude=NOSPACE&exclude=CORRUPT", ((b"host", b"x"),), b""
        )
    ]
    assert (client.requests[0].path, client.requests[0].query) == (
        "/version",
        {"verbose": [""], "exclude": ["NOSPACE", "CORRUPT"]},
    )


@pytest.mark.parametrize("cut", range(1, len(GET)))
def test_where_a_request_is_cut_makes_no_difference(cut: int) -> None:
    assert Client().says(GET[:cut], GET[cut:]) == ANSWER


def test_output_is_taken_in_the_sizes_asked_for() -> None:
    client = Client()
    client.connection.feed(GET, NOW_MS)
    assert client.hears(7) == ANSWER


def test_a_connection_serves_one_request_after_the_other() -> None:
    client = Client()
    assert client.says(GET) + client.says(GET + GET) == ANSWER * 3
    assert not client.connection.closing


def test_head_is_answered_with_the_length_alone() -> None:
    assert Client().says(GET.replace(b"GET", b"HEAD")) == ANSWER.removesuffix(b"{}")


def test_a_body_reaches_the_handler_also_in_chunks() -> None:
    client = Client()
    client.says(b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhel", b"lo")
    client.says(b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n")
    client.says(b"3\r\nhel\r\n", b"2\r\nlo\r\n0\r\n\r\n")
    assert [request.body for request in client.requests] == [b"hello", b"hello"]


def test_a_client_that_asks_whether_to_send_its_body_is_told_to() -> None:
    client = Client()
    ask = b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n"
    assert client.says(ask) == b"HTTP/1.1 100 \r\n\r\n"
    assert client.says(b"{}") == ANSWER


@pytest.mark.parametrize(
    "request_bytes",
    [
        b"GET / HTTP/1.0\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
    ],
)
def test_a_client_that_wants_one_answer_is_closed_after_it(request_bytes: bytes) -> None:
    client = Client()
    assert b"200 OK" in client.says(request_bytes)
    assert client.connection.closing


def test_an_unknown_path_gets_gos_not_found() -> None:
    assert Client().says(b"GET /nowhere HTTP/1.1\r\nHost: x\r\n\r\n") == (
        b"HTTP/1.1 404 Not Found\r\nContent-Type: text/plain; charset=utf-8\r\n"
        b"Content-Length: 19\r\nX-Content-Type-Options: nosniff\r\nDate: today\r\n\r\n"
        b"404 page not found\n"
    )


def test_a_wrong_method_gets_etcds_refusal() -> None:
    assert Client(method_not_allowed()).says(GET.replace(b"GET", b"PUT")) == (
        b"HTTP/1.1 405 Method Not Allowed\r\nContent-Type: text/plain; charset=utf-8\r\n"
        b"Content-Length: 19\r\nAllow: GET\r\nX-Content-Type-Options: nosniff\r\n"
        b"Date: today\r\n\r\nMethod Not Allowed\n"
    )


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        (b"GET\r\n\r\n", b"400 Bad Request"),
        (b"GET / HTTP/1.1\r\n\r\n", b"400 Bad Request"),
        (b"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n", b"400 "),
        (b"GET / HTTP/1.1\r\nHost: x\r\nX: " + b"y" * HEADER_BYTES_MAX, b"431 Request Header"),
        (b"GET //[ HTTP/1.1\r\nHost: x\r\n\r\n", b"400 Bad Request"),
        (b"CONNECT /metrics HTTP/1.1\r\nHost: x\r\n\r\n", b"501 Not Implemented"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"505 HTTP Version Not Supported"),
        (
            b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9999999\r\n\r\n"
            + b"y" * (BODY_BYTES_MAX + 1),
            b"413 Request Entity Too Large",
        ),
    ],
)
def test_a_request_that_cannot_be_read_is_refused_and_closed(sent: bytes, status: bytes) -> None:
    client = Client()
    answer = client.says(sent)
    assert answer.startswith(b"HTTP/1.1 " + status)
    assert answer.count(status) == 2
    assert (client.connection.closing, client.requests) == (True, [])
    assert client.says(GET) == b""


def test_a_pending_answer_holds_back_the_requests_behind_it() -> None:
    pending = Http1Pending()
    client = Client(pending)
    assert client.says(GET, GET) == b""
    client.answer = Http1Response(200, b"{}", "application/json")
    pending.answer(Http1Response(503, b"no leader\n"))
    heard = client.hears()
    assert heard.startswith(b"HTTP/1.1 503 Service Unavailable\r\n")
    assert heard.endswith(b"no leader\n" + ANSWER)
    assert client.touched == 1


def test_an_answer_given_before_it_was_returned_counts() -> None:
    pending = Http1Pending()
    pending.answer(Http1Response(200, b"{}", "application/json"))
    assert Client(pending).says(GET) == ANSWER


def test_many_pipelined_bytes_pause_the_connection_until_the_answer() -> None:
    pending = Http1Pending()
    client = Client(pending)
    many = GET * (PIPELINED_BYTES_MAX // len(GET) + 1)
    client.says(GET, many[:PIPELINED_BYTES_MAX])
    assert (client.connection.is_paused, client.requests) == (False, client.requests[:1])
    client.says(many[PIPELINED_BYTES_MAX:])
    assert client.connection.is_paused
    client.answer = Http1Response(200, b"{}", "application/json")
    pending.answer(Http1Response(200, b"{}", "application/json"))
    heard = client.hears()
    assert (client.connection.is_paused, client.connection.has_more) == (False, True)
    while client.connection.has_more:
        heard += client.says(b"")
    assert heard == ANSWER * (len(many) // len(GET) + 1)


@pytest.mark.parametrize("header", [b"Connection: close", b"Upgrade: h2c"])
def test_bytes_behind_a_last_request_pause_the_connection_too(header: bytes) -> None:
    client = Client(Http1Pending())
    client.says(b"GET / HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n" % header, bytes(PIPELINED_BYTES_MAX + 1))
    assert client.connection.is_paused


def test_the_end_of_the_client_leaves_the_answer_under_way() -> None:
    pending = Http1Pending()
    client = Client(pending)
    client.says(GET)
    client.connection.eof()
    assert not client.connection.closing
    pending.answer(Http1Response(200, b"{}", "application/json"))
    assert client.hears().endswith(b"{}")
    assert client.connection.closing


def test_requests_behind_a_late_answer_are_answered_too_after_the_end_of_the_client() -> None:
    pendings = [Http1Pending() for _ in range(3)]
    answers = iter(pendings)
    connection = Http1Connection(lambda _: next(answers), NOW_MS)
    connection.feed(GET * 3, NOW_MS)
    connection.eof()
    for pending in pendings:
        assert not connection.closing
        pending.answer(Http1Response(200, b"{}", "application/json"))
    assert (connection.take(1 << 20).count(b"200 OK"), connection.closing) == (3, True)


def test_requests_that_begin_after_the_end_of_the_client_are_given_up_like_earlier_ones() -> None:
    first, costly, told = Http1Pending(), Http1Pending(2_000), Told(is_patient=False)
    answers = iter((first, costly))
    connection = Http1Connection(lambda _: next(answers), NOW_MS)
    connection.feed(GET * 2, NOW_MS)
    connection.eof()
    first.answer(Http1Response(200))
    connection.tick(NOW_MS + 2_000)
    assert (costly.is_wanted, connection.closing) == (False, True)

    first, exchanges = Http1Pending(), iter((None, told))
    connection = Http1Connection(lambda _: first, NOW_MS, open_exchange=lambda _: next(exchanges))
    connection.feed(GET + PIECES + b"0\r\n\r\n", NOW_MS)
    connection.eof()
    first.answer(Http1Response(200))
    assert (told.events, connection.closing) == (["start", "received", "lost"], True)


def test_the_reactor_learns_of_requests_that_are_left_after_a_late_answer() -> None:
    first, told = Http1Pending(), []
    answers = iter((first,))
    connection = Http1Connection(
        lambda _: next(answers, None),
        NOW_MS,
        touched=lambda each: told.append(each.has_more),
    )
    connection.feed(GET * 40, NOW_MS)
    first.answer(Http1Response(200))
    assert told[-1:] == [True]


@pytest.mark.parametrize(
    ("patience_ms", "has_ended", "waited_ms", "is_wanted"),
    [
        (2_000, True, 1_999, True),
        (2_000, True, 2_000, False),
        (2_000, False, IDLE_MS_MAX, True),
        (None, True, IDLE_MS_MAX, True),
    ],
)
def test_a_costly_answer_is_given_up_soon_after_the_end_of_the_client(
    patience_ms: int | None, has_ended: bool, waited_ms: int, is_wanted: bool
) -> None:
    pending = Http1Pending(patience_ms)
    client = Client(pending)
    client.says(GET)
    if has_ended:
        client.connection.eof()
    client.connection.tick(NOW_MS + waited_ms)
    assert (pending.is_wanted, client.connection.closing) == (is_wanted, not is_wanted)


def test_a_drain_finishes_the_request_under_way() -> None:
    client = Client()
    client.says(GET[:20])
    client.connection.drain(NOW_MS)
    assert not client.connection.closing
    assert b"Connection: close\r\n" in client.says(GET[20:])
    assert client.connection.closing


def test_a_drain_closes_an_idle_connection() -> None:
    client = Client()
    client.says(GET)
    client.connection.drain(NOW_MS)
    assert client.connection.closing


def test_a_request_that_dribbles_in_is_cut_off_in_time() -> None:
    client = Client()
    for second in range(29):
        client.connection.feed(GET[second : second + 1], NOW_MS + second * 1000)
        client.connection.tick(NOW_MS + second * 1000)
    assert not client.connection.closing
    client.connection.tick(NOW_MS + REQUEST_MS_MAX)
    assert client.connection.closing


def test_an_idle_connection_has_longer() -> None:
    client = Client()
    client.says(GET)
    client.connection.tick(NOW_MS + IDLE_MS_MAX - 1)
    assert not client.connection.closing
    client.connection.feed(GET[:1], NOW_MS + IDLE_MS_MAX - 1)
    assert client.connection.next_deadline_ms == NOW_MS + IDLE_MS_MAX
    client.connection.tick(client.connection.next_deadline_ms)
    assert client.connection.closing


class Told:
    """An exchange that records its calls."""

    held_bytes = 0

    def __init__(self, *, is_patient: bool = True) -> None:
        self.events: list[str | bytes] = []
        self.is_patient = is_patient
        self.writer: Http1Writer

    def start(self, writer: Http1Writer) -> None:
        self.writer = writer
        self.events.append("start")

    def receive(self, piece: bytes) -> None:
        self.events.append(piece)

    def received(self) -> None:
        self.events.append("received")

    def half_closed(self) -> bool:
        return self.is_patient

    def lost(self) -> None:
        self.events.append("lost")


PIECES = b"POST /pieces HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
HEAD = (
    b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nDate: today\r\n"
    b"Transfer-Encoding: chunked\r\n\r\n"
)


def test_an_exchange_writes_its_answer_while_the_body_still_arrives() -> None:
    told = Told()
    client = Client(exchange=told)
    assert client.says(PIECES, b"2\r\nab\r\n") == b""
    told.writer.begin(Http1Response(200, content_type="application/json"))
    told.writer.write(b"one\n")
    assert client.hears() == HEAD + b"4\r\none\n\r\n"
    assert client.says(b"1\r\nc\r\n0\r\n\r\n", GET) == b""
    told.writer.write(b"two\n")
    told.writer.finish()
    assert client.hears() == b"4\r\ntwo\n\r\n0\r\n\r\n" + ANSWER
    assert told.events == ["start", b"ab", b"c", "received"]


def test_the_rest_of_a_body_is_skipped_after_an_early_answer() -> None:
    told = Told()
    client = Client(exchange=told)
    client.says(PIECES)
    told.writer.respond(Http1Response(200, b"{}", "application/json"))
    assert client.hears() == ANSWER
    assert client.says(b"2\r\nab\r\n", b"0\r\n\r\n" + GET) == ANSWER
    assert told.events == ["start"]


def test_an_exchange_is_told_that_its_client_is_gone() -> None:
    for is_patient, events in (
        (False, ["start", "received", "lost"]),
        (True, ["start", "received"]),
    ):
        told = Told(is_patient=is_patient)
        client = Client(exchange=told)
        client.says(PIECES, b"0\r\n\r\n")
        client.connection.eof()
        assert (told.events, client.connection.closing) == (events, not is_patient)
    client.connection.lost()
    assert told.events == ["start", "received", "lost"]


def test_a_malformed_body_ends_an_answer_that_has_begun() -> None:
    told = Told()
    client = Client(exchange=told)
    client.says(PIECES)
    told.writer.begin(Http1Response(200, content_type="application/json"))
    assert client.says(b"nonsense\r\n") == HEAD
    assert (client.connection.closing, told.events) == (True, ["start", "lost"])


def test_the_end_of_the_client_leaves_the_requests_that_wait_for_it_to_read() -> None:
    client = Client(Http1Response(200, bytes(2 << 20)))
    client.connection.feed(GET * 2, NOW_MS)
    client.connection.eof()
    assert (len(client.requests), client.connection.closing) == (1, False)
    client.hears()
    assert (client.touched, client.connection.has_more) == (1, True)
    assert client.says(b"").count(b"200 OK") == 1
    assert client.connection.closing
