"""The core answers every decodable request as the oracle does, and never raises.

Requests are drawn from the descriptors, so most are nonsense: unknown enums, numbers at the limits
of their types, operands of the wrong kind, transactions in transactions.
"""

import random

import pytest
from google.protobuf.message import Message

from net.pb import rpc_pb2
from sim.etcd_oracle.errors import Code
from tests.differential.normal import normal
from tests.differential.operations import Call, Send
from tests.differential.players import OraclePlayer
from tests.differential.trace import Refused, Seen, Trace, first_difference
from tests.differential.trine import TrineOracle
from tests.support.arbitrary_messages import arbitrary
from tests.support.wire_world import WireWorld

KINDS: dict[str, tuple[type[Message], float]] = {
    "Txn": (rpc_pb2.TxnRequest, 10),
    "Put": (rpc_pb2.PutRequest, 6),
    "Range": (rpc_pb2.RangeRequest, 6),
    "RangeStream": (rpc_pb2.RangeRequest, 2),
    "DeleteRange": (rpc_pb2.DeleteRangeRequest, 1),
    "LeaseGrant": (rpc_pb2.LeaseGrantRequest, 2),
    "LeaseRevoke": (rpc_pb2.LeaseRevokeRequest, 0.3),
    "LeaseTimeToLive": (rpc_pb2.LeaseTimeToLiveRequest, 1),
    "LeaseKeepAlive": (rpc_pb2.LeaseKeepAliveRequest, 1),
    "LeaseLeases": (rpc_pb2.LeaseLeasesRequest, 1),
    "HashKV": (rpc_pb2.HashKVRequest, 1),
    "Alarm": (rpc_pb2.AlarmRequest, 0.4),
    "Compact": (rpc_pb2.CompactionRequest, 0.3),
}
WEIGHTS = [weight for _, weight in KINDS.values()]


def is_of_unknown_type(request: rpc_pb2.AlarmRequest) -> bool:
    """Unlike etcd, Trine raises only alarms that it knows, and disarms only what fits a byte."""
    if request.action == request.ACTIVATE:
        return request.alarm not in rpc_pb2.AlarmType.values()
    return request.action == request.DEACTIVATE and not 0 <= request.alarm <= 255


class Both:
    """A core and an oracle that get the same requests."""

    def __init__(self) -> None:
        self.world = WireWorld()
        self.player = OraclePlayer(TrineOracle())
        self.streams = {0: Seen()}

    def ask(self, method: str, request: Message) -> None:
        if method == "Alarm" and is_of_unknown_type(request):
            assert self.world.call(method, request) == Refused(3, "etcdserver: unknown alarm type")
            return
        expected = self.player.step(Call(method, request))
        answered = self.world.call(method, request)
        if isinstance(expected, Refused) and expected.code == Code.UNIMPLEMENTED:
            # Left out are unknown alarm actions, at which etcd panics, and limits of RangeStream.
            assert isinstance(answered, Refused) or method == "Alarm"
            return
        assert (answered if isinstance(answered, Refused) else normal(answered)) == expected

    def quiet(self) -> None:
        """Disarm all alarms; otherwise most requests would be refused."""
        for member_id, kind in sorted(self.player.oracle.alarms.raised):
            drop = rpc_pb2.AlarmRequest.DEACTIVATE
            self.ask("Alarm", rpc_pb2.AlarmRequest(action=drop, memberID=member_id, alarm=kind))


@pytest.mark.parametrize("seed", range(12))
def test_any_request_is_answered_as_the_oracle_answers(seed: int) -> None:
    chance, both = random.Random(seed), Both()
    for step in range(250):
        method = chance.choices(list(KINDS), WEIGHTS)[0]
        request = arbitrary(chance, KINDS[method][0])
        if isinstance(request, rpc_pb2.LeaseGrantRequest) and request.ID == 0:
            continue
        both.ask(method, request)
        if step % 9 == 0:
            both.quiet()


@pytest.mark.parametrize("seed", range(12))
def test_any_watch_request_is_taken_as_the_oracle_takes_it(seed: int) -> None:
    chance, both = random.Random(seed), Both()
    for _ in range(150):
        both.ask("Txn", arbitrary(chance, rpc_pb2.TxnRequest))
        request = arbitrary(chance, rpc_pb2.WatchRequest)
        assert isinstance(request, rpc_pb2.WatchRequest)
        both.world.send(0, request, both.streams[0].add)
        both.player.step(Send(0, request))
    told = first_difference(
        [], Trace(streams=both.player.trace.streams), Trace(streams=both.streams)
    )
    assert told is None, told
