"""Makes the first certificates of a cluster: one with tokens, or one that etcd's flags define."""

import os
from collections.abc import Mapping, Set

from net.disk import Disk, DiskLocked
from server.configuration.data_directories import TRINE, owner_of
from server.configuration.storage_directory import is_of_dqlites_form
from server.directory import layout
from server.management.sql import stored_members
from server.trust.authority import Authority, new_key
from server.trust.errors import TrustError
from server.trust.key_files import KeyFiles
from server.trust.member_files import LOCAL_HOSTS, MemberFiles, Profile
from server.trust.names import PEER_PORT, url_of
from server.trust.trust_store import TrustCopy


def found(disk: Disk, data_dir: str, name: str, address: str, now_s: float) -> None:
    """Write the folder `trine-certs` of a first member; the same call again changes nothing.

    Raises TrustError, StoreError, OSError.
    """
    files, profile = MemberFiles.of(data_dir), Profile(name, url_of(address, PEER_PORT))
    if files.is_complete:
        if (known := files.profile()) == profile:
            return
        raise TrustError(
            f"{data_dir} has the certificates of {known.name} at {known.peer_url} already: for "
            "another address start it with --initial-advertise-peer-urls; for a new cluster give "
            "another --data-dir"
        )
    _require_single(disk, data_dir)
    disk.make_directory(data_dir)
    try:
        lock = disk.lock(os.path.join(data_dir, layout.LOCK))
    except DiskLocked as error:
        raise TrustError(f"a member is running on {data_dir}: stop it first") from error
    try:
        files.ensure_key("member")
        files.complete(profile, Authority.create(new_key(), now_s), TrustCopy(0, (), {}))
        files.renew({address}, now_s)
    finally:
        lock.release()


def write_for_flags(
    directory: str,
    members: Mapping[str, Set[str]],
    now_s: float,
    *,
    renews_authorities: bool = False,
) -> None:
    """Write or renew the files of members with these hosts. Raises TrustError, OSError."""
    top = KeyFiles(directory)
    clients, peers = top.ensure_authority("ca", now_s), top.ensure_authority("peer-ca", now_s)
    if renews_authorities:
        clients, peers = clients.renewed(now_s), peers.renewed(now_s)
        top.write("ca.crt", clients.certificate)
        top.write("peer-ca.crt", peers.certificate)
    top.write("client.crt", clients.issue("root", top.ensure_key("client").public_key(), (), now_s))
    for name, hosts in members.items():
        own = KeyFiles(top.path(name))
        peer, server = own.ensure_key("peer").public_key(), own.ensure_key("server").public_key()
        own.write("ca.crt", clients.certificate)
        own.write("peer-ca.crt", peers.certificate)
        own.write("peer.crt", peers.issue(name, peer, hosts, now_s))
        own.write("server.crt", clients.issue(name, server, hosts | LOCAL_HOSTS, now_s))


def _require_single(disk: Disk, data_dir: str) -> None:
    """Refuse a directory whose member trusts others in another way."""
    owner = owner_of(data_dir)
    is_single = owner is None or (owner == TRINE and len(stored_members(data_dir, disk)) <= 1)
    if not is_single or is_of_dqlites_form(data_dir):
        raise TrustError(
            f"{data_dir} is neither new nor that of a single member with flags: restore a snapshot "
            "of it into a new directory, and run this there"
        )
