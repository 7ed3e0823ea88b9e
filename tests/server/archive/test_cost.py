"""What the archive adds to a put, in instructions of all threads of a real member (callgrind).

Pipelined puts are the cheapest, and values that do not compress are the dearest to archive. Under
callgrind the member is 50 times slower, so the archive's timers also count 50 times too much.
"""

import re
import shutil
import socket
import subprocess
import sys
import time
from random import Random

import pytest

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2 as pb
from server.archive.storage import open_storage
from server.configuration.backups import Location
from tests.bench.servers import Place
from tests.support import http2_client as h2
from tests.support.members import CHECKOUT

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not shutil.which("valgrind"), reason="valgrind")]

BATCH, BATCHES, VALUE_BYTES, KEYS = 48, 250, 512, 640
HEADERS, END_STREAM = 1, 1


def wait(holds):
    ends = time.monotonic() + 240
    while not holds():
        assert time.monotonic() < ends
        time.sleep(0.2)


def put_batches(port):
    """Put a batch, in one send, for each `next`."""
    chance, streams = Random(1), iter(range(1, 1 << 30, 2))
    with socket.create_connection(("127.0.0.1", port), 200) as sock, sock.makefile("rb") as file:
        window = h2.frame(8, 0, 0, (1 << 30).to_bytes(4))
        sock.sendall(h2.PREFACE + h2.settings() + h2.frame(4, 1, 0, b"") + window)
        while True:
            out = b""
            for _, stream in zip(range(BATCH), streams, strict=False):
                key = b"/registry/pods/default/%08d" % chance.randrange(KEYS)
                put = pb.PutRequest(key=key, value=chance.randbytes(VALUE_BYTES))
                out += h2.headers(stream, h2.block(b"/etcdserverpb.KV/Put"))
                out += h2.frame(0, END_STREAM, stream, h2.prefixed(put.SerializeToString()))
            sock.sendall(out)
            left = BATCH
            while left:
                head = file.read(9)
                file.read(int.from_bytes(head[:3]))
                left -= head[3] == HEADERS and head[4] & END_STREAM
            yield


def instructions_of_a_put(home, interval):
    home.mkdir()
    place, log = Place(home / "d", *free_ports(2)), home / "log"
    serve = [sys.executable, "-m", "server.main", "serve", *place.flags]
    serve += ["--backup-schedule=@yearly", f"--backup-dir={home}/b", f"--backup-changes={interval}"]
    counter = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no"]
    counter += [f"--callgrind-out-file={home}/counts"]
    storage = open_storage(Location(f"{home}/b"))
    with (
        log.open("w") as out,
        subprocess.Popen([*counter, *serve], cwd=CHECKOUT, stderr=out) as run,
    ):

        def control(*words):
            subprocess.run(
                ["callgrind_control", *words, str(run.pid)], check=True, capture_output=True
            )

        try:
            wait(lambda: "ready to serve" in log.read_text())
            batches = put_batches(place.client_port)
            for _ in range(20):
                next(batches)
            wait(lambda: any(each.revision > 1 for each in storage.listing().backups))
            control("-i", "on")
            control("-z")
            for _ in range(BATCHES):
                next(batches)
            last = 1 + (20 + BATCHES) * BATCH
            wait(lambda: interval == "0" or storage.listing().files[-1].end.revision == last)
            time.sleep(2 * (interval == "0"))  # For the store, which is written a second later.
            control("-d")
            batches.close()
        finally:
            run.kill()
    total = re.search(r"^(?:summary|totals): (\d+)", (home / "counts.1").read_text(), re.M)
    return int(total[1]) // (BATCH * BATCHES)


def test_the_archive_adds_less_than_5_percent_to_a_put(tmp_path):
    without, archiving = (instructions_of_a_put(tmp_path / each, each) for each in ("0", "10s"))
    print(f"instructions of a put: {without} without the archive, {archiving} with it")
    assert archiving < 1.05 * without
