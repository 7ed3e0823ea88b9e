"""The self-signed certificates of `--auto-tls` and `--peer-auto-tls`.

Rule: a pair stays while it is valid, because clients may trust that very certificate. The
certificate is written after its key, so a crash leaves no two files that do not fit together.
"""

import os
from collections.abc import Iterable

from net.disk import RealDisk
from net.observe.telemetry import Logger
from net.peers.identity import hosts
from net.transport.tls import TlsOptions, file_validity
from server.configuration.atomic_files import remove_file, replace_file
from server.configuration.config import Config
from server.trust.authority import YEAR_S, new_key, private_text, self_signed


def make_certificates(config: Config, now_s: float, log: Logger) -> None:
    """Make each automatic certificate that is missing or not valid now. Raises OSError."""
    clients = (*config.listen_client, *config.listen_http, *config.advertise_client)
    peers = (*config.listen_peer, *config.advertise_peer)
    for tls, urls in ((config.client_tls, clients), (config.peer_tls, peers)):
        if tls is not None and tls.is_automatic and not _is_valid(tls, now_s):
            _make(tls, map(str, urls), now_s, config.self_signed_years * YEAR_S)
            log.info("created a self-signed certificate", cert_file=tls.cert_file)


def _is_valid(tls: TlsOptions, now_s: float) -> bool:
    validity = file_validity(tls.cert_file, has_authorities=False)
    if validity is None or not os.path.exists(tls.key_file):
        return False
    return validity.begins_s <= now_s < validity.ends_s


def _make(tls: TlsOptions, urls: Iterable[str], now_s: float, ttl_s: int) -> None:
    key = new_key()
    # A certificate holds only ASCII, and needs at least one name.
    names = {"localhost", *filter(str.isascii, hosts(urls))}
    folder, cert_name = os.path.split(tls.cert_file)
    RealDisk().make_directory(folder)
    remove_file(folder, cert_name)
    replace_file(folder, os.path.basename(tls.key_file), private_text(key))
    replace_file(folder, cert_name, self_signed(key, names, now_s, ttl_s))
