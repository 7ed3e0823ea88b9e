"""What the parts of `core.node.Node` read of it. Only the node changes these attributes."""

from typing import Protocol

from core.model.settings import NodeConfig
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from core.quotas.prefix_quotas import PrefixQuotas
from core.quotas.room import Room


class NodeView(Protocol):
    """A snapshot replaces `state` and `counts`, so no part keeps them."""

    state: State
    counts: PageCounts
    config: NodeConfig
    quotas: PrefixQuotas
    room: Room
    leading_term: int
    leader: int
    now_ms: int
