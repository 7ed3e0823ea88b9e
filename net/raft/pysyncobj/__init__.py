"""Raft's decisions by the library pysyncobj, for `--raft-engine pysyncobj`."""

from net.raft.decisions import RaftDecisions
from net.raft.replica import Replica
from net.raft.roles.leader import Leader


def decisions(replica: Replica, leader: Leader) -> RaftDecisions:
    """Create the decisions of one engine: the `make` of a `RaftEngine`.

    Only this imports the library, and replaces its globals.
    """
    from net.raft.pysyncobj.wrapped import PysyncobjDecisions

    return PysyncobjDecisions(replica, leader)
