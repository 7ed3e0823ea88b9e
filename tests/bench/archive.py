"""What the archive adds to a put, in instructions of all threads, by callgrind.

    python -m tests.bench.archive

A process applies the puts of ten seconds uncounted. Then the shipped writer gathers, encodes,
stores and reads them back: random values of 512 bytes, the same with keys, and objects of
Kubernetes, with new bytes in each 300.
"""

import os
import re
import subprocess
import sys
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import trio

from core.apply.machine import apply
from core.model.operations import Put
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from net.encryption.keys import Key, Keyring
from net.native.twins import choose, is_native
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from server.archive.recording import Recorder
from server.archive.worker import Threads
from server.archive.writer import Writer
from server.configuration.backups import Location
from tests.support.stored_objects import corpus

PUTS, VALUE_BYTES, KEYS = 5_000, 512, 640


def control(*words):
    subprocess.run(["callgrind_control", *words, str(os.getpid())], check=True, capture_output=True)


def an_object(chance):
    value = bytearray(chance.choice([*corpus().values()]).value)
    for at in range(chance.randrange(300), len(value) - 8, 300):
        value[at : at + 8] = chance.randbytes(4).hex().encode()
    return bytes(value)


async def archive(directory):
    """Dump the counts of three segments."""
    state, chance = State(applied_index=1), Random(1)
    recorder, rounds = Recorder(state), iter(range(6))
    keyring = Keyring(lambda: [Key(bytes(32))])

    async def publish(*_):
        number = next(rounds)
        if number >= 3:
            control("-d")
        if number == 5:
            os._exit(0)
        for _ in range(PUTS if number >= 2 else 50):  # Two small rounds import and warm up.
            key = b"/registry/pods/default/%08d" % chance.randrange(KEYS)
            state.applied_index += 1
            value = an_object(chance) if number == 4 else chance.randbytes(VALUE_BYTES)
            apply(state, Put(key, value), state.applied_index, 1, PageCounts())
        host.keyring = lambda: None if number % 2 == 0 else keyring
        if number == 2:
            control("-i", "on")
        if number >= 2:
            control("-z")

    host = SimpleNamespace(
        origin=lambda: (1, 0), recorder=lambda: recorder, status=lambda: None, now_ms=lambda: 1,
        keyring=lambda: None, catch_up=trio.lowlevel.checkpoint, publish=publish,
    )  # fmt: skip
    worker = Threads(Location(directory), lambda: f"{directory}/no-store")
    await Writer(1, host, worker, Metrics(), SILENT).run()


def count(directory):
    counter = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no"]
    counter += [f"--callgrind-out-file={directory}/counts"]
    subprocess.run([*counter, sys.executable, "-m", __spec__.name, directory], check=True)
    texts = (Path(directory, f"counts.{each}").read_text() for each in (1, 2, 3))
    counts = (int(re.search(r"^summary: (\d+)", each, re.M)[1]) // PUTS for each in texts)
    print("instructions for a put: {} random, {} with encryption, {} an object".format(*counts))


if __name__ == "__main__":
    choose(native=True)
    assert is_native(), "build the native module: .ci/setup dev"
    if sys.argv[1:]:
        trio.run(archive, f"{sys.argv[1]}/backups")
    else:
        with TemporaryDirectory() as scratch:
            count(scratch)
