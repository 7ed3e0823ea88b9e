"""The Cluster service: MemberList and membership changes, with etcd's answers.

It decodes requests and encodes answers. The core of this member or of the leader decides about
changes. Only `reply`, `fail`, `settle` and `over` of a call are used, so that other code than
clients' streams can send requests too.
"""

from collections.abc import Callable, Sequence
from urllib.parse import urlsplit

from core.events.inputs import ChangeReceived, QueryReceived
from core.model.answers import Answer, MembersAnswer
from core.model.checks import check_member
from core.model.errors import MEMBER_BAD_URLS, MEMBER_NOT_FOUND, Failure
from core.model.members import Member, MemberRole
from core.model.operations import (
    Barrier,
    MemberAdd,
    MemberPromote,
    MemberRemove,
    MembersChange,
    MemberUpdate,
    RoleAssign,
)
from core.node import Node
from net.etcd.calls import Call, Onward
from net.event_loop.inbox import Inbox
from net.observe.metrics import Metrics
from net.pb import rpc_pb2 as pb

PEER_URLS_MAX = 64
URL_CHARS_MAX = 1_024


class Cluster:
    """Answers from this member's view of the membership."""

    def __init__(
        self,
        node: Node,
        header: Callable[[], bytes],
        new_id: Callable[[Sequence[str]], int],
        metrics: Metrics | None = None,
        inbox: Inbox | None = None,
    ) -> None:
        self.inputs = (inbox or Inbox()).inputs
        self._node = node
        self._header = header
        self._new_id = new_id
        self._metrics = Metrics() if metrics is None else metrics

    def member_list(self, call: Call, message: bytes) -> None:
        """Cluster.MemberList."""
        if pb.MemberListRequest.FromString(message).linearizable:
            self.inputs.append(QueryReceived(Onward(call, self._list_after), Barrier()))
        else:
            self._list(call)

    def member_add(self, call: Call, message: bytes) -> None:
        """Cluster.MemberAdd."""
        add = pb.MemberAddRequest.FromString(message)
        self.add(call, add.peerURLs, MemberRole.STAND_BY if add.isLearner else MemberRole.JOINING)

    def member_remove(self, call: Call, message: bytes) -> None:
        """Cluster.MemberRemove."""
        remove = MemberRemove(pb.MemberRemoveRequest.FromString(message).ID)
        self._change(call, remove, pb.MemberRemoveResponse)

    def member_update(self, call: Call, message: bytes) -> None:
        """Cluster.MemberUpdate."""
        update = pb.MemberUpdateRequest.FromString(message)
        if failure := check_member(update.peerURLs):
            call.fail(failure)
        elif (urls := _peer_urls(update.peerURLs)) is None:
            is_known = update.ID in self._node.state.members
            call.fail(MEMBER_BAD_URLS if is_known else MEMBER_NOT_FOUND)
        else:
            self._change(call, MemberUpdate(update.ID, urls), pb.MemberUpdateResponse)

    def member_promote(self, call: Call, message: bytes) -> None:
        """Cluster.MemberPromote."""
        promote = MemberPromote(pb.MemberPromoteRequest.FromString(message).ID)
        self._change(call, promote, pb.MemberPromoteResponse)

    def add(self, call: Call, peer_urls: Sequence[str], role: MemberRole) -> None:
        """Add a member with this role; the answer is that of MemberAdd."""
        if failure := check_member(peer_urls):
            call.fail(failure)
            return
        urls = _peer_urls(peer_urls)
        if urls is None:
            call.fail(MEMBER_BAD_URLS)
            return
        command = MemberAdd(self._new_id(urls), urls, role, self._node.config.learners_max)
        self._change(call, command, pb.MemberAddResponse)

    def assign(self, call: Call, member_id: int, role: MemberRole) -> None:
        """Give a member another role; the answer is that of MemberPromote."""
        self._change(call, RoleAssign(member_id, role), pb.MemberPromoteResponse)

    def _list_after(self, call: Call, answer: Answer) -> None:
        self._list(call)

    def _list(self, call: Call) -> None:
        members = sorted(self._node.state.members.values())
        response = pb.MemberListResponse(members=map(_as_message, members))
        call.reply(self._header() + response.SerializeToString())

    def _change(self, call: Call, command: MembersChange, response: "_Response") -> None:
        is_promotion = isinstance(command, MemberPromote)

        def failed(failure: Failure) -> None:
            if is_promotion:
                failures = self._metrics.learner_promote_failures
                failures[failure.text] = failures.get(failure.text, 0) + 1

        def answer(call: Call, answer: Answer) -> None:
            assert isinstance(answer, MembersAnswer), "INV-ANSWER-KIND"
            self._metrics.learner_promote_successes += is_promotion
            made = response(members=map(_as_message, answer.members))
            if isinstance(made, pb.MemberAddResponse):
                made.member.CopyFrom(_as_message(_member(answer, command.id)))
            call.reply(self._header() + made.SerializeToString())

        self.inputs.append(ChangeReceived(Onward(call, answer, failed), command))


_Response = (
    type[pb.MemberAddResponse]
    | type[pb.MemberRemoveResponse]
    | type[pb.MemberUpdateResponse]
    | type[pb.MemberPromoteResponse]
)


def _member(answer: MembersAnswer, member_id: int) -> Member:
    return next(each for each in answer.members if each.id == member_id)


def _as_message(member: Member) -> pb.Member:
    return pb.Member(
        ID=member.id,
        name=member.name,
        peerURLs=member.peer_urls,
        clientURLs=member.client_urls,
        isLearner=member.is_learner,
    )


def _peer_urls(urls: Sequence[str]) -> tuple[str, ...] | None:
    """Return URLs in etcd's order; None unless each has a scheme, a host, a port and no path."""
    if len(urls) > PEER_URLS_MAX:
        return None
    stripped = [url.strip() for url in urls]
    for url in stripped:
        # Go refuses these characters; `urlsplit` ignores them.
        if len(url) > URL_CHARS_MAX or not url.isprintable() or " " in url:
            return None
        try:
            parts = urlsplit(url)
            usable = parts.scheme in ("http", "https") and parts.hostname and parts.port
        except ValueError:
            return None
        if not usable or parts.path:
            return None
    return tuple(sorted(stripped)) or None
