"""Logs what an operator needs to retrace an incident: leaders, campaigns and changes of members."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from core.model.members import Member, MemberRole
from core.node import Node
from net.event_loop.driver import Driver
from net.observe.telemetry import Logger
from net.raft.causes import Cause, ElectionRecord

CAMPAIGNS_AGAIN_MS: Final = 30_000
"""While there is no leader, failed campaigns are summed up at this interval."""


class ClusterLog:
    """Writes the lines of one running member."""

    def __init__(self, log: Logger, driver: Driver) -> None:
        self._log = log
        self._driver = driver
        self._members: Mapping[int, Member] = dict(driver.node.state.members)
        driver.member_tables.clear()
        # The port of the engine does not require a record.
        self._record: ElectionRecord | None = getattr(driver.engine, "election_record", None)
        self._logged_campaigns = 0
        self._campaigns_due_ms = 0

    def on_leader(self, before: int, leader: int, term: int) -> None:
        """Log a change of the leader with its reason."""
        log_leader(self._log, self._driver.node, before, leader, term, self._reason(before))
        if self._record is not None:
            self._logged_campaigns, self._campaigns_due_ms = self._record.failed_campaigns, 0

    def on_news(self) -> None:
        """Log the changes of members and the failed campaigns since the last call."""
        tables = self._driver.member_tables
        while tables:
            index, members = tables.popleft()
            voters = _labels(each for each in members.values() if each.votes)
            for message, member in member_changes(self._members, members):
                fields = {
                    "member": f"{member.id:x}",
                    "member-name": member.name,
                    "role": MemberRole(member.role).name.lower().replace("_", "-"),
                    "peer-urls": member.peer_urls,
                }
                self._log.info(message, **fields, voters=voters, index=index)
            self._members = members
        if self._record is not None and self._record.failed_campaigns > self._logged_campaigns:
            self._log_campaigns(self._record.failed_campaigns)

    def _log_campaigns(self, failed: int) -> None:
        node = self._driver.node
        if node.now_ms < self._campaigns_due_ms:
            return
        voters = [each for each in node.state.members.values() if each.votes]
        others = (each for each in voters if each.id != node.config.member_id)
        # One failure is usual while members start, and after a split vote.
        write = self._log.warn if self._campaigns_due_ms else self._log.info
        write(
            "campaign failed: no majority voted for this member",
            campaigns=failed - self._logged_campaigns,
            term=self._driver.engine.role.term,
            voters=_labels(voters),
            unreachable=_labels(e for e in others if not node.membership.contacts.is_linked(e.id)),
        )
        self._logged_campaigns, self._campaigns_due_ms = failed, node.now_ms + CAMPAIGNS_AGAIN_MS

    def _reason(self, before: int) -> str:
        if self._record is None:
            return ""
        node, cause = self._driver.node, self._record.cause
        if cause is Cause.TRANSFER and before == node.config.member_id:
            if not node.hand_over.has_room:
                return f"{cause}: {Cause.DISK_FULL}"
            if node.config.avoids_leading:
                return f"{cause}: this member runs with --avoid-leading"
        return cause.value


def log_leader(
    log: Logger, node: Node, before: int, leader: int, term: int, reason: str = ""
) -> None:
    """Log that the leader is no longer `before`, in the words of etcd's Raft; 0 is no leader."""
    names = {member.id: member.name for member in node.state.members.values()}
    fields: dict[str, object] = {"term": term}
    for field, member in (("leader", leader), ("previous-leader", before)):
        if member:
            fields |= {field: f"{member:x}", f"{field}-name": names.get(member, "")}
    if reason:
        fields["reason"] = reason
    message = "lost leader" if not leader else "changed leader" if before else "elected leader"
    log.info(message, **fields)


def member_changes(
    before: Mapping[int, Member], after: Mapping[int, Member]
) -> Iterator[tuple[str, Member]]:
    """Yield the message and the member of each change between two member tables."""
    for gone in sorted(before.keys() - after.keys()):
        yield "removed member", before[gone]
    for _, new in sorted(after.items()):
        if (old := before.get(new.id)) is None:
            yield "added member", new
            continue
        if old.incarnation not in (0, new.incarnation):
            yield "replaced the data directory of a member", new
        if old.votes != new.votes:
            yield "promoted member" if new.votes else "demoted member", new
        elif old.role != new.role or old.peer_urls != new.peer_urls:
            yield "updated member", new


def _labels(members: Iterable[Member]) -> list[str]:
    return sorted(each.name or f"{each.id:x}" for each in members)
