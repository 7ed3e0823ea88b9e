"""Leadership transfer, for an operator's MoveLeader or because this member shuts down.

This module chooses the target and refuses requests with etcd's errors; the engine does the
transfer. Each caller is told the result within `TRANSFER_MS`, which grows with the election
timeout.
"""

from collections.abc import Callable

from attrs import frozen

from core.cluster.timeouts import stretched_ms
from core.events.inputs import ChangeReceived
from core.model.errors import BAD_TRANSFEREE, NOT_LEADER, TIMED_OUT_TRANSFER
from net.etcd.calls import Call, InternalCall
from net.event_loop.driver import Driver
from net.event_loop.driver_io import Io, LeadershipTo
from net.event_loop.inbox import Inbox
from net.pb import rpc_pb2 as pb

TRANSFER_MS = 5_000


@frozen
class _Pending:
    then: Callable[[bool], None]
    deadline_ms: int


class Leadership:
    """Transfers under way. Owned by `Maintenance`."""

    def __init__(self, driver: Driver, inbox: Inbox | None = None) -> None:
        self.inputs = (inbox or Inbox()).inputs
        self._driver = driver
        self._pending: dict[int, _Pending] = {}
        self._token = 0

    def move_leader(self, call: Call, message: bytes) -> None:
        """Maintenance.MoveLeader."""
        self.move(call, pb.MoveLeaderRequest.FromString(message).targetID)

    def move(self, call: Call, target: int) -> None:
        """Transfer leadership to a voter; the answer is that of MoveLeader."""
        role = self._driver.engine.role
        if not role.is_leader:
            call.fail(NOT_LEADER)
        elif not self._is_voter(target):
            call.fail(BAD_TRANSFEREE)
        elif target == role.leader:
            call.reply(pb.MoveLeaderResponse().SerializeToString())
        else:
            self._transfer(target, lambda succeeded: _answer(call, succeeded))

    def let_another_lead(self, then: Callable[[bool], None]) -> bool:
        """Transfer leadership to another voter; false if not leading or without another voter.

        `then` is called in a turn with whether it succeeded.
        """
        node = self._driver.node
        if not self._driver.engine.role.is_leader or not (
            successor := node.membership.successor(node.state)
        ):
            return False
        self._transfer(successor, then)
        return True

    def hand_over(self, then: Callable[[], None]) -> None:
        """Before this member leaves, transfer its leadership, and its vote if roles are managed.

        `then` is called exactly once, in a turn, whether that succeeds or not.
        """
        node = self._driver.node
        successor = node.membership.successor(node.state)
        if self._driver.engine.role.is_leader and successor:
            self._transfer(successor, lambda _succeeded: self._give_up_vote(then))
        else:
            self._give_up_vote(then)

    def took_turn(self, io: Io) -> None:
        """Complete the transfers that the engine reports, and fail those that timed out."""
        for token, succeeded in io.transferred:
            self._ended(token, succeeded=succeeded)
        if not self._pending:
            return
        now_ms = self._driver.node.now_ms
        for token, pending in list(self._pending.items()):
            if now_ms >= pending.deadline_ms:
                self._ended(token, succeeded=False)

    def _is_voter(self, target: int) -> bool:
        members = self._driver.node.state.members
        if not members:
            return self._driver.engine.members.get(target, False)
        return target in members and members[target].votes

    def _ended(self, token: int, *, succeeded: bool) -> None:
        pending = self._pending.pop(token, None)
        if pending is not None:
            pending.then(succeeded)

    def _transfer(self, target: int, then: Callable[[bool], None]) -> None:
        self.inputs.append(LeadershipTo(self._begin(then), target))

    def _begin(self, then: Callable[[bool], None]) -> int:
        self._token += 1
        node = self._driver.node
        limit_ms = stretched_ms(TRANSFER_MS, node.config.election_timeout_ms)
        self._pending[self._token] = _Pending(then, node.now_ms + limit_ms)
        return self._token

    def _give_up_vote(self, then: Callable[[], None]) -> None:
        node = self._driver.node
        role = node.membership.role_to_leave_with(node.state)
        if role is None or self._driver.engine.role.is_leader:
            then()
        else:
            token = self._begin(lambda _succeeded: then())
            done = InternalCall(lambda succeeded: self._ended(token, succeeded=succeeded))
            self.inputs.append(ChangeReceived(done, role))


def _answer(call: Call, succeeded: bool) -> None:
    if call.over:
        return
    if succeeded:
        call.reply(pb.MoveLeaderResponse().SerializeToString())
    else:
        call.fail(TIMED_OUT_TRANSFER)
