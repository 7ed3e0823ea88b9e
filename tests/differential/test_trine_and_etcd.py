"""Trine, etcd and the oracle give the same answers, and an oracle with a planted error does not.

All share one recording of etcd, which takes most of the time.

TRINE_ENDPOINT names a running member with an empty store and no other clients; without it the tests
start one from this checkout.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from sim.etcd_oracle.oracle import Oracle
from tests.differential import peers, trine
from tests.differential.operations import described
from tests.differential.planted import PLANTED
from tests.differential.play import (
    Recording,
    Start,
    is_told_apart,
    played_on_oracle,
    played_on_peer,
    recorded,
    report,
    shrunk_report,
)
from tests.differential.trace import Trace, shown


@contextmanager
def given_member(_: Path) -> Iterator[str]:
    """Yield the address of the member that TRINE_ENDPOINT names."""
    yield os.environ["TRINE_ENDPOINT"]


@pytest.fixture(scope="module")
def start_trine() -> Start:
    return given_member if "TRINE_ENDPOINT" in os.environ else peers.trine


@pytest.fixture(scope="module")
def recording_of_trine(start_trine: Start, sequence_seed: int, sequence_size: int) -> Recording:
    """Return a sequence of all that Trine serves, with Trine's answers."""
    return recorded(start_trine, trine.DIALECT, seed=sequence_seed, size=sequence_size)


def test_the_oracle_answers_as_etcd_does(
    recording: Recording, start_etcd: Start, shrink: bool
) -> None:
    names = ("oracle", "etcd")
    difference = report(recording.operations, recording.expected, recording.answered, names)
    if difference and shrink:
        difference = shrunk_report(start_etcd, recording, names)
    assert not difference, difference


def test_every_refusal_and_every_kind_of_compare_is_met_often(
    recording: Recording, capsys: pytest.CaptureFixture[str]
) -> None:
    with capsys.disabled():
        print(f"\n{recording.statistics.table()}")
    assert recording.statistics.lacking() == []


def test_a_third_of_all_reads_is_of_the_past(recording: Recording) -> None:
    assert recording.statistics.historical_share >= 0.3


@pytest.mark.parametrize("planted", PLANTED, ids=lambda planted: planted.__name__)
def test_a_planted_mistake_differs_from_etcd(planted: type[Oracle], recording: Recording) -> None:
    release = recording.dialect.oracle().release
    assert is_told_apart(planted(release), recording.operations, recording.answered)


@pytest.mark.full
def test_trine_answers_as_the_oracle_does(
    recording_of_trine: Recording, start_trine: Start, shrink: bool
) -> None:
    told = report(
        recording_of_trine.operations,
        recording_of_trine.expected,
        recording_of_trine.answered,
        ("oracle", "trine"),
    )
    if told and shrink:
        told = shrunk_report(start_trine, recording_of_trine, ("oracle", "trine"))
    assert not told, told


@pytest.mark.full
def test_the_sequence_for_trine_meets_everything_often(recording_of_trine: Recording) -> None:
    assert not recording_of_trine.statistics.lacking()
    assert recording_of_trine.statistics.historical_share >= 0.3


@pytest.mark.full
@pytest.mark.skipif("TRINE_ENDPOINT" in os.environ, reason="needs a second empty store")
def test_trine_answers_as_etcd_does(recording: Recording, start_trine: Start) -> None:
    """Trine may differ from etcd where the model of Trine differs from the model of etcd."""
    operations = recording.operations
    answered = played_on_peer(start_trine, operations, trine.TrineOracle())
    ours = played_on_oracle(trine.TrineOracle(), operations)
    told = report(operations, ours, answered, ("oracle", "trine"))
    assert not told, told
    assert not unexcused(recording, ours, answered)


def unexcused(recording: Recording, ours: Trace, trine_said: Trace) -> str:
    """Return the places where Trine and etcd differ though their oracles agree; else nothing."""
    outcomes = zip(
        ours.outcomes,
        recording.expected.outcomes,
        trine_said.outcomes,
        recording.answered.outcomes,
        strict=True,
    )
    for i, (our, their, trine_outcome, etcd_outcome) in enumerate(outcomes):
        if our == their and trine_outcome != etcd_outcome:
            return (
                f"operation {i}: {described(recording.operations[i])}\n"
                f"  trine: {shown(trine_outcome)}\n  etcd: {shown(etcd_outcome)}"
            )
    return ""
