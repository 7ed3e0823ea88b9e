"""This member's own requests: proposals, reads, changes of members and leadership transfers.

A leader serves them; a follower forwards proposals and reads, and refuses the others. Proposals
wait while this member transfers its leadership, because the target must have the whole log.
"""

from attrs import define, field

from core.model.tuples import new
from net.raft.read_index import ReadIndexClient
from net.raft.replica import Replica
from net.raft.replicator import ChangeMember, Outcome, Transfer
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader, LeadershipTransfer
from net.raft.states import LEADER


@define
class Requests:
    """Passes each request to the part of the engine that serves it in the current role."""

    replica: Replica
    leader: Leader
    follower: Follower
    waiting: list[tuple[int, bytes]] = field(factory=list[tuple[int, bytes]], init=False)
    """Proposals that wait for the end of a leadership transfer: (token, payload)."""

    def propose(self, token: int, payload: bytes) -> None:
        """Append a proposal, forward it, or let it wait for a transfer."""
        if self.leader.transfer is not None:
            self.waiting.append((token, payload))
        elif self.replica.role is LEADER:
            self.leader.propose(token, payload)
        else:
            self.follower.propose(token, payload)

    def read(self, token: int) -> None:
        """Find the index at which a linearizable read may be served."""
        if self.replica.role is LEADER:
            self.leader.read(new(ReadIndexClient, (self.replica.me, token)))
        else:
            self.follower.read(token)

    def change(self, given: ChangeMember) -> None:
        """Append a change of members; only a leader does."""
        if self.replica.role is LEADER:
            self.leader.change(given)
        else:
            self.replica.out.resolved.append(Outcome(given.token, refused=True))

    def begin_transfer(self, given: Transfer) -> None:
        """Begin a transfer to a linked voter; else report at once whether the target leads."""
        replica, leader, target = self.replica, self.leader, given.target
        if (
            replica.role is LEADER
            and leader.transfer is None
            and target != replica.me
            and replica.membership.votes(target)
            and leader.follower(target).is_linked
        ):
            due_ms = replica.now_ms + replica.config.timing.election_ms
            leader.transfer = LeadershipTransfer(given.token, target, due_ms)
        else:
            replica.out.transferred.append((given.token, target == replica.leader != 0))

    def end_transfer(self) -> bool:
        """Report a transfer that is over, and release the proposals; return whether it is over.

        It is over once another member leads, or after an election timeout.
        """
        replica, transfer = self.replica, self.leader.transfer
        if transfer is not None:
            if replica.role is LEADER or (not replica.leader and replica.now_ms < transfer.due_ms):
                return False
            self.leader.transfer = None
            replica.out.transferred.append((transfer.token, replica.leader == transfer.target))
        waiting, self.waiting = self.waiting, []
        for token, payload in waiting:
            self.propose(token, payload)
        return True
