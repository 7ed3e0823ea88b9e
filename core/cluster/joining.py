"""Whether a new member has received enough of its cluster's data to serve it."""

from core.model.settings import NodeConfig
from core.mvcc.state import State


def has_joined(state: State, config: NodeConfig, leader: int) -> bool:
    """Whether the state has reached the entry that admitted this data directory.

    `leader` is 0 if none is known. An empty member then cannot tell a new cluster from a lost disk.
    """
    if leader == config.member_id:
        return True
    if not state.applied_index or (state.revision == 1 and not leader):
        return False
    own = state.members.get(config.member_id)
    return not state.members if own is None else own.incarnation in (0, config.incarnation)
