"""Opens gRPC channels: plain ones, or with TLS where the endpoint carries certificates."""

from collections.abc import Sequence
from pathlib import Path
from typing import Self

import grpc


class TlsEndpoint(str):
    """Host and port of a member that wants TLS. `pki` has ca.crt, client.crt and client.key."""

    pki: Path

    def __new__(cls, host_and_port: str, pki: Path) -> Self:
        """Return a text that stands wherever a plain endpoint does."""
        endpoint = super().__new__(cls, host_and_port)
        endpoint.pki = pki
        return endpoint


def open_channel(endpoint: str, options: Sequence[tuple[str, int]]) -> grpc.Channel:
    """Return a channel, which connects at its first request."""
    if not isinstance(endpoint, TlsEndpoint):
        return grpc.insecure_channel(endpoint, options)
    files = ((endpoint.pki / name).read_bytes() for name in ("ca.crt", "client.key", "client.crt"))
    return grpc.secure_channel(str(endpoint), grpc.ssl_channel_credentials(*files), options)
