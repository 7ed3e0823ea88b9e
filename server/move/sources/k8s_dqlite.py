"""k8s-dqlite as the source of a move: kine's table, in a copy that follows the node's Raft log.

Rule: the node is stopped only when the nodes that run beside it are no quorum. From then on its log
has every acknowledged write, and its end is the end of all writes.
"""

from net.backup.dqlite_directory import Replica
from server.client.calls import Access
from server.client.k8s_dqlite import listens, own_node, replica_of
from server.move.running_etcd import MoveError
from server.move.sources.kine import Rows, RunningKine


class RunningK8sDqlite(RunningKine):
    """See `Running` for the methods."""

    def __init__(self, access: Access, directory: str, *, drops_history: bool = False) -> None:
        super().__init__(access, directory, drops_history=drops_history)
        self._id, self._address = own_node(directory)
        self._replica: Replica | None = None
        self._voters: set[int] = set()
        """The voters when the way for the fence was free."""

    def check(self) -> str:
        revision = self.newest()
        if not listens(self._address):
            raise MoveError(f"no k8s-dqlite runs on {self._files}: give the source's --storage-dir")
        return f"k8s-dqlite, node {self._address}, revision {revision}"

    def obstacle(self) -> str:
        assert self._replica is not None, "the fence follows a copy"
        nodes = self._replica.nodes
        voters = {node.id for node in nodes if node.is_voter}
        if self._id not in voters:
            raise MoveError(f"{self._address} is no voter: run the move on a node that is one")
        if self._is_running:
            self._voters = voters
        elif voters != self._voters:
            return "the voters changed"
        # A node that stops hands its vote to any other, and one that is cut off may still run.
        others = [each.address for each in nodes if each.id != self._id]
        running = [address for address in others if listens(address) is not False]
        excess = len(running) - len(voters) // 2
        if excess <= 0:
            return ""
        return (
            f"the other nodes can take writes without this one: stop and disable k8s-dqlite on "
            f"{excess} of {', '.join(running)}"
        )

    def writer(self) -> str | None:
        return None if listens(self._address) is False else f"the node {self._address}"

    def rest(self) -> Rows:
        yield from super().rest()
        if obstacle := self.obstacle():
            raise MoveError(f"the fence does not hold, since {obstacle}")

    def _database(self, path: str) -> str:
        self._replica = replica_of(self._files, self._id, path, is_running=self._is_running)
        if self._is_running:
            self._compare(path)
        return path

    def _new(self) -> Rows:
        assert self._replica is not None, "changes follow a copy"
        self._replica.advance(is_running=self._is_running)
        return super()._new()
