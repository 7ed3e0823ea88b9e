"""Every kind of data that a build leaves on disk, and the commands of its members.

The same commands run the old build, which writes, and the new one, which has to open the data. Peer
addresses are part of the data, so they are fixed: ports on loopback that no other test uses.
"""

import sys
from pathlib import Path

from attrs import frozen

from jepsen.environment.ports import free_ports
from tests.support.members import Member

PEER_PORT = 12380
QUOTA = "--quota-backend-bytes=200000000"


@frozen
class Kind:
    """Data of one or several members, each in a directory of its name."""

    name: str
    members: tuple[str, ...] = ("default",)
    is_storage_directory: bool = False
    """Whether it is a storage directory of k8s-dqlite's form."""
    has_tokens: bool = False
    is_encrypted: bool = False
    has_users: bool = False
    tables: tuple[str, ...] = ()
    """The tables of the management database that it fills."""

    def keys(self, directory: Path) -> list[str]:
        """Return the flags for its encryption keys, which lie beside the members' directories."""
        return [f"--encryption-key-file={directory / KEYS}"] if self.is_encrypted else []

    def member(self, directory: Path, name: str) -> Member:
        """Return one of its members, not yet started."""
        (client,) = free_ports(1)
        url, data = f"http://127.0.0.1:{client}", directory / name
        command = [sys.executable, "-m", "server.main", "serve", QUOTA, *self.keys(directory)]
        if self.is_storage_directory:
            command += [f"--storage-dir={data}", f"--listen=tcp://127.0.0.1:{client}"]
        else:
            command += [f"--name={name}", f"--data-dir={data}", f"--listen-client-urls={url}"]
            command += [f"--advertise-client-urls={url}", *self._peers(name)]
        return Member(name, command, data, url, directory / f"{name}.log")

    def _peers(self, name: str) -> list[str]:
        if len(self.members) == 1:
            return []
        if self.has_tokens:
            return [f"--listen-peer-urls=https://{address(name)}"]
        urls = {each: f"http://{address(each)}" for each in self.members}
        return [
            f"--listen-peer-urls={urls[name]}",
            f"--initial-advertise-peer-urls={urls[name]}",
            f"--initial-cluster={','.join(f'{each}={url}' for each, url in urls.items())}",
        ]


STOPPED = Kind("stopped")
KILLED = Kind("killed")
BEHIND = Kind("behind")
CLUSTER = Kind("cluster", ("m1", "m2", "m3"))
STORAGE = Kind("storage", ("dqlite",), is_storage_directory=True)
ENCRYPTED = Kind("encrypted", is_encrypted=True)
USERS = Kind("users", has_users=True)
TOKENS = Kind("tokens", ("t1", "t2"), has_tokens=True, tables=("tokens", "trust_store"))
SCHEDULED = Kind("scheduled", tables=("backups",))
ARCHIVED = Kind("archived", tables=("backups",))
_OF_FIRST = (STOPPED, KILLED, BEHIND, CLUSTER, STORAGE)
_OF_SECOND = (*_OF_FIRST, ENCRYPTED, USERS, TOKENS, SCHEDULED)
KINDS = {"0.1.0": _OF_FIRST, "0.1.1": _OF_SECOND, "0.2.0": (*_OF_SECOND, ARCHIVED)}
"""What each release can write."""
KEYS, BACKUPS = "keys", "backups"
"""The file of ENCRYPTED with its keys, and the directory with the backups of a kind."""
LIMITED = "/limited/"
"""The prefix on which ARCHIVED has a limit of 1 KiB."""
SNAPSHOT = "snapshot.db"
"""A file that a member sent as its snapshot."""


def address(name: str) -> str:
    """Return host and port at which other members reach this one."""
    hosts = (*CLUSTER.members, *STORAGE.members, *TOKENS.members)
    return f"127.83.0.{hosts.index(name) + 1}:{PEER_PORT}"
