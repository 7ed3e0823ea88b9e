"""Administrative requests to members of any etcd-API cluster, through gRPC.

Each request has its own connection and a deadline, and is sent once. If it fails, it raises
`ClusterError` with the server's message. These requests are not part of the history.
"""

import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Protocol, TypeVar, cast

import grpc
from google.protobuf.message import Message

from jepsen.clients.channels import open_channel
from jepsen.clients.endpoint import OPTIONS
from jepsen.environment.cluster import Cluster, ClusterError
from net.pb import rpc_pb2 as pb

ANSWER_S = 5.0
SNAPSHOT_S = 60.0
STATUS_S = 0.7
LOOK_S = 0.1
MAINTENANCE, MEMBERS = "/etcdserverpb.Maintenance/", "/etcdserverpb.Cluster/"
T = TypeVar("T")
Answer = TypeVar("Answer", bound=Message)


class Connection(Protocol):
    """The part of grpc's channel that is used here, with types."""

    def unary_unary(self, path: str) -> "Calling": ...

    def unary_stream(self, path: str) -> "Streaming": ...


class Calling(Protocol):
    """A unary method."""

    def __call__(
        self, asked: bytes, /, *, timeout: float, metadata: tuple[tuple[str, str], ...]
    ) -> bytes: ...


class Streaming(Protocol):
    """A server-streaming method."""

    def __call__(self, asked: bytes, /, *, timeout: float) -> Iterable[bytes]: ...


def ask(
    endpoint: str,
    path: str,
    request: Message,
    kind: type[Answer],
    patience_s: float = ANSWER_S,
    token: str = "",
) -> Answer:
    """Send one request, with a user's token if given; return the answer. Raises ClusterError."""
    metadata = (("token", token),) if token else ()
    with open_channel(endpoint, OPTIONS) as channel:
        call = cast(Connection, channel).unary_unary(path)
        try:
            answer = call(request.SerializeToString(), timeout=patience_s, metadata=metadata)
        except grpc.RpcError as error:
            raise ClusterError(f"{path} on {endpoint}: {_words(error)}") from error
    return kind.FromString(answer)


def status(endpoint: str, patience_s: float = STATUS_S) -> pb.StatusResponse | None:
    """Return a member's Status; None if it does not answer."""
    try:
        return ask(
            endpoint, f"{MAINTENANCE}Status", pb.StatusRequest(), pb.StatusResponse, patience_s
        )
    except ClusterError:
        return None


def revision_of(endpoint: str) -> int:
    """Return a member's revision. Raises ClusterError."""
    answer = status(endpoint, ANSWER_S)
    if answer is None:
        raise ClusterError(f"{endpoint} does not report its revision")
    return answer.header.revision


def statuses(cluster: Cluster) -> dict[int, pb.StatusResponse]:
    """Return the Status of each member that answers."""
    reported = {
        number: status(cluster.client_endpoint(number))
        for number in range(cluster.slots)
        if cluster.is_up(number)
    }
    return {number: each for number, each in reported.items() if each is not None}


def leader(cluster: Cluster) -> int | None:
    """Return the leader of the newest term that any member reports; None if there is none."""
    reported = statuses(cluster)
    newest = max((each.raftTerm for each in reported.values()), default=0)
    leaders = {each.leader for each in reported.values() if each.raftTerm == newest and each.leader}
    found = [number for number, each in reported.items() if each.header.member_id in leaders]
    return found[0] if len(found) == 1 else None


def retry(action: Callable[[], T], patience_s: float) -> T:
    """Repeat `action` until it succeeds. Raises the last ClusterError after `patience_s`."""
    until = time.monotonic() + patience_s
    while True:
        try:
            return action()
        except ClusterError:
            if time.monotonic() > until:
                raise
        time.sleep(LOOK_S)


def wait_until(holds: Callable[[], bool], patience_s: float) -> bool:
    """Wait until a condition holds; return false if it did not within `patience_s`."""
    until = time.monotonic() + patience_s
    while not holds():
        if time.monotonic() > until:
            return False
        time.sleep(LOOK_S)
    return True


def is_settled(cluster: Cluster) -> bool:
    """Whether all founding members vote, follow one leader and have caught up with each other."""
    # The machine after the spare one joins and leaves at its own times.
    reported = {n: each for n, each in statuses(cluster).items() if n <= cluster.size}
    if (
        not reported.keys() >= set(range(cluster.size))
        or len({e.leader for e in reported.values()}) != 1
    ):
        return False
    wanted = max(each.raftAppliedIndex for each in reported.values())
    reported = statuses(cluster)
    return all(
        number in reported
        and reported[number].leader
        and not reported[number].isLearner
        and reported[number].raftAppliedIndex >= wanted
        and cluster.votes(number)
        for number in range(cluster.size)
    )


# ---- membership


def members(endpoint: str) -> list[tuple[int, str, str]]:
    """Return the id, name ("" before its first start) and peer URL of each member."""
    answer = ask(endpoint, f"{MEMBERS}MemberList", pb.MemberListRequest(), pb.MemberListResponse)
    return [(each.ID, each.name, each.peerURLs[0]) for each in answer.members]


def member_id(endpoint: str, peer_url: str) -> int | None:
    """Return the id of the member with this peer URL; None if there is none."""
    found = [number for number, _, url in members(endpoint) if url == peer_url]
    return found[0] if found else None


def member_add(endpoint: str, peer_url: str, *, learner: bool = False) -> int:
    """Add a voter or a learner; return its id."""
    request = pb.MemberAddRequest(peerURLs=[peer_url], isLearner=learner)
    return ask(endpoint, f"{MEMBERS}MemberAdd", request, pb.MemberAddResponse).member.ID


def member_promote(endpoint: str, number: int) -> None:
    """Promote a learner, given by its id."""
    request = pb.MemberPromoteRequest(ID=number)
    ask(endpoint, f"{MEMBERS}MemberPromote", request, pb.MemberPromoteResponse)


def member_remove(endpoint: str, number: int) -> None:
    """Remove a member, given by its id."""
    request = pb.MemberRemoveRequest(ID=number)
    ask(endpoint, f"{MEMBERS}MemberRemove", request, pb.MemberRemoveResponse)


# ---- maintenance


def move_leader(endpoint: str, target: int) -> None:
    """Transfer leadership to the member with this id. Only the leader accepts this request."""
    request = pb.MoveLeaderRequest(targetID=target)
    ask(endpoint, f"{MAINTENANCE}MoveLeader", request, pb.MoveLeaderResponse)


def defragment(endpoint: str) -> None:
    """Defragment a member's store."""
    path, patience_s = f"{MAINTENANCE}Defragment", SNAPSHOT_S
    ask(endpoint, path, pb.DefragmentRequest(), pb.DefragmentResponse, patience_s)


def compact(endpoint: str, revision: int) -> None:
    """Compact the history up to a revision."""
    request = pb.CompactionRequest(revision=revision)
    ask(endpoint, "/etcdserverpb.KV/Compact", request, pb.CompactionResponse)


def disarm(endpoint: str) -> int:
    """Disarm all alarms of all members; return how many there were."""
    path, none = f"{MAINTENANCE}Alarm", pb.AlarmRequest.GET
    answer = ask(endpoint, path, pb.AlarmRequest(action=none), pb.AlarmResponse)
    for each in answer.alarms:
        action = pb.AlarmRequest.DEACTIVATE
        request = pb.AlarmRequest(action=action, memberID=each.memberID, alarm=each.alarm)
        ask(endpoint, path, request, pb.AlarmResponse)
    return len(answer.alarms)


def contents(endpoint: str, revision: int = 0) -> dict[bytes, tuple[bytes, int]]:
    """Return value and version of every key without a lease, at a revision or now.

    Raises ClusterError.
    """
    request = pb.RangeRequest(key=b"\0", range_end=b"\0", revision=revision)
    answer = ask(endpoint, "/etcdserverpb.KV/Range", request, pb.RangeResponse, SNAPSHOT_S)
    return {each.key: (each.value, each.version) for each in answer.kvs if not each.lease}


def save_snapshot(endpoint: str, path: Path) -> None:
    """Write a member's snapshot to a file."""
    with open_channel(endpoint, OPTIONS) as channel, path.open("wb") as file:
        call = cast(Connection, channel).unary_stream(f"{MAINTENANCE}Snapshot")
        try:
            for piece in call(pb.SnapshotRequest().SerializeToString(), timeout=SNAPSHOT_S):
                file.write(pb.SnapshotResponse.FromString(piece).blob)
        except grpc.RpcError as error:
            raise ClusterError(f"snapshot of {endpoint}: {_words(error)}") from error


def _words(error: grpc.RpcError) -> str:
    return f"{error.code().name}: {error.details()}"
