"""Which requests get a compressed answer."""

import gzip

import pytest

from net.transport.http1 import Http1Request, Http1Response
from server.http.compression import compressed

PLAIN = Http1Response(200, b"a_metric 1\n" * 100, headers=(("Other", "kept"),))


def answer(*offers):
    headers = tuple((b"accept-encoding", each) for each in offers)
    return compressed(PLAIN, Http1Request("GET", "/metrics", headers))


@pytest.mark.parametrize(
    "offers", [[b"gzip"], [b"zstd, GZip ; q=0.001"], [b"br", b"gzip;q=1"], [b"*"], [b"*;q=0,gzip"]]
)
def test_gzip_is_used_if_it_is_accepted(offers):
    response = answer(*offers)
    assert gzip.decompress(response.body) == PLAIN.body
    assert response.headers == (("Other", "kept"), ("Content-Encoding", "gzip"))


@pytest.mark.parametrize(
    "offers", [[], [b""], [b"identity"], [b"gzip;q=0"], [b"*, gzip; Q=0.00"], [b"gzipped,\xff;;"]]
)
def test_other_requests_get_the_answer_as_it_is(offers):
    assert answer(*offers) == PLAIN
