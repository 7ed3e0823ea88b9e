"""`/debug/vars`: what runs, and the state of Raft, under the names that etcd gives them.

Of Go's memory statistics only those are there that a Python process has too.
"""

from __future__ import annotations

import gc
import json
import os
import resource
import sys
from collections.abc import Mapping
from typing import Final

import attrs

from net.transport.http1 import Http1Response
from server.configuration.arguments import without_secrets

_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")


@attrs.frozen
class RaftStatus:
    """A member's view of its cluster. `matches` has each member's log index, on the leader only."""

    member_id: int
    term: int
    leader: int
    commit_index: int
    applied_index: int
    matches: Mapping[int, int]


def page(raft: RaftStatus) -> Http1Response:
    """Return the answer: one variable a line, as Go's expvar writes them."""
    soft_limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    variables: dict[str, object] = {
        "cmdline": list(without_secrets(sys.orig_argv)),
        "file_descriptor_limit": soft_limit,
        "memstats": {
            "Sys": _resident_bytes(),
            "NumGC": sum(generation["collections"] for generation in gc.get_stats()),
        },
        "raft.status": _raft(raft),
    }
    lines = (f'"{name}": {json.dumps(value)}' for name, value in variables.items())
    text = "{\n" + ",\n".join(lines) + "\n}\n"
    return Http1Response(200, text.encode(), "application/json; charset=utf-8")


def _resident_bytes() -> int:
    with open("/proc/self/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * _PAGE_BYTES


def _raft(raft: RaftStatus) -> dict[str, object]:
    return {
        "id": f"{raft.member_id:x}",
        "term": raft.term,
        "commit": raft.commit_index,
        "lead": f"{raft.leader:x}",
        "raftState": "StateLeader" if raft.leader == raft.member_id else "StateFollower",
        "applied": raft.applied_index,
        "progress": {f"{member:x}": {"match": index} for member, index in raft.matches.items()},
    }
