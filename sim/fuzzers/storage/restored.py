"""Starts a member of a new cluster on a restored backup, or on the store that a move writes."""

from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from functools import partial

from core.management.tables import Setting
from core.mvcc.following import Ending, Reported
from core.mvcc.loading import Facts
from core.mvcc.state import State
from net.backup.followed import Followed
from net.backup.opening import open_source
from net.backup.snapshot import meta_of, restore, write_store
from net.event_loop.founding import to_pack
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store.batch import ChangeRow, Identity
from server.directory.identity import cluster_id
from server.directory.opening import Directory, Opened, open_member
from server.directory.refusals import RefusedToStartError
from sim.consensus.engines import founders
from sim.environment.disk import SimDisk
from sim.fuzzers.core_fuzzer import CONFIG
from sim.fuzzers.fuzzer import Fuzzer, same
from sim.tier_2.platform import collecting_nothing


def start_restored(fuzzer: Fuzzer, disk: SimDisk, where: Directory, due: State) -> None:
    """Require that the file "backup" gives a member with the keys of `due`."""
    members = founders(fuzzer.pick(1, 3))
    ids = [each.id for each in members]
    identity = Identity(cluster_id(ids), fuzzer.pick(*ids))
    fuzzer.note("restore as", identity)
    # The members are named to the restore, to the start, or to both.
    noted, listed = fuzzer.pick((members, members), (members[:0], members), (members, members[:0]))
    restore(
        "backup", where.data, identity=identity, bump_revision=0, disk=where.disk, vfs=where.vfs,
        founders=to_pack(noted) if noted else b"",
    )  # fmt: skip
    same("files of a restore that are not durable", disk.volatile_paths(), [])

    def start() -> Opened:
        with collecting_nothing():
            return open_member(
                where, CONFIG, Metrics(), SILENT, identity=identity, founders=listed,
                bits=fuzzer.chance.getrandbits,
            )  # fmt: skip

    for _ in range(2):
        try:
            opened = start()
        except RefusedToStartError as error:
            raise AssertionError(f"a restored member does not start: {error}") from error
        state = opened.driver.node.state
        same("restored", (state.revision, _keys(state)), (due.revision, _keys(due)))
        same("restored users and roles", state.auth, due.auth)
        same("restored leases", _leases(state), _leases(due))
        same("restored settings", state.management.rows(Setting), due.management.rows(Setting))
        same("members", sorted(state.members), ids)
        opened.close()
        same("open files", list(disk.open_files.values()), [])
        unsynced = [path for path in disk.volatile_paths() if path in disk.paths()]
        same("files that are not durable after a stop", unsynced, [])
    fuzzer.note("the journal is deleted")
    for path in disk.paths():
        if path.startswith(where.journal):
            disk.remove_silently(path)
    with suppress(RefusedToStartError):
        start()
        raise AssertionError("INV-LOG-COVERS-STATE: it starts without its journal")
    same("open files", list(disk.open_files.values()), [])


def start_moved(fuzzer: Fuzzer, where: Directory, rows: Sequence[ChangeRow], due: State) -> None:
    """Require that the file "copy", continued as `trine move` does, gives a member with `due`.

    `rows` are those of the source at its end. A watch reports them from some revision on.
    """
    copy = open_source("copy", where.disk, vfs=where.vfs)
    identity = Identity(cluster_id([1]), 1)

    def later(copied: Facts) -> Iterator[Sequence[Reported]]:
        first = copied.revision + fuzzer.pick(1, -2)  # The watch begins before the copy.
        fuzzer.note("a move copies revision", copied.revision, "and watches from", first)
        for revision in range(first, due.revision + 1):
            yield [
                Reported(key, main, create, version, lease, None if is_gone else value)
                for _, main, _, key, create, version, _, lease, is_gone, value in rows
                if main == revision
            ]

    ending = Ending({at: lease.ttl_s for at, lease in due.leases.items()})
    where.disk.make_directory(where.data)
    with closing(Followed(copy, later, lambda: ending)) as source:
        facts = partial(meta_of, source, identity, to_pack(founders(1)))
        write_store(source, where.disk, where.data, facts, vfs=where.vfs)
    with collecting_nothing():
        opened = open_member(where, CONFIG, Metrics(), SILENT, identity=identity)
    with closing(opened):
        state = opened.driver.node.state
        same("moved", (state.revision, _keys(state)), (due.revision, _keys(due)))
        same("moved leases", _leases(state), _leases(due))
        moved = [row for some in opened.driver.store.rows() for row in some]
        same("moved history", _history(moved, due), _history(rows, due))


def _history(rows: Sequence[ChangeRow], state: State) -> list[tuple[object, ...]]:
    """Return the changes since the compaction, without the numbers of rows."""
    return [(*row[1:6], *row[7:]) for row in rows if row[1] > state.compact_revision]


def _leases(state: State) -> dict[int, tuple[int, set[bytes]]]:
    return {at: (lease.ttl_s, set(lease.keys)) for at, lease in state.leases.items()}


def _keys(state: State) -> list[bytes]:
    return sorted(version.framed for version in state.index.live.values())
