"""Facts of a healthy cluster to vary, and ways to fill and examine real members."""

import json
import urllib.request
from typing import Any

from net.pb import rpc_pb2 as pb
from server.client.calls import Access, connected
from server.doctor.facts import Facts, Member, Prefix, Usage, Vitals
from tests.support.command import trine

NOW_S = 1_800_000_000
GIB = 1 << 30
PATIENT = "--command-timeout=60s"
OF_THE_MACHINE = frozenset(("disk", "sync", "slow", "memory", "elections"))
"""Checks that a busy or full test machine may fail."""


def member(name: str, **changes: Any) -> Member:
    """Return one of the healthy members a, b and c, with other vitals."""
    vitals = Vitals(
        name, "0.1.0", uptime_s=9_000, leader="a", linked=("a", "b", "c"), quota_bytes=2 * GIB,
        disk_free_bytes=40 * GIB, memory_used_bytes=GIB, memory_limit_bytes=4 * GIB,
        open_files_max=1_000, backup_interval_s=3_600, backup_last_s=NOW_S - 600,
    )  # fmt: skip
    return Member(name, f"node-{name}", vitals=vitals._replace(**changes))


def cluster(*members: Member, **changes: Any) -> Facts:
    """Return a healthy cluster, but for these members and facts."""
    by_id = {name: member(name) for name in "abc"} | {each.id: each for each in members}
    return Facts("c1", "a", NOW_S, tuple(by_id.values()), used_bytes=GIB // 4)._replace(**changes)


def usage(prefix: str, old_versions: int) -> Usage:
    """Return the usage of one key with a history."""
    only = Prefix(prefix, 1, old_versions, GIB // 4, old_versions + 1)
    return Usage(1, only, (only,))


def overgrow(endpoint: str, old_versions: int, per_revision: int = 100) -> None:
    """Renew 100 leases of nodes until they have this many old versions."""
    keys = [b"/registry/leases/kube-node-lease/worker-%d" % number for number in range(100)]
    puts = [pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"holder")) for key in keys]
    once = [
        pb.TxnRequest(success=puts[at : at + per_revision]).SerializeToString()
        for at in range(0, 100, per_revision)
    ]
    with connected(Access((), None, None, None, 120), endpoint) as connection:
        connection.ask_each("KV/Txn", once * (old_versions // 100 + 1), len)


def doctor(endpoints: str, *flags: str) -> Any:
    """Return the JSON of `trine doctor`, whose exit code must fit it."""
    told = trine("doctor", f"--endpoints={endpoints}", PATIENT, "-w", "json", *flags)
    report = json.loads(told.out)
    assert (told.code, told.err) == (int(report["status"] != "healthy"), "")
    return report


def problems(endpoints: str, *flags: str) -> list[str]:
    """Return what `trine doctor` finds wrong, the test machine aside."""
    return [
        each["problem"]
        for each in doctor(endpoints, *flags)["findings"]
        if each["severity"] != "note" and each["check"] not in OF_THE_MACHINE
    ]


def fetched(url: str, **headers: str) -> str:
    """Return a page. Raises HTTPError."""
    with urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=60) as answer:
        return str(answer.read().decode())
