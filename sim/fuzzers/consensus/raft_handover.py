"""One leadership transfer in a new cluster, while the leader, the target and a third propose.

The rules, for each proposal:

* It is never applied if it is refused: the driver then proposes its commands again.
* It gets one outcome at most, and one unless its member applies it.
* If it is under way when its member enters a new term, it ends within two election timeouts.
* Its outcome is not unknown if all messages arrive, in the order of their links and in time.
"""

from collections.abc import Sequence
from enum import Enum
from itertools import combinations, count, product
from typing import Final

from attrs import define

from net.raft import messages as wire, replicator as raft
from net.raft.changes import pack_of
from net.raft.election import Chance
from net.raft.replica import RaftConfig
from net.raft.replicator import RaftInput, RaftOutput
from sim.fuzzers.consensus.raft_checks import is_pack
from sim.fuzzers.consensus.raft_cluster import RaftCluster, founded
from sim.fuzzers.consensus.raft_conduct import TIMING
from sim.fuzzers.fuzzer import Fuzzer, same

_PATIENCE_MS: Final = 2 * TIMING.election_ms
_SETTLE_ROUNDS: Final = 100


class Course(Enum):
    """How a transfer goes. In all but the first, responses come late, twice or never."""

    UNDISTURBED = "undisturbed"
    SUCCEEDS = "succeeds"
    TIMES_OUT = "TimeoutNow is lost"
    GETS_NO_VOTES = "the target's RequestVote is lost"
    REPLACES = "TimeoutNow arrives after the leader has appended again"


_LOST: Final[dict[Course, type]] = {
    Course.TIMES_OUT: wire.TimeoutNow,
    Course.GETS_NO_VOTES: wire.RequestVote,
    Course.REPLACES: wire.TimeoutNow,
}


@define
class _Open:
    """A proposal that its member has not applied, and that has no outcome."""

    member: int
    term: int = 0
    """The term in which its member forwarded or appended it; 0 while it waits for the transfer."""
    due_ms: int = 0
    """When it must have ended; 0 until its member has left that term."""


class Handover:
    """Plays one transfer. A proposal's payload is its token."""

    def __init__(self, fuzzer: Fuzzer, course: Course) -> None:
        self._fuzzer, self._course, self._tokens = fuzzer, course, count(1)
        self._open: dict[int, _Open] = {}
        self._outcomes: dict[int, bool] = {}
        """Whether each proposal with an outcome was refused."""
        self._applied: set[int] = set()
        """The proposals that any member has applied."""
        self._lost_kinds: tuple[type, ...] = ()
        self._slow: set[tuple[int, int]] = set()
        """The links that seldom move. That of a member to itself is its disk."""
        self._laggard = 0
        """A leader whose syncs and whose RequestVote take longer than all else; 0 for none."""
        self._unanswered: set[int] = set()
        """The proposals whose response was lost."""
        self._late: list[tuple[int, int, raft.Receive]] = []
        """Delayed responses: when each arrives, and at which member."""
        disks = founded(fuzzer.pick(3, 3, 3, 5), spares=0)
        self._cluster = RaftCluster(disks, self._settings, self._check, checks=None)

    def play(self) -> None:
        """Elect a leader, transfer amid proposals, and wait until all of them have ended."""
        cluster, fuzzer, course = self._cluster, self._fuzzer, self._course
        fuzzer.note("the transfer:", course.value)
        for number in cluster.disks:
            cluster.start(number)
        for one, other in combinations(cluster.disks, 2):
            cluster.connect(one, other)
        self._settle()
        leader = cluster.leader
        term = cluster.members[leader].engine.role.term
        target, third = fuzzer.chance.sample([each for each in cluster.disks if each != leader], 2)
        self._lost_kinds = (_LOST[course],) if course in _LOST else ()
        ends = product((leader, target, third), repeat=2)
        self._slow = {(one, other) for one, other in ends if fuzzer.odds(0.25)}
        if fuzzer.odds(0.4):
            self._slow, self._laggard = set(), leader
        self._load((leader, target, third), rounds=fuzzer.pick(1, 2, 4))
        cluster.step(leader, raft.Transfer(next(self._tokens), target))
        for wait_ms in (fuzzer.pick(0, TIMING.heartbeat_ms), 0):
            self._load((leader, target, third), rounds=fuzzer.pick(2, 4, 6))
            cluster.wait(wait_ms)
        self._drain()
        if course is Course.REPLACES:
            for _ in range(TIMING.election_ms // TIMING.heartbeat_ms):
                self._pass_heartbeat()
            self._lost_kinds = (wire.AppendEntries,)
            self._load((leader, target, third), rounds=4)
            cluster.step(target, raft.Receive(leader, wire.encode(wire.TimeoutNow(term))))
            self._drain()
        if course is not Course.TIMES_OUT:
            self._lost_kinds = ()
        self._settle()
        if course is Course.UNDISTURBED:
            same("the leader", cluster.leader, target)

    def _settings(self, number: int) -> tuple[RaftConfig, Chance]:
        return RaftConfig(number, TIMING, kept_entries=0, is_pack=is_pack), self._fuzzer.chance

    # Time.

    def _load(self, proposers: Sequence[int], *, rounds: int) -> None:
        """Propose, while disks and links move in any order and only milliseconds pass."""
        cluster, fuzzer = self._cluster, self._fuzzer
        for _ in range(rounds):
            for number in proposers:
                if fuzzer.odds(0.3):
                    self._open[token := next(self._tokens)] = _Open(number)
                    cluster.step(number, raft.Propose(token, b"%d" % token))
            self._flow()
            cluster.wait(fuzzer.pick(0, 1, 3))

    def _settle(self) -> None:
        """Let time pass until there is a leader, and no proposal or response is left."""
        cluster = self._cluster
        for _ in range(_SETTLE_ROUNDS):
            self._pass_heartbeat()
            # Under one leader, only the core's timeout ends a proposal whose response is lost.
            left = [t for t, each in self._open.items() if each.due_ms or t not in self._unanswered]
            if cluster.members[cluster.leader].engine.role.is_leader and not (left or self._late):
                return
        raise AssertionError(f"no leader, or no outcome of one of {sorted(self._open)}")

    def _pass_heartbeat(self) -> None:
        cluster, fuzzer = self._cluster, self._fuzzer
        cluster.wait(TIMING.heartbeat_ms)
        if self._course is not Course.UNDISTURBED and self._open and fuzzer.odds(0.2):
            cluster.checkpoint(fuzzer.pick(*cluster.members))
        self._drain()

    def _drain(self) -> None:
        cluster = self._cluster
        self._flow()
        while any(cluster.links.values()) or any(m.unsynced for m in cluster.members.values()):
            self._flow()

    def _flow(self) -> None:
        cluster = self._cluster
        for number, member in cluster.members.items():
            if member.unsynced and self._moves(number, number, may_lag=True):
                cluster.sync(number, len(member.unsynced))
        for (sender, number), queue in cluster.links.items():
            for _ in range(len(queue)):
                data = queue[0]
                is_vote = isinstance(data, bytes) and wire.kind_of(data) == "RequestVote"
                if not self._moves(sender, number, may_lag=is_vote):
                    break
                if isinstance(data, bytes) and self._withholds(sender, number, data):
                    queue.popleft()
                else:
                    cluster.deliver(sender, number, 1)
        arrived = [each for each in self._late if each[0] <= cluster.now_ms]
        self._late = [each for each in self._late if each[0] > cluster.now_ms]
        for _, number, response in arrived:
            cluster.step(number, response)

    def _moves(self, sender: int, number: int, *, may_lag: bool) -> bool:
        if may_lag and number == self._laggard:
            return self._fuzzer.odds(0.05)
        return self._fuzzer.odds(0.15 if (sender, number) in self._slow else 0.8)

    def _withholds(self, sender: int, number: int, data: bytes) -> bool:
        """Draw a message's fate; return whether it does not arrive now."""
        if self._course is Course.UNDISTURBED:
            return False
        fuzzer, message = self._fuzzer, wire.decode(data)
        if not isinstance(message, wire.ForwardedProposalResponse):
            return isinstance(message, self._lost_kinds)
        fate = fuzzer.pick("arrives", "arrives", "is late", "is late", "is repeated", "is lost")
        fuzzer.note(message, fate)
        if fate == "is lost":
            self._unanswered.add(message.token)
        elif fate != "arrives":
            due_ms = self._cluster.now_ms + fuzzer.pick(3, 10, 100, 400, _PATIENCE_MS + 100)
            self._late.append((due_ms, number, raft.Receive(sender, data)))
        return fate in ("is late", "is lost")

    # The rules.

    def _check(self, number: int, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        heard = [(e.peer, wire.decode(e.data)) for e in inputs if type(e) is raft.Receive]
        happened = out.role or "", *out.apply, *out.resolved
        self._fuzzer.note(self._cluster.now_ms, "member", number, *(heard or inputs), *happened)
        for entry in out.apply:
            if pack := pack_of(entry.payload):
                self._applied.add(token := int(pack))
                if token in self._open and self._open[token].member == number:
                    del self._open[token]
        for token, is_refused in out.resolved:
            assert token not in self._outcomes, f"proposal {token} gets a second outcome"
            is_allowed = is_refused or self._course is not Course.UNDISTURBED
            assert is_allowed, f"an undisturbed transfer leaves the outcome of {token} unknown"
            self._outcomes[token] = is_refused
            self._open.pop(token, None)
        if out.apply or out.resolved:
            same("refused, and applied", sorted(filter(self._outcomes.get, self._applied)), [])
        if self._open:
            self._check_times(number, out)

    def _check_times(self, number: int, out: RaftOutput) -> None:
        now_ms, term = self._cluster.now_ms, self._cluster.members[number].engine.role.term
        sent = (wire.decode(data) for _, data, _ in out.send)
        begun = [each.payload for each in sent if isinstance(each, wire.ForwardedProposal)]
        begun += (entry.payload for each in out.persist for entry in each.append)
        for token, proposal in self._open.items():
            if proposal.member != number:
                continue
            if not proposal.term and b"%d" % token in begun:
                proposal.term = term
            if 0 < proposal.term < term and not proposal.due_ms:
                proposal.due_ms = now_ms + _PATIENCE_MS
            assert not 0 < proposal.due_ms <= now_ms, f"proposal {token} has no outcome in time"
