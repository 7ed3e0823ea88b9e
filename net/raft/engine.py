"""The Raft engine: implements the replication port, for a cluster of any size.

It only orders the work of its parts. A step takes its inputs one by one, each with its
consequences. Then follow: an election timeout or the leader's replication, committed entries,
ReadIndex rounds, one persist, and the messages, each with the persist that it waits for.

    net.raft.dispatch      messages of peers, and their terms
    net.raft.requests      this member's proposals, reads, changes of members and transfers
    net.raft.roles         the rules of leader, follower and voter; changes of role
    net.raft.snapshots     where the log begins
    net.raft.disk_faults   a full or hanging disk

No clock, randomness, files, threads or sockets of its own; it reads old entries through
`StoredLog`. An exception out of it ends the member.
"""

from collections.abc import Iterable, Sequence

from core.cluster.landmarks import of_log
from core.model.tuples import new
from net.raft import replicator as raft
from net.raft.backlog import Backlog, StoredLog, newest
from net.raft.causes import Cause, ElectionRecord
from net.raft.delegation import Make as Make, delegating_votes
from net.raft.disk_faults import DiskFaults
from net.raft.dispatch import Dispatcher
from net.raft.election import Chance, ElectionTimer
from net.raft.log import RaftLog
from net.raft.membership import Membership
from net.raft.replica import RaftConfig, Replica
from net.raft.replicator import Configuration, Entry, LogBounds, RaftOutput, Role
from net.raft.requests import Requests
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.roles.transitions import Roles
from net.raft.roles.votes import Votes
from net.raft.snapshots import Snapshots
from net.raft.states import HELD_IN_MEMORY, LEADER


class RaftEngine:
    """One member's engine, from start to stop. `entries`: what its journal holds after `base`.

    With that journal as `stored`, a leader keeps the log behind a snapshot in transfer. With `make`
    another implementation makes Raft's decisions (`net.raft.delegation`).
    """

    def __init__(
        self,
        config: RaftConfig,
        bounds: LogBounds,
        *,
        base: tuple[int, int],
        entries: Iterable[Entry],
        chance: Chance,
        make: Make | None = None,
        stored: StoredLog | None = None,
    ) -> None:
        log = RaftLog(
            *newest(base, entries, applied=bounds.applied_index, size_bytes=config.kept_bytes)
        )
        applied = max(bounds.applied_index, log.base_index)
        assert applied <= log.last_index, "INV-LOG-COVERS-STATE"
        membership = Membership(bounds.members, log.between(applied + 1, log.last_index))
        replica = Replica(config, log, membership, bounds.hard_state, applied, applied)
        replica.heed_log()
        timer, backlog = ElectionTimer(config.timing, chance), Backlog(replica, stored)
        linked: set[int] = set()
        if make is None:
            leader, follower = (
                Leader(replica, {}, backlog=backlog),
                Follower(replica, timer, linked),
            )
            votes = Votes(replica, timer, linked, roles=Roles(replica, timer, leader, follower))
        else:
            votes = delegating_votes(make, replica, timer, backlog, linked)
        roles = votes.roles
        leader, follower = roles.leader, roles.follower
        self._replica = replica
        self._election_timer = timer
        self._roles = roles
        self._leader = leader
        self._follower = follower
        self._handed_over = follower.handed_over
        self._votes = votes
        self._dispatcher = Dispatcher(replica, roles, leader, follower, votes)
        self._requests = Requests(replica, leader, follower)
        self._snapshots = Snapshots(replica, roles, timer, leader, follower, dropped_to=base[0])
        self._disk_faults = DiskFaults(replica, roles, leader, self._snapshots, linked)
        self._reported = Role(replica.term, 0, is_leader=False)

    # Properties of the port.

    @property
    def role(self) -> Role:
        """Term, leader, and whether this member leads, as of the last step."""
        return self._reported

    @property
    def election_record(self) -> ElectionRecord:
        """Why the leader last changed, and how many campaigns failed. Steps update it in place."""
        return self._replica.record

    @property
    def commit_index(self) -> int:
        """The highest index that is committed and given out to be applied."""
        return self._replica.commit

    @property
    def durable_index(self) -> int:
        """Index up to which this member has the log durably."""
        return self._replica.log.durable

    @property
    def held_by_others(self) -> int:
        """Last index that a majority without this member holds, if above `durable_index`."""
        replica = self._replica
        return self._leader.held_by_followers() if replica.role is LEADER else replica.known_commit

    @property
    def members(self) -> Configuration:
        """The newest configuration in the log, committed or not."""
        return self._replica.membership.members

    def match_of(self, member: int) -> int:
        """As leader: up to which index a member has the log durably; else 0."""
        follower = self._leader.progress.get(member)
        return follower.match if follower is not None and self._reported.is_leader else 0

    def replaced_at(self, member: int) -> int:
        """Index of the newest log entry that replaces a member's data directory; 0 if none does."""
        return self._replica.membership.replaced_at(member)

    def lacks_room(self, member: int) -> bool:
        """Whether a member reported to this one, its leader, that its disk has no room."""
        follower = self._leader.progress.get(member)
        return follower is not None and follower.lacks_room

    @property
    def needs_disk(self) -> bool:
        """Whether the cluster needs this voter's full disk: without it no majority is writing."""
        return self._disk_faults.is_needed

    @property
    def refused_frames(self) -> int:
        """Number of rejected messages: malformed, or in contradiction to committed entries."""
        return self._dispatcher.malformed + self._follower.refused

    @property
    def is_contradicted(self) -> bool:
        """Whether `rival` leads with a log that lacks entries that this member has committed."""
        return self._follower.is_contradicted

    @property
    def rival(self) -> int:
        """A linked member that contradicts this one, or leads in another's term; 0 for none."""
        return self._follower.rival

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        """Some (index, term) of committed entries, to compare logs: `core.cluster.landmarks`."""
        log = self._replica.log
        return of_log(log.base_index, self._replica.commit, log.term_at)

    def step(self, now_ms: int, inputs: Sequence[raft.RaftInput]) -> RaftOutput:
        """Take inputs in order; return what must be done before the next step.

        Every write takes two steps, so a phase without work costs one test and no call.
        """
        replica, leader, timer = self._replica, self._leader, self._election_timer
        replica.enter(now_ms)
        if not timer.is_started:
            timer.start(now_ms, replica.config.alone_ms if replica.is_only_voter else None)
        for given in inputs:
            # A class pattern costs ten times a test of the type.
            if type(given) is raft.Persisted:
                replica.persisted(given.sequence)
            elif type(given) is raft.Propose:
                self._requests.propose(given.token, given.payload)
            elif type(given) is raft.Receive:
                self._dispatcher.receive(given.peer, given.data)
            elif type(given) is raft.ReadIndex:
                self._requests.read(given.token)
            elif type(given) is not raft.Tick:
                self._take_rare(given)
        if replica.role is not LEADER:
            if now_ms >= timer.due_ms:
                self._votes.on_election_timeout()
        elif not leader.tick():
            replica.record_cause(Cause.NO_QUORUM)
            self._roles.become_follower(replica.term)
        if replica.room.space is HELD_IN_MEMORY and replica.role is LEADER:
            self._disk_faults.limit_memory()
        if leader.transfer is not None or self._requests.waiting:
            self._end_transfer()
        if replica.known_commit > replica.commit:
            self._give_out_committed()
        if self._handed_over.open:
            self._handed_over.settle()
        if leader.rounds.held or leader.rounds.begun:
            leader.begin_rounds()
        if replica.term_write_failed:
            self._disk_faults.retry_term()
        replica.persist()
        return self._output()

    def _take_rare(self, given: raft.RaftInput) -> None:
        match given:
            case raft.LinkUp(peer) | raft.LinkDown(peer):
                is_up = isinstance(given, raft.LinkUp)
                self._leader.link_changed(peer, is_up=is_up)
                has_timed_out = isinstance(given, raft.LinkDown) and given.has_timed_out
                self._follower.link_changed(peer, is_up=is_up, has_timed_out=has_timed_out)
            case raft.PersistRefused():
                self._disk_faults.persist_refused(given)
            case raft.DiskRoom():
                self._disk_faults.room_changed(given)
            case raft.DiskState():
                self._disk_faults.delay_reported(given)
            case raft.SnapshotTaken():
                self._snapshots.taken(given.index, given.size_bytes)
            case raft.SnapshotSent(peer, succeeded):
                self._leader.snapshot_sent(peer, succeeded=succeeded)
            case raft.SnapshotReceived():
                self._snapshots.received(given)
            case raft.SnapshotInstalled():
                self._snapshots.installed(given)
            case raft.Withhold(is_withheld):
                self._votes.withhold(is_withheld=is_withheld)
            case raft.Transfer():
                self._requests.begin_transfer(given)
            case _:
                assert isinstance(given, raft.ChangeMember), "`step` has all other inputs"
                self._requests.change(given)

    def _end_transfer(self) -> None:
        """After a transfer that failed, send the proposals that waited for it in this step."""
        replica = self._replica
        if self._requests.end_transfer() and replica.role is LEADER and not self._leader.tick():
            replica.record_cause(Cause.NO_QUORUM)
            self._roles.become_follower(replica.term)

    def _give_out_committed(self) -> None:
        """Give out the entries that are committed and durable here, to be applied.

        While the disk has no room, committed entries are given out that only the other members
        have written. A leader steps down once its own removal is among them.
        """
        replica, log = self._replica, self._replica.log
        commit = replica.known_commit
        if commit > log.durable and not replica.room.is_held:
            commit = log.durable
        if commit <= replica.commit or replica.installing:
            return
        entries = replica.out.apply = log.between(replica.commit + 1, commit)
        replica.applied = replica.commit = commit
        if replica.role is LEADER:
            for entry in entries:
                self._leader.applied(entry.index)
            membership = replica.membership
            if replica.me not in membership.members and membership.changed_at <= commit:
                replica.record_cause(Cause.REMOVED)
                self._roles.resign()
        else:
            for entry in entries:
                self._follower.applied(entry.index, entry.term)

    def _output(self) -> RaftOutput:
        replica, out, leader = self._replica, self._replica.out, self._leader
        is_leader = replica.role is LEADER
        if self._reported != (role := (replica.term, replica.leader, is_leader)):
            out.role = self._reported = Role(*role)
        soon_ms = leader.soon_ms if is_leader else None
        due_ms = leader.next_deadline_ms() if is_leader else self._election_timer.due_ms
        if soon_ms is not None:
            due_ms = _earlier(due_ms, soon_ms)
        if leader.transfer is not None:
            due_ms = _earlier(due_ms, leader.transfer.due_ms)
        if replica.term_write_failed:
            due_ms = _earlier(due_ms, self._disk_faults.retry_ms)
        values = (
            out.persist,
            replica.gated() if out.messages else out.messages,
            out.apply,
            out.read_ready,
            out.resolved,
            out.role,
            due_ms,
            out.read_lost,
            out.send_snapshot,
            out.install,
            out.transferred,
            soon_ms,
        )
        return new(RaftOutput, values)


def _earlier(due_ms: int | None, other_ms: int) -> int:
    return other_ms if due_ms is None else min(due_ms, other_ms)
