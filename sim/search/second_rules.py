"""The rules of release 0.2.0, planted: the search must refute them.

Ids come before addresses: a stranger counts as a member that is down. A first member that began
alone gives way to any cluster that lists it, whatever clients have written to it.
"""

from core.cluster.incarnations import Claim, Standing
from sim.search.shell import Shell
from sim.search.states import Node


class SecondShell(Shell):
    """A member of release 0.2.0."""

    is_remote = False

    def _own(self, node: Node) -> Claim:
        own = super()._own(node)
        return own._replace(has_writes=False) if own.began_alone else own

    def meet(self, node: Node, other: Node, *, is_answer: bool, is_bound: bool) -> Node:
        """Hear a stranger only if a first member is dialled under its own member id."""
        dialler, acceptor = (node, other) if is_answer else (other, node)
        is_meant = dialler.disk.log.tokens.get(acceptor.id) == acceptor.disk.ids.token
        has_log = self.own(dialler).standing >= Standing.UNNAMED
        if self.own(acceptor).began_alone and is_meant and has_log:
            return super().meet(node, other, is_answer=is_answer, is_bound=is_bound)
        return node
