"""Makes each allocation of each native function fail in turn, with CPython's `_testcapi`."""

import _testcapi
import gc
from array import array
from collections.abc import Callable
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

from core.apply.machine import Applied
from core.events.effects import Notify, Propose, Reply
from core.events.watch_types import Events
from core.model.answers import Done, PutAnswer
from core.model.codec import ProposalId, Proposed, encode, encode_pack
from core.model.operations import AuthenticatedCommand, Compare, Put, Range, Txn
from core.mvcc.row_versions import smallest_of, versions_of
from core.mvcc.superseded import Rule
from core.quotas.accounts import Accounts, Cell
from core.quotas.limits import Limits
from net.native import twins
from net.pb import rpc_pb2 as pb
from tests.support import http2_client as h2
from tests.support.grpc_world import KV, GrpcWorld

LARGE = 1 << 40
"""Python allocates nothing for small numbers."""
UPDATE = Txn(
    (Compare(0, 2, b"key", b"", LARGE),), (Put(b"key", b"value", LARGE),), (Range(b"key"),)
)
ROWS = [
    (LARGE, LARGE, 0, b"key", LARGE, 1, 0, 0, 0, b"v" * 300),
    (LARGE, LARGE, 0, b"key", 0, 0, 0, 0, 1, None),
]
REQUESTS = {
    "Put": pb.PutRequest(key=b"key", value=b"v" * 300),
    "Range": pb.RangeRequest(key=b"key", range_end=b"kez", limit=LARGE),
    "Txn": pb.TxnRequest(
        compare=[pb.Compare(target=pb.Compare.MOD, key=b"key", mod_revision=LARGE)],
        success=[pb.RequestOp(request_put=pb.PutRequest(key=b"key", value=b"value"))],
        failure=[pb.RequestOp(request_range=pb.RangeRequest(key=b"key"))],
    ),
}
_USUAL = [
    (request.SerializeToString(), h2.block((KV + name).encode(), timeout=b"4999871u"))
    for name, request in REQUESTS.items()
]


def usual_frames(first_id: int, rounds: int = 1) -> bytes:
    """Return a put, a range and an update as kube-apiserver sends them, `rounds` times."""
    return b"".join(h2.unary(first_id + 2 * at, *each) for at, each in enumerate(_USUAL * rounds))


def usual_arguments(world: GrpcWorld) -> dict[str, Callable[[], tuple]]:
    """Return, for each native function, what makes fresh arguments of the usual form."""
    client, ids, encoder = world.connect(), count(1001, 6), world.port._encoder
    client.watch(pb.WatchCreateRequest(key=b"other"))
    (watch,) = world.services.calls.watches
    client.say(usual_frames(next(ids)))
    payload = encode((LARGE, LARGE), UPDATE)
    batch = [Propose(LARGE, each, UPDATE) for each in (payload, b"")]
    signed = AuthenticatedCommand("zo\xeb", LARGE, UPDATE)
    batch.append(Propose(LARGE, b"", signed))
    batch.append(Propose(LARGE, b"", Put(b"key", b"value", prev_kv=True)))
    versions, proposed = versions_of(ROWS), [Proposed(ProposalId(1, 1), UPDATE)] * 2
    similar = [(n, n, 0, b"key", 1, n, 0, 0, 0, b"v" * 900) for n in range(1, 5)]
    alike = versions_of(similar)
    notice = Notify(watch.watch_stream, Events(LARGE, 1, b"events", 1, False))

    def answers() -> tuple:
        client.say(usual_frames(next(ids)))
        return iter([Reply(world.services.inputs[-3].token, PutAnswer(LARGE, None))]), encoder, 0

    return {
        "take_requests": lambda: (client.connection, usual_frames(next(ids)), 0, 0, 100),
        "send_answers": answers,
        "send_events": lambda: (iter([notice]), encoder, LARGE),
        "encode": lambda: ((LARGE, LARGE), UPDATE),
        "make_pack": lambda: (batch, LARGE),
        "decode_pack": lambda: (encode_pack([payload, encode((LARGE, LARGE), signed)]),),
        "put_version": lambda: (b"key", b"v" * 300, LARGE, LARGE, 1, LARGE, LARGE),
        "next_version": lambda: (versions[0], b"v" * 300, LARGE, LARGE, LARGE),
        "totals_of": lambda: ([*versions, None], LARGE),
        "sizes_of": lambda: ([None, *smallest_of(similar, alike, Rule())],),
        "crc32_of": lambda: (b"v" * 300, 1 << 20),
        "sealed": lambda: (b"page" * 4096,),
        "versions_of": lambda: (ROWS,),
        "smallest_of": lambda: ([*similar, *ROWS], alike + [None] * len(ROWS), Rule()),
        "tombstones": lambda: ([b"key", b"other"], LARGE, LARGE),
        "delta_of": lambda: (b"a value", b"the value", LARGE, 2),
        "restored": lambda: (b"\0a value", b"the value"),
        "shrink_each": lambda: (alike[1:], [alike[:3]] * 3, LARGE, Rule()),
        "usual_puts": lambda: (proposed,),
        "usual_puts_of": lambda: ([signed, UPDATE],),
        "applied_puts": lambda: ([(b"key", b"value", 0, LARGE)], versions[:1]),
        "rows_of": lambda: ([Applied(Done(1), tuple(versions))], {b"key": versions}, proposed),
        "count_puts": lambda: (versions * 2, array("q", (0, 7) * 99), 0, _cells(versions)),
        "prefetch": lambda: ([versions, None, (versions,), []], 3),
        "new": lambda: (PutAnswer, (LARGE, None)),
    }


def _cells(versions) -> dict[bytes | None, Cell]:
    accounts = Accounts(Limits({}, None))
    for version in versions:
        accounts.cell_of(version.key)
    return accounts.by_directory


def fail_each_allocation() -> dict[str, int]:
    """Return how often each function raised MemoryError. Any other error is passed on."""
    with TemporaryDirectory() as directory:
        world = GrpcWorld(Path(directory))
        arguments = usual_arguments(world)
        failures = {
            name: sum(_fails(pair.native, arguments[name](), nth) for nth in range(120))
            for name, pair in twins.functions().items()
        }
        world.inner.close()
    return failures


def _fails(function: Callable, arguments: tuple, nth: int) -> bool:
    gc.disable()  # The allocation must not fail in a callback of the collector.
    _testcapi.set_nomemory(nth, nth + 1)
    try:
        function(*arguments)
    except MemoryError:
        return True
    finally:
        _testcapi.remove_mem_hooks()
        gc.enable()
    return False
