"""Packs of mostly usual puts on few keys, with everything between them that interrupts a series."""

from collections.abc import Sequence
from random import Random

from core.events.effects import Effect
from core.events.inputs import Committed
from core.model import operations as ops
from core.model.codec import ProposalId, Proposed
from core.mvcc.state import State
from core.node import Node, NodeConfig

ORIGIN = 7
REQUEST_BYTES_MAX = 1000


def new_node(quota_bytes: int = 1 << 30) -> Node:
    sizes = {"request_bytes_max": REQUEST_BYTES_MAX, "fragment_bytes": 1 << 20}
    config = NodeConfig(
        member_id=1, origin=ORIGIN, quota_bytes=quota_bytes, progress_interval_ms=1000, **sizes
    )
    return Node(State(), config)


def commit(
    node: Node, commands: Sequence[ops.Command], first: int = 1, origin: int = ORIGIN
) -> Sequence[Effect]:
    """Apply a pack whose sequence numbers begin with `first`."""
    pack = [Proposed(ProposalId(origin, at), each) for at, each in enumerate(commands, first)]
    return node.step(Committed(node.state.applied_index + 1, 1, pack))


def random_pack(chance: Random, state: State) -> list[ops.Command]:
    return [_command(chance, state) for _ in range(chance.choice((1, 3, 8, 40)))]


def _command(chance: Random, state: State) -> ops.Command:
    key, lease = b"key%d" % chance.randrange(8), chance.choice((1, 2))
    put = ops.Put(key, chance.randbytes(chance.choice((0, 3, 300))), chance.choice((0, 0, lease)))
    now = state.index.live[key].mod if key in state.index.live else 0
    revision = chance.choice((0, now, now, state.revision + 1))
    compares = (ops.Compare(0, 2, key, b"", revision),)
    if chance.random() < 0.8:
        reads = chance.choice(((), (ops.Range(key),)))
        return chance.choice((put, ops.Txn(compares, (put,), reads)))
    return chance.choice((
        put._replace(prev_kv=True),
        ops.Put(key, ignore_value=True),
        ops.Txn((ops.Compare(3, 2, key, b"", revision),), (put,), ()),
        ops.Txn(compares, (ops.DeleteRange(b"k", b"\0"), put), ()),
        ops.DeleteRange(key),
        ops.LeaseGrant(lease, 60),
        ops.LeaseGrant(lease, 60),
        ops.LeaseRevoke(lease),
        ops.Compact(chance.randint(max(1, state.compact_revision), state.revision)),
        ops.AlarmSet(1, ops.AlarmKind.NOSPACE, raised=chance.random() < 0.2),
    ))  # fmt: skip
