"""The TLS options of a member's peer port."""

import ssl

from attrs import evolve

from net.transport.tls import TlsOptions
from server.configuration.config import Config


def peer_tls(config: Config) -> TlsOptions | None:
    """Return the TLS options between members: always mutual, always TLS 1.3."""
    if config.peer_tls is None:
        return None
    return evolve(
        config.peer_tls,
        client_cert_required=True,
        min_version=ssl.TLSVersion.TLSv1_3,
        max_version=None,
        is_pinned=config.peer_pinned,
    )
