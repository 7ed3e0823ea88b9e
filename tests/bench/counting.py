"""Counts the instructions of a put in a real member that has many keys, and perhaps many limits.

    python -m tests.bench.counting DIR [--checkout OTHER] [--limits 1000]

The member runs under callgrind, so the load of the machine does not change the result. It includes
all that puts cause later: counting by resource, deltas, and writes to the store. The client works
in lock-step and the member's clock nearly stands, which leaves out only its timers. DIR keeps the
filled data directory for the next run.
"""

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random

import click
from google.protobuf.message import Message

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2 as pb
from tests.support import http2_client as wire, members

TENANTS = 1_000
CELLS = (("update", 48, 44), ("create", 48, 44), ("update", 1, 512))
"""Kind of put, puts at a time, rounds. Each has a whole number of slices of counting."""
_MEMBER = """
import signal, sys, time
import net.transport.reactor as reactor, server.process.blocked_threads as threads
real, since = time.monotonic_ns, []
def ns(): return since[0] + (real() - since[0]) // 2000 if since else real()
time.monotonic_ns = time.perf_counter_ns = ns
time.monotonic = time.perf_counter = lambda: ns() / 1e9
signal.signal(signal.SIGUSR2, lambda *_: since.append(real()))
reactor.LINGER_IN_POLL_S, threads.LOOK_S, wait_s = 5.0, 1e6, reactor.Reactor.wait_s
reactor.Reactor.wait_s = lambda self, now: wait_s(self, now) and 5.0
from server.main import main
sys.exit(main())
"""
_DATA, _HEADERS, _SETTINGS, _WINDOW_UPDATE = 0, 1, 4, 8


class Link:
    """One HTTP/2 connection that sends a batch of calls at once, and waits for all answers."""

    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        window = wire.frame(_WINDOW_UPDATE, payload=(1 << 30).to_bytes(4))
        self._socket.sendall(wire.PREFACE + wire.settings() + wire.frame(_SETTINGS, 1) + window)
        self._file, self._stream = self._socket.makefile("rb"), -1

    def call(self, method: str, requests: Sequence[Message]) -> list[bytes]:
        """Return the answers; every call must succeed."""
        block, frames = wire.block(b"/etcdserverpb.KV/" + method.encode()), list[bytes]()
        for request in requests:
            self._stream += 2
            data = wire.data(self._stream, request.SerializeToString())
            frames += wire.headers(self._stream, block), data
        self._socket.sendall(b"".join(frames))
        answers, ended = list[bytes](), 0
        while ended < len(requests):
            head = self._file.read(9)
            body = self._file.read(int.from_bytes(head[:3]))
            answers += [body[5:]] * (head[3] == _DATA)
            ended += head[3] == _HEADERS and head[4] & 1
        assert len(answers) == len(requests), "a request failed"
        return answers


def key_of(number: int, resource: bytes = b"pods") -> bytes:
    return b"/tenant-%d/%s/default/name-%08d" % (number % TENANTS, resource, number)


def fill(directory: Path, keys: int) -> None:
    """Make a data directory with so many keys, spread over the tenants, and no history."""
    with members.running(members.trine(directory)) as member:
        link = Link(int(member.url.rpartition(":")[2]))
        for first in range(0, keys, 128):
            numbers = range(first, min(first + 128, keys))
            puts = [{"request_put": {"key": key_of(each), "value": b"v"}} for each in numbers]
            (answer,) = link.call("Txn", [pb.TxnRequest(success=puts)])
        revision = pb.TxnResponse.FromString(answer).header.revision
        link.call("Compact", [pb.CompactionRequest(revision=revision, physical=True)])
        member.stop()


def await_idle(pid: int) -> None:
    """Wait until a process has slept for a second: it counts its keys after the start."""
    asleep = 0
    while asleep < 10:
        time.sleep(0.1)
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
        asleep = asleep + 1 if state == "S" else 0


def measure(link: Link, keys: int, control: Callable[..., int]) -> None:
    chance, fresh = Random(1), iter(range(1 << 40))

    def put(kind: str, count: int) -> None:
        names = [
            key_of(chance.randrange(keys)) if kind == "update" else key_of(next(fresh), b"events")
            for _ in range(count)
        ]
        values = (chance.randbytes(chance.randrange(480, 544)) for _ in names)
        link.call("Put", [pb.PutRequest(key=name, value=next(values)) for name in names])

    for kind, count, _ in CELLS:  # Python specialises its bytecode, and each tenant gets events.
        for _ in range(24):
            put(kind, count)
    control("-i", "on")
    for kind, count, rounds in CELLS:
        control("-z")
        for _ in range(rounds):
            put(kind, count)
        instructions = control("-d") // (count * rounds)
        click.echo(f"{kind}, {count} at a time: {instructions:,} instructions a put")


@click.command()
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path))
@click.option("--keys", default=1_000_000, show_default=True)
@click.option("--limits", type=click.IntRange(0, TENANTS), default=0, help="Tenants with a limit.")
@click.option("--checkout", type=click.Path(exists=True), default=members.CHECKOUT)
def main(directory: Path, keys: int, limits: int, checkout: str) -> None:
    """Print the instructions of a put. Another checkout needs its native module built."""
    if not (filled := directory.resolve() / f"{keys}-keys").exists():
        fill(filled.with_suffix(".new"), keys)
        filled.with_suffix(".new").rename(filled)
    (port,) = free_ports(1)
    flags = [f"--listen-client-urls=http://127.0.0.1:{port}", "--verify-interval=0"]
    if limits:
        sizes = ",".join(f"/tenant-{each}/=2MiB" for each in range(limits))
        flags += f"--quota-prefix={sizes}", "--quota-each-resource=40%", "--quota-auto-compaction"
    with tempfile.TemporaryDirectory(dir=filled.parent) as name:
        home = Path(name)
        shutil.copytree(filled, home / "data")
        tool = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no"]
        command = [*tool, f"--callgrind-out-file={home}/out", sys.executable, "-c", _MEMBER]
        with (home / "log").open("w") as log:
            member = subprocess.Popen(
                [*command, "serve", f"--data-dir={home}/data", *flags],
                cwd=checkout, stderr=log, env={**os.environ, "PYTHONHASHSEED": "1"},
            )  # fmt: skip

        def control(*words: str) -> int:
            """Send callgrind a command; return the instructions of its newest dump."""
            asked = ["callgrind_control", *words, str(member.pid)]
            subprocess.run(asked, check=True, capture_output=True)
            dumps = sorted(home.glob("out.*"), key=lambda each: int(each.suffix[1:]))
            found = dumps and re.search(r"^(?:summary|totals): (\d+)", dumps[-1].read_text(), re.M)
            return int(found[1]) if found else 0

        try:
            while "ready to serve" not in (text := (home / "log").read_text()):
                assert member.poll() is None, text
                time.sleep(0.5)
            assert '"native"' in text, "the native module is not built"
            member.send_signal(signal.SIGUSR2)
            await_idle(member.pid)
            measure(Link(port), keys, control)
        finally:
            member.kill()
            member.wait()


if __name__ == "__main__":
    main()
