"""Fuzz the native module against its Python twins, under address and undefined-behaviour checks.

    python -m tests.native.fuzz --seeds 2000

A seed gives connections to a whole client port, damaged packs, and similar values. Every third has
users. Both forms must send the same bytes, write the same log, and count the same. At the end each
allocation of each native function fails once. It needs gcc with its sanitizers.
"""

import os
import subprocess
import sys
import sysconfig
from argparse import SUPPRESS, ArgumentParser, RawDescriptionHelpFormatter
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import net.native
from core.events.inputs import CommandReceived
from core.model import codec
from net.etcd.calls import Call
from net.http2.limits import Http2Settings
from net.native import twins
from net.native.sources import FOLDER, source_hash
from net.pb import rpc_pb2 as pb
from net.transport.listen import PeerInfo
from tests.native.allocations import fail_each_allocation
from tests.native.checksums import compare_checksums, compare_seals
from tests.native.deltas import compare_deltas, compare_shrinking
from tests.native.lanes import compare_chunks
from tests.native.rows import compare_rows
from tests.native.traffic import LEASE_ID, Traffic, damaged
from tests.native.users import enable_users
from tests.support import http2_client as h2
from tests.support.grpc_world import LEASE, GrpcWorld

FLAGS = (
    "-O1", "-g1", "-fPIC", "-shared", "-Wall", "-Wextra", "-Wconversion", "-Werror",
    "-fsanitize=address,undefined", "-fno-sanitize-recover=all",
)  # fmt: skip


def difference(seed: int) -> str:
    """Return the first thing that the two forms do differently for a seed; "" if there is none."""
    for step, pair in enumerate(zip_longest(played(seed, False), played(seed, True))):
        if pair[0] != pair[1]:
            return f"seed {seed}, step {step}:\n python {pair[0]!r:.900}\n native {pair[1]!r:.900}"
    return ""


def played(seed: int, native: bool) -> list[object]:
    """Return all that can be seen of a member that is sent the traffic of a seed."""
    chance = Random(seed)
    with twins.chosen(native=native), TemporaryDirectory() as directory:
        world = GrpcWorld(Path(directory))
        world.connect().call(LEASE + "LeaseGrant", pb.LeaseGrantRequest(ID=LEASE_ID, TTL=9999))
        tokens = enable_users(world) if seed % 3 == 2 else ()
        seen = [step for _ in range(4) for step in _connection(world, chance, tokens)]
        metrics, driver = world.metrics, world.inner.driver
        packs = driver.journal.packs()
        seen += [*packs, driver.node.state.state_hash(), *map(repr, metrics.rpc.values())]
        seen += [metrics.client_requests, metrics.range_total, metrics.txn_total]
        seen += _decoded(chance, packs)
        world.close()
    return seen


def _connection(world: GrpcWorld, chance: Random, tokens: Sequence[bytes]) -> Iterator[object]:
    world.port._settings = Http2Settings(
        streams_max=chance.choice((7, 1000, 1000)),
        message_bytes_max=chance.choice((608, 1 << 20, 1 << 20)),
    )
    connection = world.port.accepted(PeerInfo("192.0.2.1:4000"), world.now_ms)
    window = h2.frame(h2.WINDOW_UPDATE, 0, 0, chance.choice((1, 1 << 30)).to_bytes(4, "big"))
    connection.feed(h2.HANDSHAKE + h2.SETTINGS_ACK + window, world.now_ms)
    traffic = Traffic(chance, tokens)
    for _ in range(15):
        data = traffic.burst(world.inner.driver.node.state.revision)
        while (data or connection.has_more) and not connection.closing:
            size = 0 if connection.has_more else chance.choice((chance.randrange(400), 65_536))
            world.services.gate.is_learner = chance.random() < 0.02
            world.services.gate.misses_leader = chance.random() < 0.02
            connection.feed(data[:size], world.now_ms)
            data = data[size:]
            yield connection.has_more, connection.next_deadline_ms, list(connection.streams)
            yield [each.token.request for each in world.services.inputs if _is_write(each)]
            yield [each[1:] for each in world.services.inputs if _is_write(each)]
        if chance.random() < 0.02:
            connection.drain(world.now_ms)
        for _ in range(chance.randrange(4)):
            world.now_ms += chance.choice((1, 1, 1, 40, 3_000))
            connection.tick(world.now_ms)
            world.take_turn()
            yield connection in world.port.dirty, connection.pending_bytes, connection.take(1 << 18)
            world.port.dirty.clear()
    yield connection.messages_in, connection.messages_out, connection.streams_opened
    connection.eof()


def _is_write(given: object) -> bool:
    return isinstance(given, CommandReceived) and type(given.token) is Call


def _decoded(chance: Random, packs: list[bytes]) -> Iterator[object]:
    """Damage each short command of the log, and the pack around it; decode them."""
    commands = [codec.encode(*each) for pack in packs for each in codec.decode_pack(pack)]
    for command in [each for each in commands if len(each) < 1_000] * 5:
        pack = damaged(chance, codec.encode_pack([damaged(chance, command, 0.9)]), 0.1)
        try:
            yield [(repr(each), codec.encode(*each)) for each in codec.decode_pack(pack)]
        except codec.CodecError as error:
            yield str(error)


def sanitized(words: list[str], sources: Path = FOLDER, **how) -> subprocess.CompletedProcess:
    """Build the module with sanitizers, and run this program with that build."""
    with TemporaryDirectory() as folder:
        build = ["gcc", *FLAGS, f'-DSOURCE_HASH="{source_hash()}"', *sorted(sources.glob("*.c"))]
        build += ["-isystem", sysconfig.get_path("include"), "-o", f"{folder}/_native.so"]
        subprocess.run(build, check=True)
        runtime = subprocess.check_output(["gcc", "-print-file-name=libasan.so"], text=True)
        # Python's own allocator would hide the bounds of objects. It frees little at its exit, so
        # tests/native/test_leaks.py looks for leaks.
        environment = os.environ | {
            "LD_PRELOAD": runtime.strip(),
            "PYTHONMALLOC": "malloc",
            "ASAN_OPTIONS": "detect_leaks=0:malloc_context_size=2",
        }
        command = [sys.executable, "-m", "tests.native.fuzz", "--built", folder, *words]
        return subprocess.run(command, env=environment, cwd=FOLDER.parents[1], **how)


def main() -> int:
    """Return 1 at the first difference."""
    parser = ArgumentParser(description=__doc__, formatter_class=RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", type=int, default=200)
    parser.add_argument("--start", type=int, default=0, help="the first seed")
    parser.add_argument("--built", help=SUPPRESS)
    asked = parser.parse_args()
    if not asked.built:
        return sanitized(sys.argv[1:]).returncode
    net.native.__path__.insert(0, asked.built)
    assert not twins.obstacle(), twins.obstacle()
    assert sys.modules[twins.MODULE].__file__.startswith(asked.built)
    for count, seed in enumerate(range(asked.start, asked.start + asked.seeds), start=1):
        compare_deltas(Random(seed), 100)
        compare_shrinking(Random(seed), 5)
        compare_rows(Random(seed), 10)
        compare_checksums(Random(seed), 100)
        compare_seals(Random(seed), 5)
        compare_chunks(Random(seed), 2)
        if found := difference(seed):
            print(found)
            return 1
        print(f"{count} of {asked.seeds} seeds", file=sys.stderr, end="\r")
    failed = sum(fail_each_allocation().values())
    print(f"{asked.seeds} seeds without a difference; {failed} failed allocations were handled")
    return 0


if __name__ == "__main__":
    sys.exit(main())
