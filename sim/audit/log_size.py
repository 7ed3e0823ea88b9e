"""Measures the log that an engine keeps, from what it asks its journal to append and to drop.

INV-LOG-BOUNDED   a member at rest keeps no more of its log than its settings allow, also of
                  entries that changed nothing
"""

from collections.abc import Iterable

from net.raft.replicator import Entry, RaftOutput


class LogSize:
    """The log of one life of a member."""

    def __init__(self, entries: Iterable[Entry]) -> None:
        self._sizes = {entry.index: len(entry.payload) for entry in entries}

    def step(self, out: RaftOutput) -> None:
        """Follow one step of the engine."""
        if out.install is not None:
            self._sizes.clear()
        for persist in out.persist:
            if persist.truncate_from is not None:
                self._keep(range(persist.truncate_from))
            self._sizes.update((entry.index, len(entry.payload)) for entry in persist.append)
            if persist.drop_to is not None:
                self._keep(range(persist.drop_to + 1, 1 << 62))

    def excess(self, bytes_max: int) -> str:
        """Return in words how the log exceeds a size; "" if it does not."""
        size_bytes = sum(self._sizes.values())
        words = f"keeps {len(self._sizes)} entries of {size_bytes} bytes, above {bytes_max}"
        return words if size_bytes > bytes_max else ""

    def _keep(self, indexes: range) -> None:
        self._sizes = {index: size for index, size in self._sizes.items() if index in indexes}
