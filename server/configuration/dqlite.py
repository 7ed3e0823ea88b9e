"""Parses and formats the files of a storage directory in k8s-dqlite's format.

    init.yaml        Address, Cluster     written by people; read once, then deleted
    update.yaml      Address              written by people; read once, then deleted
    failure-domain   a number             written by people
    cluster.crt/.key one pair for all     written by people
    info.yaml        ID, Address, Role    this member
    cluster.yaml     a list of those      every member

Rule: pure and strict. Every error names the file. Output has the keys of k8s-dqlite in its order.
Unknown keys are errors: with a misspelt `Cluster` the member would create a second cluster.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

import attrs

from net.observe.excerpts import excerpt
from server.configuration.clustering import KnownMember
from server.configuration.numbers import whole
from server.configuration.text_file import TextFileError
from server.directory import layout

INIT, UPDATE, INFO, CLUSTER = "init.yaml", "update.yaml", layout.DQLITE_INFO, layout.DQLITE_CLUSTER
FAILURE_DOMAIN, TUNING, JOIN = "failure-domain", "tuning.yaml", layout.JOIN
CERTIFICATE, KEY = "cluster.crt", "cluster.key"
EXPECTED_AT_INIT: Final = frozenset({CERTIFICATE, KEY, INIT, FAILURE_DOMAIN, TUNING, JOIN})
"""Files allowed beside init.yaml; anything else is data that a first start would damage."""

ROLES: Final = ("voter", "stand-by", "spare")
_NODE_FIELDS: Final = ("ID", "Address", "Role")
_UINT64_MOST: Final = (1 << 64) - 1
_PORT_MOST: Final = 65_535
_ADDRESS_CHARACTERS_MAX: Final = 262
"""The longest name in the DNS, brackets and a port."""


class DqliteFileError(Exception):
    """A file that cannot be used; the text names it and says why."""


@attrs.frozen
class Init:
    """What init.yaml says; an empty `cluster` begins a new one."""

    address: str
    cluster: tuple[str, ...] = ()


@attrs.frozen
class NodeInfo:
    """One member as k8s-dqlite writes it; the role is an index of `ROLES`."""

    id: int
    address: str
    role: int = 0


def read_init(text: str) -> Init:
    """Return what init.yaml says. Raises DqliteFileError."""
    fields = _mapping(INIT, text, ("Address", "Cluster"))
    listed = _list(fields.get("Cluster", ""))
    if listed is None:
        raise DqliteFileError(
            f"{INIT}: Cluster must be a list of addresses: one a line, after a dash."
        )
    cluster = tuple(_address(INIT, item) for item in listed)
    address = _own_address(INIT, fields)
    if address in cluster:
        raise DqliteFileError(
            f"{INIT}: {address} is this member's Address and in Cluster: list other members there."
        )
    return Init(address, cluster)


def read_update(text: str) -> str:
    """Return the address that update.yaml gives. Raises DqliteFileError."""
    return _own_address(UPDATE, _mapping(UPDATE, text, ("Address",)))


def read_info(text: str) -> NodeInfo:
    """Return who info.yaml says this member is. Raises DqliteFileError."""
    return _node(INFO, _mapping(INFO, text, _NODE_FIELDS))


def read_cluster(text: str, name: str = CLUSTER) -> tuple[NodeInfo, ...]:
    """Return the members that a cluster.yaml lists. Raises DqliteFileError."""
    nodes = _list(_loaded(name, text))
    if nodes is None:
        raise DqliteFileError(f"{name} must be a list of members with ID, Address and Role.")
    return tuple(_node(name, _checked(name, node, _NODE_FIELDS)) for node in nodes)


def read_failure_domain(text: str) -> int:
    """Return the number of a failure domain. Raises DqliteFileError."""
    number = _whole(_loaded(FAILURE_DOMAIN, text) or "0")
    if number is None:
        raise DqliteFileError(f"{FAILURE_DOMAIN} must contain one whole number and nothing else.")
    return number


def info_text(node: NodeInfo) -> str:
    """Return info.yaml."""
    return f"ID: {node.id}\nAddress: {_scalar(node.address)}\nRole: {node.role}\n"


def cluster_text(nodes: Sequence[NodeInfo]) -> str:
    """Return cluster.yaml, without members whose peer URL gives no address that it can hold."""
    listed = [node for node in nodes if _can_be_read(node.address)]
    items = [info_text(node).replace("\n", "\n  ").rstrip(" ") for node in listed]
    return "".join(f"- {item}" for item in items) or "[]\n"


def address_of(peer_urls: Sequence[str]) -> str:
    """Return the first peer URL of a member as host:port; "" without one."""
    return peer_urls[0].partition("://")[2] if peer_urls else ""


def node_of(member: KnownMember) -> NodeInfo:
    """Return a member as k8s-dqlite writes it."""
    return NodeInfo(member.id, address_of(member.peer_urls), member.role)


def is_address(text: str) -> bool:
    """Whether a text is host:port, with a host that can be given to the resolver."""
    host, _, port = text.rpartition(":")
    if len(text) > _ADDRESS_CHARACTERS_MAX or not text.isprintable() or not whole(port, _PORT_MOST):
        return False
    try:
        host_port(text)[0].encode("idna")
    except UnicodeError:
        return False
    return bool(host) and not set(host) & set("/@ ") and (":" not in host or host[0] == "[")


def host_port(address: str) -> tuple[str, int]:
    """Return the two parts of a checked address; IPv6 hosts without their brackets."""
    host, _, port = address.rpartition(":")
    return host.removeprefix("[").removesuffix("]"), int(port)


def _scalar(address: str) -> str:
    is_plain = address[:1].isalnum() and all(each.isalnum() or each in "._-:" for each in address)
    return address if is_plain else "'" + address.replace("'", "''") + "'"


def _can_be_read(address: str) -> bool:
    try:
        return address.isprintable() and _address(CLUSTER, address) == address
    except DqliteFileError:
        return False


def _own_address(name: str, fields: Mapping[str, object]) -> str:
    if not fields.get("Address"):
        raise DqliteFileError(f"empty address in {name}: write Address: host:port.")
    return _address(name, fields["Address"])


def _address(name: str, value: object) -> str:
    if isinstance(value, str) and is_address(value.strip()):
        return value.strip()
    raise DqliteFileError(f"{name}: {_shown(value)} is not an address: write host:port.")


def _shown(value: object) -> str:
    if isinstance(value, str):
        return f'"{excerpt(value)}"'
    return "a list" if isinstance(value, list) else "a mapping"


def _node(name: str, fields: Mapping[str, object]) -> NodeInfo:
    number, role = _whole(fields.get("ID", "0")), _whole(fields.get("Role", "0"))
    if number is None:
        raise DqliteFileError(f"{name}: {_shown(fields['ID'])} is not an ID: write a whole number.")
    if role is None or role >= len(ROLES):
        raise DqliteFileError(
            f"{name}: {_shown(fields['Role'])} is not a Role: write 0 (voter), 1 (stand-by) or "
            "2 (spare)."
        )
    return NodeInfo(number, _own_address(name, fields), role)


def _mapping(name: str, text: str, known: Sequence[str]) -> Mapping[str, object]:
    return _checked(name, _loaded(name, text), known)


def _checked(name: str, value: object, known: Sequence[str]) -> Mapping[str, object]:
    if not isinstance(value, dict):
        raise DqliteFileError(f"{name} has lines of the form {known[0]}: value.")
    # The loader makes nothing but text, lists, and mappings by text.
    fields = cast("dict[str, object]", value)
    for key in fields:
        if key not in known:
            raise DqliteFileError(
                f"{name}: no such field: {_shown(key)}; it has {', '.join(known)}."
            )
    return fields


def _list(value: object) -> list[object] | None:
    """Return a list, empty for nothing at all; None for anything else."""
    if value in ("", None):
        return []
    # As above: a list is the loader's.
    return cast("list[object]", value) if isinstance(value, list) else None


def _whole(value: object) -> int | None:
    return whole(value, _UINT64_MOST) if isinstance(value, str) else None


def _loaded(name: str, text: str) -> object:
    """Return the YAML document, with every scalar as the text in the file."""
    # Imported here, so that a start without such a file does not wait for it.
    from server.configuration.yaml_file import document, plain

    try:
        return plain(document(text, name))
    except TextFileError as fault:
        raise DqliteFileError(str(fault)) from fault
