"""Raft's log in memory."""

from net.raft.log import RaftLog
from net.raft.replicator import Entry


def test_only_indexes_after_the_base_have_entries():
    log = RaftLog((4, 1), [entry := Entry(5, 1, b"a")])
    assert [log.entry_at(index) for index in (4, 5, 6)] == [None, entry, None]
