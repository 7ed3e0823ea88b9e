"""Messages that no correct member sends, given to the engines of a cluster that has settled.

They end a run of the fuzzer `raft`, because they break the rules that hold for all other steps.
"""

from typing import Final

from net.raft import replicator as raft
from net.raft.dispatch import TERMS_AHEAD_MAX
from net.raft.messages import AppendEntries, HigherTerm, encode
from net.raft.replicator import Replicator
from sim.fuzzers.consensus.raft_cluster import RaftCluster
from sim.fuzzers.consensus.raft_conduct import TIMING
from sim.fuzzers.fuzzer import same

_STRANGER: Final = 9


def check_forgeries(cluster: RaftCluster, number: int, engine: Replicator) -> None:
    """Check a member that leads or follows. `engine` is its own, without the checks of steps."""
    _check_refusals(cluster, number, engine)
    _check_other_history(cluster, engine)


def _check_refusals(cluster: RaftCluster, number: int, engine: Replicator) -> None:
    """Each of these is counted, and changes nothing. A second leader of the term is reported."""
    role = engine.role
    forged = (
        raft.Receive(_STRANGER, b"\xff"),
        raft.Receive(_STRANGER, encode(HigherTerm(role.term + TERMS_AHEAD_MAX + 1))),
        raft.Receive(number, encode(HigherTerm(role.term + 1))),
        raft.Receive(_STRANGER, encode(AppendEntries(role.term, 0, 0, 0, 1, ()))),
    )
    for count, given in enumerate(forged, 1):
        engine.step(cluster.now_ms, [given])
        same("refused messages, and role", (engine.refused_frames, engine.role), (count, role))
    same("its rival", (engine.rival, engine.is_contradicted), (_STRANGER, False))
    engine.step(cluster.now_ms, [raft.LinkDown(_STRANGER)])
    same("its rival without a link", engine.rival, 0)


def _check_other_history(cluster: RaftCluster, engine: Replicator) -> None:
    """A quorum that lost committed entries gets none replaced, and the member reports it."""
    index, term, refused = engine.commit_index, engine.role.term + 9, engine.refused_frames
    landmarks = [(at, cluster.log[at - 1].term) for at, _ in engine.landmarks]
    same("its landmarks", (list(engine.landmarks), landmarks[-1][0]), (landmarks, index))
    data = encode(AppendEntries(term, index, term, index, 1, ()))
    for elections in range(4):
        assert not engine.is_contradicted, "it gives up its log early"
        now_ms = cluster.now_ms + elections * TIMING.election_ms
        engine.step(now_ms, [raft.Receive(_STRANGER, data)])
    found = engine.is_contradicted, engine.rival, engine.refused_frames - refused
    same("contradicted, by whom, and how often", found, (True, _STRANGER, 4))
    assert engine.role.term < term, "it follows another history"
