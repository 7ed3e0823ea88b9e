"""Reads the page of Trine that lists roles and incarnations; the API of etcd has neither."""

import json
import os
import socket
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from jepsen.environment.servers import Place

ANSWER_S: Final = 2.0
VOTER: Final = 0
"""The number of the voter role in dqlite's cluster.yaml."""


class Listed(NamedTuple):
    """A member on the page."""

    votes: bool
    incarnation: str
    """Empty if the log names none, and on the page of an earlier release."""


def read_roles(place: Place, page: str) -> Mapping[str, Listed]:
    """Return the members that one member lists, by peer URL; none if it does not answer."""
    peer = urlsplit(place.peer_url)
    try:
        with closing(HTTPConnection(peer.netloc, timeout=ANSWER_S)) as connection:
            if peer.scheme == "https":
                connection.sock = socket.socket(socket.AF_UNIX)
                _connect(connection.sock, place.data)
            connection.request("GET", page)
            fields: Any = json.load(connection.getresponse())  # JSON, as it comes
    except (OSError, HTTPException, ValueError):
        return {}
    return {
        url: Listed(each["role"] == VOTER, each.get("incarnation", ""))
        for each in fields.get("members", ())
        for url in each["peerURLs"]
    }


def _connect(unconnected: socket.socket, data: Path) -> None:
    """Connect to the member's own socket, which needs no certificate; its path may be long."""
    unconnected.settimeout(ANSWER_S)
    handle = os.open(data, os.O_PATH)
    try:
        unconnected.connect(f"/proc/self/fd/{handle}/control.sock")
    finally:
        os.close(handle)
