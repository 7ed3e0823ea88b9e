"""All checks of the engines in a `RaftCluster`, after each of their steps.

They are the rules of `sim.consensus` and `sim.audit`; those of `raft_conduct`, `raft_elections`
and `raft_replication` in this package; and these: a request has one outcome, a proposal is applied
at one index, and a refused one at none.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from attrs import define, field

from net.raft import messages, replicator as raft
from net.raft.changes import pack_of
from net.raft.engine import RaftEngine
from net.raft.replicator import Change, RaftInput, RaftOutput
from sim.audit.durability import DiskRules, Platter
from sim.audit.quorums import QuorumRules
from sim.consensus.raft_checker import RaftChecker, Watched
from sim.environment.world import World
from sim.fuzzers.consensus.raft_conduct import TIMING, Conduct, Stepped
from sim.fuzzers.consensus.raft_elections import ElectionRules
from sim.fuzzers.consensus.raft_member import RaftDisk, RaftMember
from sim.fuzzers.consensus.raft_replication import ReplicationRules
from sim.fuzzers.fuzzer import broken, same

_PROMISES: Final = (
    messages.AppendEntriesResponse, messages.RequestVote, messages.RequestVoteResponse,
)  # fmt: skip
_OF_REQUESTS: Final = (
    messages.ForwardedProposal, messages.ForwardedProposalResponse, messages.ReadIndexRequest,
    messages.ReadIndexResponse,
)  # fmt: skip


@define
class Life:
    """The checks of one member, from a start to a crash."""

    member: RaftMember
    conduct: Conduct
    disk_rules: DiskRules
    quorums: QuorumRules
    elections: ElectionRules
    replication: ReplicationRules
    role: raft.Role
    members: raft.Configuration
    """Role and configuration after the last step."""
    open: set[int] = field(factory=set[int])
    """The tokens of proposals and reads without an outcome."""
    is_new: bool = True


class RaftChecks:
    """The checks of one cluster. All proposals must differ in token and in payload.

    `is_own`: the engines make their own decisions, not a library.
    """

    def __init__(self, disks: Mapping[int, RaftDisk], *, is_own: bool = False) -> None:
        self._is_own = is_own
        self._doubled: set[int] = set()
        self.checker = RaftChecker(World(0), lambda at, entry: disks[at].holds(entry), _ignore)
        self.lives: dict[int, Life] = {}
        self._disks = disks
        self._tokens: dict[bytes, int] = {}
        self._resolved: set[raft.Outcome] = set()
        self._refused: set[int] = set()
        self._applied: dict[int, int] = {}

    def member(self, number: int, engine: RaftEngine, now_ms: int) -> RaftMember:
        """Return the member for an engine that starts."""
        disk = self._disks[number]
        member = RaftMember(number, disk, Watched(engine, number, self.checker))
        platter = Platter(disk.holds, disk.ballot)
        rules = DiskRules(number, engine, disk.log.entries, platter, broken)
        if (before := self.lives.get(number)) is not None:
            bounds = disk.bounds()
            rules.follow(before.disk_rules, bounds.hard_state, bounds.last_index)
        quorums = QuorumRules(number, engine, self.checker.entries, broken)
        conduct = Conduct(member, now_ms)
        self.lives[number] = Life(
            member, conduct, rules, quorums, ElectionRules(member, conduct, is_own=self._is_own),
            ReplicationRules(member, conduct, is_own=self._is_own), engine.role, engine.members,
        )  # fmt: skip
        return member

    def stepped(
        self, number: int, now_ms: int, inputs: Sequence[RaftInput], out: RaftOutput
    ) -> None:
        """Check a step, before its output is carried out."""
        life = self.lives[number]
        member, engine = life.member, life.member.engine
        heard = [(e.peer, messages.decode(e.data)) for e in inputs if type(e) is raft.Receive]
        sent = [(peer, messages.decode(data)) for peer, data, _ in out.send]
        given = inputs[0]
        if type(given) is raft.ChangeMember and (given.token, True) not in out.resolved:
            life.conduct.changed(given.change, member.written.last_index + 1)
            life.replication.changed(given.change, now_ms)
        is_due = member.due_ms is not None and 0 < member.due_ms <= now_ms
        step = Stepped(now_ms, inputs, out, heard, sent, life.role, life.members, is_due)
        life.role, life.members = engine.role, engine.members
        life.elections.check(step)
        life.conduct.step(now_ms, inputs, out, heard, sent)
        life.replication.check(step)
        life.disk_rules.step(out)
        same("refused messages", engine.refused_frames, 0)
        life.quorums.step(inputs, out)
        if out.role is not None and out.role.leader:
            same("leader", out.role.leader, self.checker.leaders.get(out.role.term))
        if life.is_new and [each for each, votes in engine.members.items() if votes] != [number]:
            due_ms = out.next_deadline_ms or 0
            assert due_ms > now_ms + TIMING.election_ms, "it campaigns as soon as it starts"
        life.is_new = False
        self._check_outcomes(life, inputs, out)

    def sent(self, number: int, peer: int, data: bytes) -> None:
        """Check a message as it leaves a member."""
        if messages.kind_of(data) != "AppendEntries":
            life, message = self.lives[number], messages.decode(data)
            if isinstance(message, messages.ReadIndexProbe):
                life.quorums.round_sent = max(life.quorums.round_sent, message.round)
            elif isinstance(message, _PROMISES):
                life.disk_rules.sent(peer, message)

    def lost(self, message: messages.Message) -> None:
        """Note a message that an open link lost. Only the core's timeout ends its request."""
        if isinstance(message, _OF_REQUESTS):
            for life in self.lives.values():
                life.open.discard(message.token)

    def doubled(self, message: messages.Message) -> None:
        """Note a message that arrives twice.

        A leader may refuse one copy of a proposal and append the other: it cannot tell that copy
        from the driver's retry. TCP doubles nothing.
        """
        if isinstance(message, messages.ForwardedProposal):
            self._doubled.add(message.token)

    def carried_out(self, number: int, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        """Check a member whose disk has taken all writes of a step."""
        if out.persist or out.apply or type(inputs[0]) is raft.SnapshotInstalled:
            self.lives[number].conduct.check_configuration()

    def _check_outcomes(self, life: Life, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        for given in inputs:
            if type(given) is raft.ReadIndex:
                life.open.add(given.token)
            elif type(given) is raft.Propose or type(given) is raft.ChangeMember:
                life.open.add(given.token)
                self._tokens[given.payload] = given.token
        life.open.difference_update(out.read_lost, dict(out.read_ready), dict(out.resolved))
        assert self._resolved.isdisjoint(out.resolved), "it reports an outcome again"
        self._resolved.update(out.resolved)
        self._refused.update(token for token, is_refused in out.resolved if is_refused)
        for entry in out.apply:
            if pack := pack_of(entry.payload):
                assert is_pack(pack), "it applies a forwarded proposal that is not a pack"
                token = self._tokens[pack]
                same(f"index of {token}", self._applied.setdefault(token, entry.index), entry.index)
                life.open.discard(token)
        if out.apply or out.resolved:
            both = (self._refused & self._applied.keys()) - self._doubled
            same("refused, and applied", sorted(both), [])


def is_pack(payload: bytes) -> bool:
    """Whether a leader may append a forwarded proposal."""
    return not payload.startswith(b"!")


def _ignore(_: Change) -> None:
    """A removed member runs on: it must not disturb the others."""
