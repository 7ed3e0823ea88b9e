"""What a quiet cluster costs: `python -m tests.bench.idle --etcd PATH --members 3`.

Each cluster runs alone, first without a client, then with watches and a few writes a second, as a
small Kubernetes cluster has them. Figures are sums over all members: CPU time, wake-ups of threads
and bytes written (both as the kernel counts them for the process), and resident memory. Flushes
and bytes of the device are those of the whole machine, so it must be idle otherwise.
"""

import math
import os
import shutil
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import attrs
import click
import grpc

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2, rpc_pb2_grpc
from tests.bench.run import provided_etcd
from tests.bench.servers import Kind, Place, Server, etcd, trine

SETTLED_S = 5.0
VALUE_BYTES = 700
KEYS = 100
COMPACTION_S = 300
"""kube-apiserver's interval: each time it compacts to the revision of the time before."""


@attrs.frozen
class Cost:
    """Totals of all members since their start."""

    cpu_s: float
    wake_ups: Mapping[Path, int]
    """By thread, as some of them end."""
    written_bytes: int
    device_bytes: int
    device_flushes: int

    @staticmethod
    def of(members: Sequence[Server]) -> "Cost":
        folders = [Path(f"/proc/{member.pid}") for member in members]
        threads = [thread for folder in folders for thread in (folder / "task").iterdir()]
        return Cost(
            sum(member.cpu_s() for member in members),
            {each: field(each / "status", "voluntary_ctxt_switches") for each in threads},
            sum(field(folder / "io", "write_bytes") for folder in folders),
            *device_counts(members[0].place.directory),
        )


def device_counts(path: Path) -> tuple[int, int]:
    """Return bytes written to the disk of a path, and flushes of its cache; zeros without one."""
    number = path.stat().st_dev
    device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    if (device / "partition").exists():
        device = device.parent  # Linux counts flushes for whole disks only.
    counts = (device / "stat").read_text().split() if device.exists() else []
    return (int(counts[6]) * 512, int(counts[15])) if len(counts) > 15 else (0, 0)


def field(file: Path, name: str) -> int:
    """Return a number of a file of /proc; 0 if its thread has ended."""
    try:
        lines = file.read_text().splitlines()
    except OSError:
        return 0
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))


def row(name: str, members: Sequence[Server], seconds: float) -> str:
    """Measure for `seconds`, and return a row of the table."""
    os.sync()
    before = Cost.of(members)
    time.sleep(seconds)
    os.sync()  # What waits in the page cache counts too.
    after = Cost.of(members)
    woken = sum(max(0, n - before.wake_ups.get(each, 0)) for each, n in after.wake_ups.items())
    resident = sum(member.memory().resident for member in members)
    return (
        f"{name:24}{(after.cpu_s - before.cpu_s) * 60 / seconds:12.2f}"
        f"{woken / seconds:14.0f}"
        f"{(after.written_bytes - before.written_bytes) * 60 / seconds / 1e6:14.1f}"
        f"{(after.device_bytes - before.device_bytes) * 60 / seconds / 1e6:14.1f}"
        f"{(after.device_flushes - before.device_flushes) / seconds:14.1f}"
        f"{resident / 2**20:14.0f}"
    )


def cluster_of(kind: Kind, size: int, home: Path) -> list[Server]:
    """Return the members of a cluster on free ports, not yet started."""
    ports = free_ports(2 * size)
    peers = {f"m{number}": port for number, port in enumerate(ports[size:])}
    return [
        Server(kind, Place(home / f"{kind.name}-{name}", port, peers[name], None, name, peers))
        for name, port in zip(peers, ports, strict=False)
    ]


def write_at(stub: rpc_pb2_grpc.KVStub, rate: float, ends: threading.Event) -> None:
    """Put `rate` small values a second until `ends` is set."""
    count, began, marked_rev = 0, time.monotonic(), 0
    while not ends.wait(max(0.0, began + count / rate - time.monotonic())):
        key = b"/registry/leases/%d" % (count % KEYS)
        answer = stub.Put(rpc_pb2.PutRequest(key=key, value=b"%0*d" % (VALUE_BYTES, count)))
        count += 1
        if count % math.ceil(rate * COMPACTION_S) == 0:
            if marked_rev:
                stub.Compact(rpc_pb2.CompactionRequest(revision=marked_rev))
            marked_rev = answer.header.revision


def read_until(stream: Iterator[rpc_pb2.WatchResponse], ends: threading.Event) -> None:
    """Read a watch, so that no server holds events back for it, until it is cancelled."""
    try:
        deque(stream, maxlen=0)
    except grpc.RpcError:
        if not ends.is_set():
            raise


def measure(
    members: Sequence[Server], seconds: float, writes: float, watches: int, rows: int = 1
) -> None:
    """Print the rows of a cluster that has just been started: one without clients, `rows` with."""
    name = members[0].name
    channel = grpc.insecure_channel(f"127.0.0.1:{members[0].place.client_port}")
    with channel:
        keys = rpc_pb2_grpc.KVStub(channel)
        keys.Put(rpc_pb2.PutRequest(key=b"/first"), wait_for_ready=True, timeout=30)
        time.sleep(SETTLED_S)
        click.echo(row(f"{name}, no client", members, seconds))
        ends = threading.Event()

        def requests() -> Iterator[rpc_pb2.WatchRequest]:
            create = rpc_pb2.WatchCreateRequest(key=b"/registry/", range_end=b"/registry0")
            yield rpc_pb2.WatchRequest(create_request=create)
            ends.wait()

        streams = [rpc_pb2_grpc.WatchStub(channel).Watch(requests()) for _ in range(watches)]
        for stream in streams:
            next(stream)
            threading.Thread(target=read_until, args=(stream, ends)).start()
        writer = threading.Thread(target=write_at, args=(keys, writes, ends))
        writer.start()
        time.sleep(SETTLED_S)
        for _ in range(rows):
            click.echo(row(f"{name}, with clients", members, seconds))
        ends.set()
        writer.join()
        for stream in streams:
            stream.cancel()


@click.command(context_settings={"show_default": True})
@click.option("--etcd", "peer", default=provided_etcd, help="else that of .ci/peers")
@click.option("--members", default=1, help="size of each cluster")
@click.option("--seconds", default=60.0, help="measured time of a row")
@click.option("--writes", default=12.0, help="writes a second in the second row")
@click.option("--watches", default=60, help="watches in the second row")
@click.option("--rows", default=1, help="rows with clients: they show how memory grows")
def main(
    peer: str | None, members: int, seconds: float, writes: float, watches: int, rows: int
) -> None:
    """Measure what quiet clusters of etcd and Trine cost."""
    home = Path(tempfile.mkdtemp(prefix="trine-bench-"))
    heads = ("wake-ups/s", "MB/min", "device MB/min", "flushes/s", "MiB resident")
    click.echo(f"{'CPU s/min':>36}" + "".join(f"{each:>14}" for each in heads))
    try:
        for kind in ([etcd(peer)] if peer else []) + [trine()]:
            cluster = cluster_of(kind, members, home)
            try:
                for member in cluster:
                    member.start()
                measure(cluster, seconds, writes, watches, rows)
            finally:
                for member in cluster:
                    member.stop()
    finally:
        shutil.rmtree(home, ignore_errors=True)


if __name__ == "__main__":
    main()
