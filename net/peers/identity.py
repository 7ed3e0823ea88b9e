"""Checks whether a certificate is valid for a member, by etcd's rules.

`net/transport/tls.py` has verified the certificate against the members' CA and the allowed common
and host names. Here its alternative names are compared with the member that the peer claims to be:
one of them must be a host of the member's peer URLs, as for etcd's dialler. Members may share one
certificate, so a different common name is never a reason to refuse; a common name equal to the
member's name is sufficient. etcd requires less of a member that connects to this one
(`checkCertSAN` in client/pkg/transport/listener_tls.go), and so does `may_connect_as`.

If all members share one pinned key pair, the certificate proves the cluster and no member. A
connection without TLS proves nothing, so by default it must be on loopback. One with automatic
certificates proves nothing either.
"""

from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from urllib.parse import urlsplit

from net.peers.hello import Contact
from net.transport.listen import PeerInfo


def speaks_for(info: PeerInfo, member: int, contacts: Mapping[int, Contact]) -> bool:
    """Whether the other end's certificate names this member."""
    contact = contacts.get(member)
    if not info.is_certified or contact is None:
        return True
    if info.common_name and info.common_name == contact.name:
        return True
    return _names_host_of(info, contact)


def may_connect_as(info: PeerInfo, member: int, contacts: Mapping[int, Contact]) -> bool:
    """Whether the other end, which opened the connection, may claim to be this member.

    A certificate that names the member is sufficient. So is one that names no host at all, or one
    that names the address it comes from and no host of another member: members may use client
    certificates there, which need not name them. Unlike etcd this makes no DNS lookup, which could
    delay all other connections.
    """
    if speaks_for(info, member, contacts):
        return True
    named = [name for name in info.names if _is_host(name)]
    if not named:
        return True
    address = urlsplit(f"//{info.address}").hostname
    return (
        address is not None
        and _has_name(named, address)
        and not any(_names_host_of(info, each) for each in contacts.values())
    )


def hosts(urls: Iterable[str]) -> Iterable[str]:
    """Yield the host of every URL that has one."""
    for url in urls:
        host = urlsplit(url).hostname
        if host:
            yield host


def is_loopback(host: str) -> bool:
    """Whether an address, or the name `localhost`, never leaves this machine."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _names_host_of(info: PeerInfo, contact: Contact) -> bool:
    return any(_has_name(info.names, host) for host in hosts(contact.urls))


def _is_host(name: str) -> bool:
    """Whether an alternative name is an address or a DNS name, not a URI or a mail address."""
    try:
        ip_address(name)
    except ValueError:
        return not {":", "/", "@"}.intersection(name)
    return True


def _has_name(names: Iterable[str], host: str) -> bool:
    """Whether one of a certificate's names is this host; a wildcard covers the first label."""
    wanted = _plain(host)
    _, _, parent = wanted.partition(".")
    accepted = {wanted, f"*.{parent}"} if parent else {wanted}
    return not accepted.isdisjoint(map(_plain, names))


def _plain(name: str) -> str:
    """Return a name in normalised form, for comparison."""
    try:
        address = ip_address(name.strip("[]"))
    except ValueError:
        return name.rstrip(".").lower()
    # A dual-stack listener sees IPv4 peers as ::ffff:10.0.0.1.
    return str(getattr(address, "ipv4_mapped", None) or address)
