"""Whether a client's certificate can pass for a member's, because both ports trust its issuer."""

from collections.abc import Iterable, Iterator

from net.transport.certificates import certificates_in, key_fingerprint, names_as_issuer, read_pem
from server.configuration.config import Config
from server.configuration.settings import Notice


def shares_authority(config: Config, shown_keys: Iterable[str] = ()) -> bool:
    """Whether one authority signs clients and members, and nothing else tells them apart.

    It reads the files of the authorities, which may be replaced while the member runs. They do not
    show whether a certificate that is in neither of them joins the two. A caller of the peer port
    then has to send the clients' authority: `shown_keys` are the keys of those that it sent.
    """
    client, peer = config.client_tls, config.peer_tls
    if client is None or peer is None or not client.client_cert_required:
        return False
    if config.peer_pinned or peer.is_automatic or config.trust is not None:
        return False
    if peer.allowed_common_names or peer.allowed_hostnames:
        return False
    if client.trusted_ca_file is None or peer.trusted_ca_file is None:
        return client.trusted_ca_file == peer.trusted_ca_file  # Both: those of the machine.
    try:
        of_clients = certificates_in(read_pem(client.trusted_ca_file)[0])
        of_peers = certificates_in(read_pem(peer.trusted_ca_file)[0])
    except OSError:
        return True  # The listeners keep their old authorities, which may be the same.
    # By key: a renewed certificate of an authority verifies the same signatures.
    if {*map(key_fingerprint, of_peers), *shown_keys} & set(map(key_fingerprint, of_clients)):
        return True
    # The peer port also accepts what an intermediate below one of its authorities signs.
    return any(names_as_issuer(each, above) for each in of_clients for above in of_peers)


def authority_notices(config: Config) -> Iterator[Notice]:
    """Yield the warning about such a configuration, if the member has a peer port with TLS."""
    if any(url.is_secure for url in config.listen_peer) and shares_authority(config):
        yield Notice(
            "one authority signs clients and members: a client's certificate can pass for a "
            "member's on the peer port, where users and roles do not hold",
            {"instead": "--peer-cert-allowed-cn, or another --peer-trusted-ca-file"},
        )
