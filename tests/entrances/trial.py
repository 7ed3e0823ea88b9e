"""The life of one cluster: batches of requests beside the honest writer, and the chores after each.

Requests are sent one at a time, so that a finding can name its request.
"""

import socket
import time
from collections.abc import Sequence
from contextlib import closing
from operator import sub
from pathlib import Path
from random import Random
from typing import NamedTuple

from attrs import evolve

from tests.entrances import chores, drawing, greetings
from tests.entrances.bait import Bait
from tests.entrances.catalogue import Listener, Protocol
from tests.entrances.cluster import Cluster
from tests.entrances.decoys import Decoys
from tests.entrances.drawing import Request
from tests.entrances.findings import FindingError, Verdict
from tests.entrances.keeper import Keeper
from tests.entrances.plans import Plan
from tests.entrances.report import Tally
from tests.entrances.scene import Scene
from tests.entrances.sending import CLOSED, SUCCESSES, UNANSWERED, Sender
from tests.entrances.writer import Writer

_CHANGING_MEMBERS = ("MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote")
_TAKING_RIGHTS = (
    "AuthEnable", "AuthDisable", "UserDelete", "UserChangePassword", "UserGrantRole",
    "UserRevokeRole", "RoleDelete", "RoleRevokePermission",
)  # fmt: skip
_AGEING_TOKENS = ("UserAdd", "RoleAdd", "RoleGrantPermission")
_MAY_BE_DONE = (
    *SUCCESSES,
    CLOSED,
    UNANSWERED,
    "grpc 1",
    "grpc 4",
    "grpc 14",
    "http 503",
    "http 504",
)
_ANSWER_S = 8.0
"""A member gives up a request after 7 s."""
_STOP_S = 15.0
_REMEMBERED = 30


class Sent(NamedTuple):
    """A request, and when it was sent."""

    request: Request
    began: float


class Trial:
    """One cluster with its clients. Its methods raise FindingError; `close` ends it."""

    def __init__(
        self, home: Path, trine: Sequence[str], plan: Plan, write_s_max: float, tally: Tally
    ) -> None:
        self.stage = "founding"
        self.cluster = Cluster(home, trine, has_tokens=plan.has_tokens)
        self._write_s_max = write_s_max
        self._tally = tally
        self._decoys = Decoys()
        self._bait = Bait(home)
        self._keeper = Keeper(self.cluster, self._look)
        self._writer = Writer(
            [each.endpoint for each in self.cluster.members], self.cluster.clocks_s
        )
        self._sender = Sender(self._connect, self._look, _ANSWER_S)
        self._scene = Scene(home, self._decoys.ports, plan.request_limits, plan.has_tokens)
        self._sent: list[Sent] = []
        self._has_set_alarm = False

    def found(self, plan: Plan) -> None:
        """Start the members."""
        keeper = self._keeper
        keeper.found(plan)
        self._see(cluster_id=keeper.cluster_id, member_ids=keeper.member_ids)

    def batch(self, plan: Plan, following: Plan, requests_s: float) -> None:
        """Run one batch and its chores. Members restart with the flags of the following one.

        It begins no request after `requests_s`.
        """
        self._prepare(plan)
        self._writer.resume()
        self.stage = "requests"
        until = time.monotonic() + requests_s
        for request in drawing.requests(plan, lambda: self._scene):
            if time.monotonic() > until:
                self._tally.cut_short += 1
                break
            self._send(plan, request)
            self._tally.seconds[request.entrance] += time.monotonic() - self._sent[-1].began
        self.stage = "undoing"
        # A request that its client has left may have been applied after the keeper looked.
        for action in ("MemberAdd", "Alarm", "AuthEnable"):
            self._undo(plan, action)
        self._do_chores(plan, following)

    def suspect(self, finding: FindingError) -> Request | None:
        """Return the request that most likely caused a finding; None if no single one did."""
        if self.stage != "requests" or not self._sent:
            return None
        if finding.verdict is not Verdict.SLOW_WRITE:
            return self._sent[-1].request
        wait = self._writer.longest
        ends = [*(each.began for each in self._sent[1:]), time.monotonic()]
        overlaps = [
            min(end, wait.began + wait.seconds) - max(each.began, wait.began)
            for each, end in zip(self._sent, ends, strict=True)
        ]
        return self._sent[overlaps.index(max(overlaps))].request

    def close(self) -> None:
        """End all that it has started."""
        with closing(self._decoys):
            self._tally.longest_write_s = max(self._tally.longest_write_s, self._writer.longest[0])
            self.cluster.kill()
            self._writer.close()
            self._keeper.client.close()
            self._sender.release()

    def _prepare(self, plan: Plan) -> None:
        self.stage = "preparing"
        self._sent.clear()
        self._keeper.prepare(plan)
        self._see(request_limits=plan.request_limits)
        self._log_in(plan)
        if plan.has_tokens:
            self._see(join_secret=self._keeper.join_secret(f"joiner{plan.number}"))
        chance = Random(f"{plan.seed}/{plan.number}/decoy")
        self._decoys.answer = lambda: greetings.answer(chance, self._scene)

    def _send(self, plan: Plan, request: Request) -> None:
        action, members = request.entrance.action, self.cluster.members
        self._has_set_alarm |= action == "Alarm"
        if action == "MoveLeader":
            # As in etcd, a put that is on its way to the old leader may time out.
            self._pause_writer()
        self._sent = [*self._sent[-_REMEMBERED:], Sent(request, time.monotonic())]
        before = [each.cpu_s() for each in members]
        outcome = self._sender.send(request)
        cpu_s = max(each.cpu_s() - then for each, then in zip(members, before, strict=True))
        self._tally.count(plan, request, outcome, cpu_s)
        if outcome == CLOSED:
            # A member that ends closes its connections first: wait until it is clear which it was.
            self._keeper.page(request.member, Listener.CLIENT, "/version")
        if sum(each.has_new_trace() for each in members):
            chores.scrape(self.cluster, self._keeper)
        if request.entrance.group == "SQL":
            self._bait.look()
        self._look()
        if outcome in _MAY_BE_DONE:
            self._undo(plan, action)
        if self._writer.met_alarm:
            self._undo(plan, "Alarm")
        self._writer.resume()
        self._see(revision=next(reversed(self._writer.acknowledged.copy().values()), 1))

    def _undo(self, plan: Plan, action: str) -> None:
        keeper = self._keeper
        if action in _CHANGING_MEMBERS:
            self._see(added_ids=keeper.restore_members())
        elif action == "Alarm":
            self._writer.met_alarm = False
            keeper.clear_alarms(may_be_corrupt=self._has_set_alarm)
        elif action == "MoveLeader":
            for number in range(len(self.cluster.members)):
                keeper.call("Range", on=number, key=b"led")
        elif action in _TAKING_RIGHTS:
            keeper.restore_users(plan)
            self._log_in(plan)
        elif action in _AGEING_TOKENS and plan.has_jwt:
            self._log_in(plan)

    def _do_chores(self, plan: Plan, following: Plan) -> None:
        cluster, keeper = self.cluster, self._keeper
        self.stage = "scrape"
        chores.scrape(cluster, keeper)
        self.stage = "probe"
        chores.probe(keeper)
        self.stage = "backup"
        chores.back_up(cluster, plan)
        self._pause_writer()
        chores.scrape(cluster, keeper)
        self.stage = "comparing"
        chores.compare_members(keeper)
        self.stage = "stop"
        cluster.stop(_STOP_S + self._write_s_max)
        self._sender.release()
        self._bait.look_into_stores()
        self.stage = "restart"
        chores.start_again(cluster, keeper, following)
        self.stage = "reading"
        self._tally.unverified += chores.verify(keeper, self._writer.acknowledged)
        self._tally.writes += len(self._writer.acknowledged)
        self._writer.acknowledged.clear()
        if plan.is_last:
            self.stage = "removal"
            chores.remove_member(cluster, keeper, plan)
            chores.scrape(cluster, keeper)
        self._look()

    def _pause_writer(self) -> None:
        self._writer.pause()
        while not self._writer.is_idle:
            self._look()
            time.sleep(0.005)
        self._look()

    def _look(self) -> None:
        self.cluster.look()
        wait = self._writer.longest
        if wait.seconds > self._write_s_max:
            lines = [f"{wait.seconds:.1f} s {wait.error}"]
            for each, then in zip(self.cluster.members, wait.clocks, strict=True):
                ran_s, waited_s = map(sub, each.clocks_s(), then)
                lines.append(f"{each.name} ran {ran_s:.2f} s and waited {waited_s:.2f} s for a CPU")
            raise FindingError(Verdict.SLOW_WRITE, "", "\n".join(lines))

    def _log_in(self, plan: Plan) -> None:
        revision = self._keeper.call("AuthStatus").authRevision
        self._see(logins=self._keeper.logins(plan), auth_revision=revision)

    def _see(self, **facts: object) -> None:
        self._scene = evolve(self._scene, **facts)

    def _connect(self, request: Request) -> socket.socket:
        listener = request.entrance.listener
        if request.entrance.protocol is Protocol.HANDSHAKE:
            return self.cluster.break_off(request.handshake, request.member, listener)
        if request.handshake is not None:
            return self.cluster.connect_by(request.handshake, request.member)
        return self.cluster.connect(request.member, listener, is_certified=request.is_certified)
