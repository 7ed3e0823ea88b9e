"""Logs each change of the leader that a member sees, in the words of etcd's Raft."""

from core.node import Node
from net.observe.telemetry import Logger


def log_leader(log: Logger, node: Node, before: int, leader: int, term: int) -> None:
    """Log that the leader is no longer `before`; 0 is no leader."""
    names = {member.id: member.name for member in node.state.members.values()}
    fields: dict[str, object] = {"term": term}
    for field, member in (("leader", leader), ("previous-leader", before)):
        if member:
            fields |= {field: f"{member:x}", f"{field}-name": names.get(member, "")}
    message = "lost leader" if not leader else "changed leader" if before else "elected leader"
    log.info(message, **fields)
