"""A body of a request to /control or /join is parsed within bounds, or refused with a sentence."""

import pytest

from net.transport.http1 import Http1Request
from server.cluster.admin_client import Place, ReachError, ask
from server.configuration.documents import WrongRequestError, body_of, text_in, urls_of


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b'{"a":"\\ud800"}', "a has a NUL, or half of a surrogate pair"),
        (b'{"a":"\\u0000"}', "a has a NUL, or half of a surrogate pair"),
        (b'{"a":"","peerURLs":["\\udfff"]}', "peerURLs has a NUL, or half of a surrogate pair"),
        (b'{"a":"\xed\xa0\x80"}', "the body is not JSON"),
        (b'{"a":' + b"[" * 16 + b"]" * 16 + b"}", "the body is not JSON"),
        (b'{"a":' + b"1" * 5000 + b"}", "the body is not JSON"),
        (b'{"a":[' + b"0," * 999 + b"0]}", "the JSON has more than 1000 values"),
    ],
    ids=lambda value: value[:12],
)
def test_an_odd_body_is_refused(body, text):
    def read():
        fields = body_of(Http1Request("POST", "/", body=body))
        return text_in(fields, "a"), urls_of(fields)

    with pytest.raises(WrongRequestError) as refused:
        read()
    assert str(refused.value) == text


@pytest.mark.parametrize("host", ["a" * 64, "a..b", "a\0b", "a b", "["])
def test_a_stored_url_that_names_no_host_is_not_dialled(host):
    with pytest.raises(ReachError, match="is not a URL that can be dialled"):
        ask(Place(f"https://{host}:1"), "GET", "/members", timeout_s=1)
