"""One member of Trine at a given size: `python -m tests.bench.size --mib 8192`.

It is filled, started again, backed up, and joined by a new member, while a small put follows the
other. Each row is printed as soon as it is measured.
"""

import shutil
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import attrs
import click

from net.pb import rpc_pb2 as pb, rpc_pb2_grpc as stubs
from net.store.connection import PAGE_SIZE
from tests.bench.behind import wait_caught_up
from tests.bench.generator import Generator
from tests.bench.idle import cluster_of
from tests.bench.large import Rows, checked
from tests.bench.pauses import connect, longest_put_ms
from tests.bench.servers import Kind, Server, trine
from tests.bench.starts import start

MIB = 1 << 20
ROW_BYTES = 80
"""What the store adds to a value: its key and numbers."""
CHARGED_BYTES = 700
"""What the quota adds to a value."""
SPARE_BYTES = 1 << 30
"""For journals, reserves and the small puts: on the disk, and in the quota."""
QUIET_S = 3


def disk_bytes(keys: int, value: int) -> int:
    """Return the room for two stores: the member's, and a backup's copy or the new member's."""
    rows_a_page = PAGE_SIZE // (value + ROW_BYTES)
    row_bytes = PAGE_SIZE // rows_a_page if rows_a_page else value + PAGE_SIZE // 2
    return 2 * keys * row_bytes + SPARE_BYTES


def measure(home: Path, keys: int, value: int) -> Rows:
    """Yield the figures of a member with so many keys of `value` bytes."""
    quota_bytes = keys * (value + CHARGED_BYTES) + SPARE_BYTES // 4
    first, second = cluster_of(trine([f"--quota-backend-bytes={quota_bytes}"]), 2, home)
    member = Server(first.kind, attrs.evolve(first.place, cluster={}))
    command = second.kind.command
    joining = Kind(second.name, lambda at: [*command(at), "--initial-cluster-state=existing"])
    learner = Server(joining, second.place)
    generator = Generator()
    with ExitStack() as stack:
        stack.callback(member.kill)
        stack.callback(learner.kill)
        member.start()
        member.wait_until_serving(generator)
        load = {**member.target, "keys": keys, "value": value}
        yield from _timed("fill", member, lambda: checked(generator.run("preload", **load)))
        yield "resident MiB", member.memory().resident / MIB
        yield "store MiB", sum(f.stat().st_size for f in member.place.directory.glob("*.db")) / MIB
        member.kill()
        started = start(generator, member, keys)
        yield "start after a kill: s", started.wall_s
        yield "start after a kill: resident MiB at most", started.peak_mib
        yield "nothing: longest put ms", longest_put_ms(member, lambda: time.sleep(QUIET_S))
        yield from _timed("backup", member, lambda: _back_up(member, keys * value))
        yield from _timed("new follower", member, lambda: _join(member, learner))
        yield "new follower: resident MiB at most", learner.memory().peak / MIB
        yield "resident MiB at most, since the start", member.memory().peak / MIB


def _timed(name: str, member: Server, work: Callable[[], object]) -> Rows:
    taken_s: list[float] = []

    def timed() -> None:
        began = time.monotonic()
        work()
        taken_s.append(time.monotonic() - began)

    longest_ms = longest_put_ms(member, timed)
    yield f"{name}: s", taken_s[0]
    yield f"{name}: longest put ms", longest_ms


def _back_up(member: Server, bytes_min: int) -> None:
    """Receive a snapshot as `etcdctl snapshot save` does, and keep nothing of it."""
    with connect(member) as channel:
        pieces = stubs.MaintenanceStub(channel).Snapshot(pb.SnapshotRequest())
        size_bytes = sum(len(piece.blob) for piece in pieces)
    if size_bytes < bytes_min:
        raise click.ClickException(f"the backup has {size_bytes} bytes, the values {bytes_min}")


def _join(member: Server, learner: Server) -> None:
    """Add a learner, since a second voter would stop all writes until it has the data."""
    url = f"http://127.0.0.1:{learner.place.peer_port}"
    with connect(member) as channel:
        stubs.ClusterStub(channel).MemberAdd(pb.MemberAddRequest(peerURLs=[url], isLearner=True))
    wait_caught_up(member, learner)


@click.command(context_settings={"show_default": True})
@click.option("--mib", default=100, type=click.IntRange(1), help="the size of all values")
@click.option("--value", default=4096, type=click.IntRange(24, 8192), help="bytes of each")
def main(mib: int, value: int) -> None:
    """Measure memory, start, backup and a new follower of one member, and its longest puts."""
    keys = mib * MIB // value
    with tempfile.TemporaryDirectory(prefix="trine-bench-") as home:
        needed, free = disk_bytes(keys, value), shutil.disk_usage(home).free
        if needed > free:
            raise click.ClickException(
                f"this needs {needed // MIB} MiB in {home}, and {free // MIB} are free: set "
                "TMPDIR, or lower --mib; with --value 4000 a page of the store holds two rows"
            )
        click.echo(f"one member with {keys} keys of {value} B")
        for label, figure in measure(Path(home), keys, value):
            click.echo(f"  {label:48}{figure:10.1f}")


if __name__ == "__main__":
    main()
