"""The TLS options of a member's peer port."""

import ssl

from attrs import evolve

from net.transport.tls import TlsOptions
from server.configuration.config import Config


def peer_tls(config: Config) -> TlsOptions | None:
    """Return the TLS options between members: TLS 1.3, and mutual unless it is automatic."""
    if config.peer_tls is None:
        return None
    return evolve(
        config.peer_tls,
        client_cert_required=not config.peer_tls.is_automatic,
        min_version=ssl.TLSVersion.TLSv1_3,
        max_version=None,
        is_pinned=config.peer_pinned,
    )
