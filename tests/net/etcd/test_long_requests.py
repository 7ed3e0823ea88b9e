"""Long requests over the wire: which are refused, with which error, and before how much work."""

import attrs
import pytest

from core.apply.machine import apply
from core.auth.commands import AuthDisable
from core.model import limits
from core.model.codec import encode
from core.model.operations import AuthenticatedCommand
from net.pb import auth_pb2, decode, rpc_pb2 as pb
from tests.net.etcd.test_auth import BAD_TOKEN, DENIED, NO_USER, log_in, root, world
from tests.support.grpc_world import AUTH, CLUSTER, KV, Client, GrpcWorld

__all__ = ["root", "world"]

TOO_LARGE = (3, "etcdserver: request is too large")
TOO_MANY = (3, "etcdserver: too many operations in txn request")
READ = pb.RequestOp(request_range=pb.RangeRequest(key=b"k"))
PUT = pb.RequestOp(request_put=pb.PutRequest(key=b"k"))
COMPARE = pb.Compare(key=b"k")


def nested(*counts: int) -> pb.TxnRequest:
    """Return a transaction with so many operations at each depth; the deepest ones read."""
    op = pb.RequestOp(request_txn=nested(*counts[1:])) if counts[1:] else READ
    return pb.TxnRequest(success=[op] * counts[0])


def test_parts_are_counted_at_all_depths_and_in_both_branches() -> None:
    inner = pb.RequestOp(request_txn=pb.TxnRequest(compare=[COMPARE], failure=[READ, PUT]))
    request = pb.TxnRequest(compare=[COMPARE], success=[inner], failure=[inner, READ])
    assert [decode.has_more_parts(request, count) for count in (9, 10)] == [True, False]


def test_any_two_levels_that_etcd_takes_are_within_the_limit() -> None:
    ops_max = limits.TXN_OPS_MAX
    most = max(outer + 2 * outer * (1 + 3 * (ops_max - outer)) for outer in range(ops_max))
    assert most <= limits.txn_parts_max(ops_max)
    assert limits.txn_parts_max(100_000) == 300_000


@pytest.mark.parametrize(
    "part",
    [
        pb.TxnRequest(compare=[COMPARE]),
        pb.TxnRequest(success=[READ]),
        pb.TxnRequest(success=[PUT]),
        pb.TxnRequest(success=[pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"k"))]),
        pb.TxnRequest(success=[pb.RequestOp(request_txn=pb.TxnRequest())]),
    ],
    ids=["compare", "range", "put", "delete", "txn"],
)
def test_the_codec_adds_no_more_to_a_part_than_admission_expects(part: pb.TxnRequest) -> None:
    with_it, without = (
        len(encode((0, 0), decode.txn_command(each))) for each in (part, pb.TxnRequest())
    )
    assert with_it - without <= part.ByteSize() + limits.PART_BYTES_MAX
    assert with_it - without <= part.ByteSize() * limits.ENCODED_PER_BYTE_MAX


def test_too_many_parts_are_refused_before_they_are_converted(
    world: GrpcWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(decode, "txn_command")
    assert world.connect().refused(KV + "Txn", nested(42, 42, 42)) == TOO_MANY


def test_a_long_transaction_of_a_client_without_rights_is_not_parsed(
    world: GrpcWorld, root: Client
) -> None:
    client, garbage = world.connect(), b"\xff" * 20_000
    found = [client.refused(KV + "Txn", garbage)]
    client.token = "wrong.1"
    found.append(client.refused(KV + "Txn", garbage))
    log_in(client, "ann", "pass")
    written = len(world.inner.noted.written)
    found.append(client.refused(KV + "Txn", garbage))
    found.append(client.refused(KV + "Txn", nested(2, 2)))
    assert found == [NO_USER, BAD_TOKEN, DENIED, DENIED]
    assert len(world.inner.noted.written) == written
    assert len(root.call(KV + "Txn", nested(60, 60)).responses) == 60


def test_a_short_transaction_is_checked_before_its_user_as_on_etcd(
    world: GrpcWorld, root: Client
) -> None:
    assert world.connect().refused(KV + "Txn", nested(129)) == TOO_MANY


@pytest.mark.parametrize("method", ["MemberAdd", "MemberUpdate"])
def test_more_urls_than_a_command_can_count_are_refused(world: GrpcWorld, method: str) -> None:
    request = getattr(pb, f"{method}Request")(peerURLs=["http://a:1"] * 66_000)
    assert world.connect().refused(CLUSTER + method, request) == TOO_LARGE


def test_a_change_of_users_has_the_limit_of_a_write(world: GrpcWorld, root: Client) -> None:
    node = world.inner.node
    node.config = attrs.evolve(node.config, request_bytes_max=99)
    assert root.refused(AUTH + "RoleAdd", auth_pb2.AuthRoleAddRequest(name="r" * 99)) == TOO_LARGE


def test_a_long_transaction_that_waits_for_the_member_passes_once_auth_is_disabled(
    world: GrpcWorld, root: Client
) -> None:
    client = world.connect()
    log_in(client, "ann", "pass")
    stream = client.begin(KV + "Txn")
    client.send(stream, nested(60, 60), ended=True)
    node = world.inner.node
    disable = AuthenticatedCommand("root", node.state.auth.revision, AuthDisable())
    node.note_facts(apply(node.state, disable, 0, 0, node.counts))
    world.settle()
    assert client.streams[stream].status == (0, "")


def test_a_turn_reads_no_further_connection_after_a_long_transaction(world: GrpcWorld) -> None:
    client, found = world.connect(), []
    for request in (nested(40, 40), nested(100, 28), nested(100, 28), nested(100, 28)):
        client.send(client.begin(KV + "Txn"), request, ended=True)
        found.append(world.port.is_full)
    world.turn()
    assert [*found, world.port.is_full] == [False, False, False, True, False]


def test_writes_that_had_to_wait_are_proposed_without_further_input(world: GrpcWorld) -> None:
    client = world.connect()
    streams = [client.begin(KV + "Txn") for _ in range(3)]
    for stream in streams:
        client.send(stream, nested(65, 63), ended=True)
    # As the reactor: it runs a turn when that is due, or when a sync has ended.
    while world.take_turn() <= world.now_ms or world.host.sync:
        pass
    client.hear()
    assert [client.streams[each].status for each in streams] == [(0, "")] * 3
