"""Members: a leader makes exactly the changes that its links, disks and term allow.

Requests get the answers of etcd's strict reconfiguration check. By itself the leader promotes only
members that keep up, and replaces only directories that were silent. In a quiet cluster all members
end up named and published, with the wanted roles.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from attrs import define, evolve

from core.cluster.roles import LOST_MS
from core.events import inputs
from core.events.effects import Effect, Propose, ProposeChange, TransferLeadership
from core.model import errors, operations as ops
from core.model.errors import Failure
from core.model.members import Member, MemberRole, configuration
from net.raft.membership import changed
from sim.fuzzers.core_fuzzer import CONFIG, ME, CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.membership.member_table import MemberTable, drawn_change

_TIMEOUT_MS: Final = 3_000
_HEALTHY_MS: Final = 5_000
_SILENT_MS: Final = 10_000
_LAST_INDEX: Final = 10_000
_READY, _IN_SYNC = _LAST_INDEX * 9 // 10, _LAST_INDEX - 4_096


@define
class _Peer:
    incarnation: int
    is_linked: bool = False
    changed_ms: int | None = None
    has_greeted: bool = False
    match: int = 0
    has_room: bool = True

    @property
    def is_in_sync(self) -> bool:
        return self.is_linked and self.has_room and self.match >= _IN_SYNC


class MembersFuzzer(CoreFuzzer):
    """A leader whose followers and log are the fuzzer."""

    def __init__(self, setting: Setting) -> None:
        choice = setting.chance.choice
        config = evolve(
            CONFIG, request_timeout_ms=_TIMEOUT_MS, election_timeout_ms=1_000, name="me",
            client_urls=("me",), are_members_fixed=False, is_strict=choice((True, True, False)),
            voters_wanted=choice((0, 0, 3, 3)), stand_bys_wanted=choice((0, 1)), incarnation=77,
        )  # fmt: skip
        super().__init__(setting, config)
        self._table = MemberTable()
        self._peers = {each: _Peer(next(self.tokens)) for each in range(2, 8)}
        self._log: list[Propose | ProposeChange] = []
        self._asked: dict[object, int] = {}
        """When each request without an answer came."""
        self._elected_ms = 0
        self._is_requested = False
        self._leaving_ms: dict[int, int] = {}
        for each in range(1, self.pick(2, 3, 4, 4, 5, 6)):
            name = f"m{each}" if each == ME or self.odds(0.7) else ""
            self._enter(
                ops.MemberAdd(each, (f"u{each}",), name=name, client_urls=("c",) * bool(name))
            )
        self._elect()

    def actions(self) -> Actions:
        return {
            self._request: 12, self._queue: 0.5, self._commit: 15, self._link: 12, self._wait: 25,
            self._progress: 8, self._publish: 3, self._lose_disk: 1, self._elect: 1.5,
            self._fill_disk: 3,
        }  # fmt: skip

    def finish(self) -> None:
        members, config = self._table.members, self.node.config
        for _ in range(30):
            for number, peer in self._peers.items():
                if not peer.is_linked:
                    self._connect(number)
                peer.match, peer.has_room = _LAST_INDEX, True
            self._tell_progress()
            self._wait()
            is_busy = bool(self._log)
            self._commit()
            if self._has_quorum(members.values()) and not is_busy and not self._unsettled():
                return
        waiting = [each for each in members.values() if each.votes and not self._is_there(each)]
        assert waiting, f"with {config.voters_wanted} wanted, {self._unsettled()}: {members}"

    def _unsettled(self) -> str:
        members, config = list(self._table.members.values()), self.node.config
        if not all(each.incarnation and self._is_there(each) for each in members):
            return "a directory is not named"
        roles = [each.role for each in members]
        if members[0].name != config.name or MemberRole.JOINING in roles:
            return "a member is not published, or not promoted"
        voters = [each for each in members if each.votes]
        if not config.voters_wanted or (len(members) < 3 and len(voters) == 1):
            return ""
        domains = [len({each.failure_domain for each in some}) for some in (voters, members)]
        found = len(voters), roles.count(MemberRole.STAND_BY), domains[0]
        due = 3, min(len(members) - 3, config.stand_bys_wanted), min(3, domains[1])
        return "" if found == due else f"voters, stand-bys and domains are {found}, not {due}"

    # The log.

    def observe(self, effects: Sequence[Effect]) -> None:
        for token in answers_in(effects):
            del self._asked[token]
        for each in (each for each in effects if isinstance(each, Propose | ProposeChange)):
            if not isinstance(each.command, ops.MemberPublish):
                assert self._may_change(), "INV-CHANGE-IN-TURN"
                if not self._is_requested:
                    self._check_own(each.command)
            self._log.append(each)

    def _may_change(self) -> bool:
        is_free = all(isinstance(each.command, ops.MemberPublish) for each in self._log)
        return is_free and self.state.applied_term == self.term

    def _check_own(self, command: ops.Command) -> None:
        assert isinstance(command, ops.RoleAssign | ops.MemberIdentify), "an unrequested change"
        same("obstacle", self._refusal(command), None)
        members = self._table.members
        if command.id == ME:
            for number, peer in self._peers.items():
                if number in members and members[number].client_urls:
                    assert peer.has_greeted, f"{number} may run a release that cannot read it"
        elif isinstance(command, ops.MemberIdentify) and command.replaces:
            peer = self._peers[command.id]
            silent_ms = self.now_ms - max(self._elected_ms, peer.changed_ms or 0)
            assert command.incarnation not in (0, command.was), "no other directory has called"
            assert not peer.is_linked, "it replaces a directory that is connected"
            assert peer.changed_ms is None or silent_ms >= _SILENT_MS, "it replaces too early"

    def _commit(self) -> None:
        if self.state.applied_term < self.term:
            self.commit()
        while self._log or self._resumes():
            proposal, due = self._log.pop(0), configuration(self.state.members)
            if self.odds(0.05):
                self.fail(proposal.sequence)
                continue
            self._table.enter(proposal.command, self.state.applied_index + 1)
            self.commit(proposal.payload)
            same("members", self.state.members, self._table.members)
            if isinstance(proposal, ProposeChange):
                due = dict(changed(due, proposal.change))
            same("INV-CHANGE-FITS", configuration(self.state.members), due)
        same("requests without an answer", self._asked, {})

    def _resumes(self) -> bool:
        """Let the request of a member that leaves go on behind the promotion of its successor."""
        if self._asked:
            self._is_requested = True
            self.tick(0)
            self._is_requested = False
        return bool(self._log)

    def _enter(self, command: ops.Command) -> None:
        self._table.enter(command, self.state.applied_index + 1)
        self.apply(command)
        same("members", self.state.members, self._table.members)

    def _publish(self) -> None:
        self._enter(ops.MemberPublish(self.pick(*self._peers), "m", ("c",), self.pick(0, 1, 2)))

    def _elect(self) -> None:
        self.step(inputs.Lost([each.sequence for each in self._log]))
        self._log.clear()
        self.term += 1
        self._elected_ms = self.now_ms
        self.step(inputs.Deposed(self.term))
        same("requests that a follower keeps", self._asked, {})
        self.step(inputs.Elected(self.term))
        for peer in self._peers.values():
            peer.match = 0

    def _wait(self) -> None:
        if len(self._table.members) > 1:
            self.require_wakeup(self.now_ms + 1_000, "roles are looked at")
        self.tick(1_000)

    # Requests.

    def _ask(self, command: ops.MembersChange) -> object:
        token = next(self.tokens)
        self._asked[token], self._is_requested = self.now_ms, True
        if self._is_leave(command):
            self._leaving_ms[command.id] = self.now_ms
        answers = answers_in(self.step(inputs.ChangeReceived(token, command)))
        self._is_requested = False
        return answers.get(token)

    def _request(self) -> None:
        self._commit()
        command = drawn_change(self)
        if self._is_leave(command) and self._needs_successor(command.id):
            due = None if self._has_successor() else errors.UNHEALTHY
        elif isinstance(command, ops.RoleAssign) and command.id in self._table.members:
            due = self._refusal(command._replace(was=self._table.members[command.id].role))
        else:
            due = self._refusal(command)
        same("refusal", self._ask(command), due)
        if command.id == ME and not due:
            self._elect()  # The fuzzer's member stays the leader: the entry is lost.

    def _queue(self) -> None:
        """A request waits for its turn, until it times out or the leader changes."""
        self._elect()
        same("answer before the first commit", self._ask(drawn_change(self)), None)
        if self.odds(0.5):
            self._elect()
            return
        answers = [list(answers_in(self.tick(ms)).values()) for ms in (_TIMEOUT_MS - 1, 1)]
        same("answers", answers, [[], [errors.TIMED_OUT]])

    def _is_leave(self, command: ops.MembersChange) -> bool:
        is_spare = isinstance(command, ops.RoleAssign) and command.role == MemberRole.SPARE
        return is_spare and self.node.config.voters_wanted > 0 and command.id in self._table.members

    def _needs_successor(self, number: int) -> bool:
        """Whether the cluster would have too few voters without this member's vote."""
        voters = [each.id for each in self._table.members.values() if each.votes]
        return number in voters and len(voters) <= self.node.config.voters_wanted

    def _has_successor(self) -> bool:
        leaving = [
            each for each, at_ms in self._leaving_ms.items() if self.now_ms - at_ms < LOST_MS
        ]
        learners = [each.id for each in self._table.members.values() if each.is_learner]
        return any(self._peers[each].is_in_sync for each in learners if each not in leaving)

    def _refusal(self, command: ops.MembersChange) -> Failure | None:
        found = (failure for is_so, failure in self._obstacles(command) if is_so)
        return next(found, None) or self._table.refusal(command)

    def _obstacles(self, command: ops.MembersChange) -> Iterator[tuple[bool, Failure]]:
        members, is_strict = self._table.members, self.node.config.is_strict
        member = members.get(command.id)
        peer = self._peers.get(command.id, _Peer(0, is_linked=True, match=_LAST_INDEX))
        voters = [each for each in members.values() if not each.is_learner]
        others = [each for each in voters if each.id != command.id]
        started, healthy = (
            sum(bool(each.name) for each in voters),
            sum(map(self._is_healthy, voters)),
        )
        if isinstance(command, ops.MemberAdd) and is_strict and len(voters) > 1:
            will_vote = command.role in (MemberRole.VOTER, MemberRole.JOINING)
            yield will_vote and 2 * started <= len(voters) + 1, errors.NOT_ENOUGH_STARTED
            yield 2 * healthy <= len(voters) + 1, errors.UNHEALTHY
        elif isinstance(command, ops.MemberRemove) and is_strict:
            if member is None or not member.is_learner:
                started = sum(bool(each.name) for each in others)
                yield 2 * started <= len(others), errors.NOT_ENOUGH_STARTED
                yield peer.is_linked and 2 * (healthy - 1) < len(voters), errors.UNHEALTHY
                yield (
                    not peer.is_linked and not _is_most(map(self._is_there, others)),
                    errors.UNHEALTHY,
                )
        elif member is not None and isinstance(command, ops.MemberPromote):
            yield peer.match < _READY or not peer.has_room, errors.LEARNER_NOT_READY
            yield is_strict and 2 * (started + 1) <= len(voters) + 1, errors.NOT_ENOUGH_STARTED
        elif member is not None and isinstance(command, ops.RoleAssign | ops.MemberIdentify):
            if getattr(command, "role", None) == MemberRole.VOTER:
                yield not member.votes and not peer.is_in_sync, errors.LEARNER_NOT_READY
            elif member.votes and getattr(command, "replaces", True):
                yield not self._has_quorum(others), errors.UNHEALTHY

    def _is_there(self, member: Member) -> bool:
        return member.id == ME or self._peers[member.id].is_linked

    def _is_healthy(self, member: Member) -> bool:
        if member.id == ME:
            return True
        peer = self._peers[member.id]
        return peer.is_linked and self.now_ms - (peer.changed_ms or 0) > _HEALTHY_MS

    def _has_quorum(self, members: Iterable[Member]) -> bool:
        return _is_most(self._is_there(each) for each in members if each.votes)

    # Other members.

    def _link(self) -> None:
        number = self.pick(*self._peers)
        if not self.flag("broken link", 0.25):
            self._connect(number)
        else:
            self._set_link(number, is_up=False)

    def _connect(self, number: int) -> None:
        peer, member = self._peers[number], self._table.members.get(number)
        counts = member is None or member.incarnation in (0, peer.incarnation)
        peer.has_greeted = True
        self.step(inputs.Greeted(number, peer.incarnation, counts))
        self._set_link(number, is_up=counts)

    def _set_link(self, number: int, *, is_up: bool) -> None:
        peer = self._peers[number]
        if peer.is_linked != is_up:
            peer.is_linked, peer.changed_ms = is_up, self.now_ms
        self.step(inputs.Linked(number, is_up))
        self._leaving_ms.pop(number, None)

    def _lose_disk(self) -> None:
        self._commit()
        number = self.pick(*self._peers)
        self._set_link(number, is_up=False)
        self._peers[number].incarnation = next(self.tokens)

    def _progress(self) -> None:
        for peer in self._peers.values():
            behind = self.pick(1, _IN_SYNC, _READY) - self.pick(0, 1)
            peer.match = behind if self.flag("behind", 0.5) else _LAST_INDEX
            peer.has_room = not self.flag("full disk", 0.15)
        self._tell_progress()

    def _tell_progress(self) -> None:
        matches = {number: peer.match for number, peer in self._peers.items()}
        full = [number for number, peer in self._peers.items() if not peer.has_room]
        self.step(inputs.Progressed(matches, _LAST_INDEX, full))

    def _fill_disk(self) -> None:
        """A leader without room hands over, if the others are a majority without it."""
        voters = [each.id for each in self._table.members.values() if each.votes]
        able = [each for each in voters if each != ME and self._peers[each].is_in_sync]
        able.sort(key=lambda each: (self._peers[each].changed_ms or 0, each))
        if self.node.config.voters_wanted:  # A voter that stops gives its vote to a learner.
            has_heir = any(self._is_there(e) for e in self._table.members.values() if e.is_learner)
            same(
                "it gives up its vote",
                bool(self.node.membership.role_to_leave_with(self.state)),
                has_heir,
            )
        self.step(inputs.DiskRoom(has_room=False))
        found = only(TransferLeadership, [*self.tick(0), *self.tick(0)])
        same("transfers", found, [(able[0],)] if 2 * len(able) > len(voters) else [])
        self.step(inputs.DiskRoom(has_room=True))


def _is_most(answers: Iterable[bool]) -> bool:
    return sum(1 if each else -1 for each in answers) > 0
