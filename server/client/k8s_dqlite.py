"""The storage directory of k8s-dqlite, as a path that other commands can read.

Rule: if the node runs, its leader is asked for a copy of the database; else the copy is made of the
node's snapshot and log. It is deleted after use. Nothing changes in k8s-dqlite or in its directory.
"""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Generator
from contextlib import contextmanager
from tempfile import TemporaryDirectory
from typing import Final

import click

from net.backup.dqlite import DqliteNode
from net.backup.dqlite_directory import Replica
from net.observe.excerpts import excerpt
from net.store.errors import StoreError
from net.transport.tls import TlsConfigError, dialling_context
from server.cluster.admin_client import shared_pair
from server.configuration.data_directories import K8S_DQLITE, owner_of
from server.configuration.dqlite import (
    CERTIFICATE,
    INFO,
    KEY,
    DqliteFileError,
    host_port,
    is_address,
    read_info,
)
from server.configuration.text_file import TextFileError, read_text

DATABASE: Final = "k8s"
_TIMEOUT_S: Final = 30.0
_PROBE_S: Final = 3.0


class _Unreachable(StoreError):
    """A node that accepts no connection."""

    def __init__(self, address: str) -> None:
        super().__init__(f"cannot connect to k8s-dqlite at {address}: try again")
        self.address = address


@contextmanager
def readable(path: str) -> Generator[str]:
    """Yield a path itself, or for k8s-dqlite's directory that of a copy of its data.

    Raises StoreError and OSError.
    """
    if not os.path.isdir(path) or owner_of(path) != K8S_DQLITE:
        yield path
        return
    with TemporaryDirectory(prefix="trine-") as place:
        copy = os.path.join(place, "state.db")
        number, address = own_node(path)
        try:
            _dump(path, number, address, copy)
        except _Unreachable as away:
            if away.address != address:
                raise
            _replay(path, number, copy)
        yield copy


def own_node(directory: str) -> tuple[int, str]:
    """Return id and address of the directory's node. Raises StoreError."""
    try:
        own = read_info(read_text(os.path.join(directory, INFO)))
    except (DqliteFileError, TextFileError) as fault:
        raise StoreError(f"{directory}: {fault}") from fault
    return own.id, own.address


def listens(address: str) -> bool | None:
    """Whether a node accepts connections; None if its machine does not say. Raises StoreError."""
    try:
        socket.create_connection(_place(address), timeout=_PROBE_S).close()
    except ConnectionRefusedError:
        return False
    except OSError:
        return None
    return True


def replica_of(directory: str, number: int, to: str, *, is_running: bool) -> Replica:
    """Copy the database out of the files of the node with this id. Raises StoreError, OSError."""
    replica = Replica(directory, DATABASE, to, is_running=is_running)
    if not os.path.getsize(to):
        raise StoreError(f"{directory} has no database {DATABASE}: use the directory of a voter")
    if not any(node.id == number and not node.is_spare for node in replica.nodes):
        raise StoreError(
            f"the node of {directory} is a spare or was removed, so its data is old: use the "
            "directory of a voter"
        )
    return replica


def _place(address: str) -> tuple[str, int]:
    """Return host and port of an address from dqlite's log, or from a node's answer."""
    if not is_address(address):
        raise StoreError(f'k8s-dqlite names a node "{excerpt(address)}", which is not host:port')
    return host_port(address)


def _replay(directory: str, number: int, to: str) -> None:
    try:
        nodes = replica_of(directory, number, to, is_running=False).nodes
    except StoreError as fault:
        raise StoreError(f"k8s-dqlite does not run, and {fault}") from fault
    if len(nodes) > 1:
        click.echo(
            f"{directory} belongs to one of {len(nodes)} nodes, and others may have newer data: "
            "use the one for which trine snapshot status shows the highest revision.",
            err=True,
        )


def _dump(directory: str, number: int, address: str, to: str) -> None:
    try:
        with _connected(directory, address) as link:
            node = DqliteNode(link, address)
            leading, leader = node.leader()
            if leading == number:
                node.dump(DATABASE, to)
                return
        if not leader:
            raise StoreError(
                f"{address} knows no leader: start the other nodes of k8s-dqlite, or stop this "
                "one, so that its files are read"
            )
        with _connected(directory, leader) as link:
            DqliteNode(link, leader).dump(DATABASE, to)
    except (ssl.SSLError, TlsConfigError) as fault:
        raise StoreError(f"cannot connect to k8s-dqlite with TLS: {fault}") from fault


@contextmanager
def _connected(directory: str, address: str) -> Generator[socket.socket]:
    """Connect to a node; with TLS if the directory has the pair that all nodes share."""
    host, port = _place(address)
    certificate = os.path.join(directory, CERTIFICATE)
    try:
        link = socket.create_connection((host, port), timeout=_TIMEOUT_S)
    except OSError as fault:
        raise _Unreachable(address) from fault
    with link:
        if not os.path.exists(certificate):
            yield link
            return
        context = dialling_context(shared_pair(certificate, os.path.join(directory, KEY)))
        with context.wrap_socket(link, server_hostname=host) as secure:
            yield secure
