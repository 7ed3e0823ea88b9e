"""Compresses an answer with gzip, if its request accepts that (RFC 9110, 12.5.3)."""

import re
import zlib
from typing import Final

import attrs

from net.transport.http1 import Http1Request, Http1Response

_FASTEST: Final = 1
"""The loop compresses between requests; at this level that costs less than making the metrics."""
_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS
_REFUSED: Final = re.compile(rb"q=0(\.0*)?")


def compressed(response: Http1Response, request: Http1Request) -> Http1Response:
    """Return the response in the encoding that the client prefers."""
    if not _accepts_gzip(request):
        return response
    return attrs.evolve(
        response,
        body=zlib.compress(response.body, _FASTEST, _GZIP_FORMAT),
        headers=(*response.headers, ("Content-Encoding", "gzip")),
    )


def _accepts_gzip(request: Http1Request) -> bool:
    offers = b",".join(value for name, value in request.headers if name == b"accept-encoding")
    accepted: dict[bytes, bool] = {}
    for offer in offers.lower().split(b","):
        coding, _, weight = offer.partition(b";")
        accepted[coding.strip()] = not _REFUSED.fullmatch(weight.strip())
    return accepted.get(b"gzip", accepted.get(b"*", False))
