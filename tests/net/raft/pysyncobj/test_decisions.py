"""With pysyncobj's decisions an engine does what the golden scripts say, and passes the fuzzer."""

import pytest

from net.raft import pysyncobj
from sim.fuzzers.catalogue import fuzz
from sim.fuzzers.consensus import raft_conduct
from sim.fuzzers.consensus.raft import RaftFuzzer
from tests.support.raft_scripting import SCRIPTS, play

DIFFERENCES = {
    # It does not answer a candidate's second request in one term.
    "elections": ("3->1 RequestVoteResponse term=2\n", ""),
    # It tells the followers of each commit at once.
    "transfer": (
        "3: applies 8/4 b\n3: applies 9/4 c\n1,2: applies 8/4 b, 9/4 c\n",
        "1,2,3: applies 8/4 b\n1,2,3: applies 9/4 c\n",
    ),
}


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_a_script_observes_the_same(path) -> None:
    expected = path.read_text().replace(*DIFFERENCES.get(path.stem, ("", "")))
    assert play(path, pysyncobj.decisions) == expected


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(range(4), marks=pytest.mark.full),
        pytest.param(range(4, 120), marks=pytest.mark.slow),
    ],
)
def test_the_fuzzer_finds_nothing(seeds: range, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RaftFuzzer, "MAKE", pysyncobj.decisions)
    monkeypatch.setattr(raft_conduct, "MESSAGE_BYTES", 1 << 20)  # The library has its own limit.
    assert {seed: broken for seed in seeds if (broken := fuzz("raft", seed).broken)} == {}
