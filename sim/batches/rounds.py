"""Schedules the fuzzers of a batch: each seed has a round of their runs, before its cluster run.

A round depends on its seed and the batch's options, never on a clock. So `PARTS` has the usual
cost of each fuzzer, and the summary of a batch shows the share of the time that they really took.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from fractions import Fraction
from math import ceil
from typing import Final, NamedTuple

PERCENT: Final = 65
"""The fuzzers' share of a batch's CPU time. They find five times as much a second as clusters."""
CHANGED_PERCENT: Final = 90
"""The same for the fuzzers of changed files."""
_CLUSTER_MS: Final = 1_300
"""Mean CPU time of a cluster run, on the machine on which the fuzzers' times were measured."""
_STRIDE: Final = 10_007
"""Seeds of a fuzzer that belong to one round. A prime: limits depend on remainders of a seed."""


class Part(NamedTuple):
    """What a batch knows of a fuzzer."""

    weight: float
    """Its share of the time, relative to the others."""
    run_ms: int
    """Mean CPU time of a run."""
    paths: tuple[str, ...]
    """The beginnings of the paths of the files that it is meant to check."""


_NODE: Final = ("core/node", "core/model/", "core/events/", "core/apply/machine")
_STORED: Final = ("core/mvcc/", "net/event_loop/store_buffer", "net/event_loop/rows")
_JOBS: Final = ("net/etcd/maintenance", "net/backup/saving", "net/integrity/", "server/encryption/")
_CHECKED: Final = ("content", "meta", "schema", "foreign")
_GUARDS: Final = ("protection", "neighbours", "repairs", "done_at_start", "disk_reports")
_GREETING: Final = tuple(
    f"net/peers/{name}" for name in ("mesh", "connection", "greeter", "hello", "identity")
)

PARTS: Final[Mapping[str, Part]] = {
    "raft": Part(8, 180, ("net/raft/",)),
    "follower": Part(2, 50, ("net/raft/",)),
    "alone": Part(0.3, 10, ("net/raft/",)),
    "keys": Part(6, 170, (*_NODE, "core/mvcc/", "core/apply/", "core/requests/", "net/native/")),
    "watches": Part(3, 180, (*_NODE, "core/watch/", "core/mvcc/changelog")),
    "requests": Part(2, 45, (*_NODE, "core/requests/")),
    "leases": Part(1.5, 30, (*_NODE, "core/lease/")),
    "members": Part(2.5, 30, (*_NODE, "core/cluster/", "core/apply/membership")),
    "schedules": Part(2, 50, ("core/cluster/incarnations", "core/cluster/conduct")),
    "disputes": Part(0.2, 3, ("core/cluster/",)),
    "users": Part(2, 90, (*_NODE, "core/auth/", "core/apply/auth")),
    "tables": Part(0.7, 75, ("core/management/", "core/apply/management")),
    "hashes": Part(0.4, 25, ("core/apply/agreement", "core/mvcc/hashing")),
    "compactor": Part(0.1, 5, ("core/mvcc/autocompaction",)),
    "weights": Part(1.3, 20, ("core/mvcc/weight", "core/mvcc/quota", "core/requests/admission")),
    "pacing": Part(0.1, 3, ("core/requests/pacing",)),
    "structures": Part(0.4, 15, ("core/mvcc/ordered", "core/watch/range_map", "core/auth/rights")),
    "deltas": Part(0.4, 12, ("core/mvcc/superseded", "core/mvcc/delta")),
    "images": Part(0.6, 15, ("core/mvcc/loading", "core/mvcc/row_versions", "core/mvcc/unloading")),
    "buffer": Part(0.3, 10, ("net/event_loop/store_buffer", "net/event_loop/dead_rows")),
    "applying": Part(0.1, 5, ("net/event_loop/apply_queue",)),
    "output": Part(0.1, 3, ("net/http2/outbound",)),
    "log": Part(0.3, 9, ("net/raft/log",)),
    "backlog": Part(0.2, 4, ("net/raft/backlog",)),
    "scans": Part(0.6, 18, ("core/mvcc/usage", "core/mvcc/listing", "core/mvcc/hashing")),
    "forms": Part(0.5, 12, ("core/model/records", "core/model/checks", "net/raft/messages")),
    "api": Part(0.4, 12, ("core/api", "core/apply/usual_puts")),
    "limits": Part(0.15, 6, ("core/requests/commands",)),
    "quotas": Part(1.2, 130, ("core/quotas/", "core/requests/commands")),
    "room": Part(0.3, 20, ("core/quotas/room", "core/requests/commands")),
    "configurations": Part(0.1, 4, ("net/raft/membership", "net/raft/changes")),
    "forwards": Part(0.3, 8, ("net/raft/roles/leader", "net/raft/roles/follower")),
    "scenes": Part(1.5, 55, ("net/raft/",)),
    "sending": Part(0.1, 4, ("net/raft/progress", "net/event_loop/outbox")),
    "journal": Part(5, 220, ("net/journal/", "net/encryption/")),
    "store": Part(6, 220, (*_STORED, "net/store/", "net/encryption/")),
    "files": Part(3, 170, ("net/store/",)),
    "console": Part(0.7, 65, tuple(f"net/store/{name}" for name in ("sql", "re", "escaping"))),
    "findings": Part(0.6, 15, tuple(f"net/store/{name}" for name in _CHECKED)),
    "starts": Part(1, 70, ("server/directory/opening", "server/directory/incarnation")),
    "blocks": Part(0.2, 5, ("net/store/encrypted_file",)),
    "maintenance": Part(9, 600, (*_JOBS, "net/event_loop/", "net/store/", "net/peers/s")),
    "peers": Part(1, 20, ("net/peers/",)),
    "transfers": Part(3, 90, ("net/peers/s", "net/store/installing", "net/store/seal")),
    "undo": Part(0.8, 90, ("server/history/",)),
    "switches": Part(2, 200, ("server/directory/", "server/move/moving_in", "core/mvcc/raising")),
    "batches": Part(0.3, 13, ("core/apply/batches", "core/apply/packs")),
    "dials": Part(0.4, 8, ("net/peers/dial",)),
    "greetings": Part(1.5, 25, (*_GREETING, "core/cluster/removal")),
    "joins": Part(0.5, 60, ("server/trust/service", "server/trust/tokens", "server/management/t")),
    "backups": Part(0.5, 110, ("server/backups/scheduler", "server/destinations/claim")),
    "archive": Part(2, 400, ("server/archive/", "server/backups/", "core/mvcc/tail")),
    "retention": Part(3, 130, ("server/backups/", "server/destinations/")),
    "snapshots": Part(2.5, 160, ("net/backup/", "server/restore/new_", "server/directory/raising")),
    "rewinds": Part(4, 300, ("server/archive/", "server/restore/sources")),
    "takeovers": Part(2, 140, ("server/directory/takeover",)),
    "inspections": Part(1.5, 150, ("server/directory/checking", "server/directory/disaster")),
    "guards": Part(0.7, 70, tuple(f"server/directory/{name}" for name in _GUARDS)),
    "conversions": Part(0.8, 50, ("server/directory/encryption", "net/store/conversion")),
    "rejoins": Part(1.5, 90, ("server/directory/rejoining", "server/directory/s")),
    "rot": Part(0.3, 40, ("net/integrity/journal_pass", "net/journal/verifying")),
    "checkpoints": Part(1.3, 250, ("net/store/checkpoint_process",)),
    "buckets": Part(0.8, 20, ("net/backup/bbolt", "net/backup/etcd_buckets")),
    "calls": Part(0.1, 8, ("server/archive/worker",)),
    "segments": Part(0.3, 30, ("server/archive/",)),
}


def round_of(seed: int, percent: int, names: Collection[str] = ()) -> dict[str, int]:
    """Return how often each fuzzer runs in the round of a seed; all of them without `names`.

    Fuzzers without a run are left out.
    """
    parts = {name: part for name, part in PARTS.items() if not names or name in names}
    weights = sum(part.weight for part in parts.values())
    round_ms = _CLUSTER_MS * percent / (100 - percent)
    runs: dict[str, int] = {}
    for name, part in parts.items():
        # Fractions of a run add up over the seeds, so that a fuzzer with few runs has them evenly.
        mean = Fraction(min(_STRIDE, round_ms * part.weight / weights / part.run_ms))
        runs[name] = ceil(mean * (seed + 1)) - ceil(mean * seed)
    return {name: count for name, count in runs.items() if count}


def runs_of(seed: int, fuzzers: Mapping[str, int]) -> Iterator[tuple[str, int]]:
    """Yield the name and the seed of each run of a round. No other round has one of them."""
    for place in range(max(fuzzers.values(), default=0)):
        own_seed = seed * _STRIDE + place
        yield from ((name, own_seed) for name, count in fuzzers.items() if place < count)


def fuzzers_of(paths: Iterable[str]) -> tuple[str, ...]:
    """Return the fuzzers that check one of these files, or are one of them."""
    files = tuple(paths)
    own = [path.rpartition("/")[2] for path in files if path.startswith("sim/fuzzers/")]
    return tuple(
        name
        for name, part in PARTS.items()
        if any(path.startswith(part.paths) for path in files)
        or any(file.startswith(name) for file in own)
    )
