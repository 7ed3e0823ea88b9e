"""A short seeded run finds nothing in this build, and each verdict finds its planted bug."""

import re
import sys
from itertools import count
from pathlib import Path

import pytest

from tests.entrances import drawing, watchdog
from tests.entrances.catalogue import ENTRANCES
from tests.entrances.findings import FindingError, Verdict
from tests.entrances.plans import Plan
from tests.entrances.report import Tally
from tests.entrances.run import Options, run
from tests.entrances.scene import Scene
from tests.support.members import CHECKOUT

pytestmark = pytest.mark.full

SEED = 1
LIGHT_SEED = 4187
"""Its batches 1 and 4 have no large requests and no endless queries, which take seconds each."""
PATIENT_S = 45.0
"""A loaded machine makes writes wait too: the limit of 2 s is for the long run."""


def ran(**options: object) -> Tally:
    tally = Tally()
    usual = {"seed": SEED, "batches": 1, "write_limit": PATIENT_S, "batch_seconds": 600}
    run(Options(**usual | options), tally, print)
    return tally


def with_bug(directory: Path, bug: str) -> Path:
    program = directory / "trine"
    program.write_text(
        f"#!/bin/sh\nexport PYTHONPATH={CHECKOUT} TRINE_WIRE=python\n"
        f'exec {sys.executable} -m tests.entrances.planted {bug} "$@"\n'
    )
    program.chmod(0o700)
    return program


def test_every_entrance_of_a_cluster_without_users_is_reached_and_withstands() -> None:
    tally = ran(seed=LIGHT_SEED, first=4, steps=20)
    assert "\n".join(map(str, tally.findings)) == ""
    assert set(tally.outcomes) == set(ENTRANCES)
    pages = [told for each, told in tally.outcomes.items() if each.group == "Pages"]
    assert all(told["http 200"] + told["http 503"] for told in pages)


def test_a_cluster_with_users_withstands() -> None:
    tally = ran(seed=LIGHT_SEED, first=1, steps=70)
    assert "\n".join(map(str, tally.findings)) == ""
    outcomes = {outcome for told in tally.outcomes.values() for outcome in told}
    assert {"grpc 0", "grpc 7"} <= outcomes, "some requests pass, and some lack the right"
    assert tally.writes > 0
    assert tally.by_tls["grpc 0"] + tally.by_tls["http 200"] > 0


def test_the_watchdog_interrupts_the_fuzzer_s_own_work_and_names_it() -> None:
    def endless() -> None:
        for _ in count():
            pass

    with pytest.raises(FindingError) as found, watchdog.limited(0.05):
        endless()
    assert (found.value.verdict, "in endless" in found.value.detail) == (Verdict.ENDLESS, True)


def test_a_member_that_ends_is_found_with_its_cause_and_its_replay(tmp_path: Path) -> None:
    program = with_bug(tmp_path, "raises_in_apply")
    (finding,) = ran(steps=0, trine=program, out=tmp_path).findings
    assert (finding.verdict, finding.cause.partition(" < ")[0], finding.replay) == (
        Verdict.ENDED,
        "ZeroDivisionError in core/apply/machine.apply",
        "python -m tests.entrances --seed=1 --first=0 --batches=1 --steps=0 --write-limit=45 "
        f"--batch-seconds=600 --trine={program}",
    )
    assert (tmp_path / "seed-1-batch-0" / "finding.txt").read_text() == f"{finding}\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "verdict", "place"),
    [
        ("raises_at_the_edge", Verdict.INTERNAL_ERROR, "grpc client /grpc.health.v1.Health/List"),
        ("trips_over_a_reset", Verdict.INTERNAL_ERROR, "handshake secure"),
        ("stalls", Verdict.SLOW_WRITE, "grpc client /grpc.health.v1.Health/List"),
        ("hoards", Verdict.MEMORY, "grpc client /grpc.health.v1.Health/List"),
        ("ignores_sigterm", Verdict.NOT_STOPPED, "stop"),
        ("spoils_metrics", Verdict.CHORE_FAILED, "scrape"),
        ("logs_another_put", Verdict.DIFFERENT, "comparing"),
        ("loses_a_put", Verdict.LOST_WRITE, "reading"),
    ],
)
def test_each_other_verdict_finds_its_bug(
    tmp_path: Path, bug: str, verdict: Verdict, place: str
) -> None:
    (finding,) = ran(steps=0, trine=with_bug(tmp_path, bug), write_limit=7).findings
    assert (finding.verdict, finding.place[: len(place)]) == (verdict, place)


@pytest.mark.slow
def test_a_batch_ends_in_time_even_if_no_other_verdict_comes(tmp_path: Path) -> None:
    program = with_bug(tmp_path, "starts_for_ever")
    (finding,) = ran(trine=program, batch_seconds=1).findings
    assert (finding.verdict, finding.place) == (Verdict.ENDLESS, "founding")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "statement", "cause"),
    [
        ("sql_writes_files", rb'0; ATTACH [^"]*DELETE FROM w', "a file that it named"),
        ("sql_writes_stores", rb"0; ATTACH '[^']*state-1.db' AS", "a member's store"),
    ],
)
def test_sql_that_writes_is_found(tmp_path: Path, bug: str, statement: bytes, cause: str) -> None:
    scene = Scene(tmp_path, (40_001, 40_002), (100_000,) * 3)

    def has_it_in_its_tour(seed: int) -> bool:
        tour = drawing.requests(Plan.of(seed, 0, steps=0), lambda: scene)
        return any(re.search(statement, each.data) for each in tour)

    seed = next(filter(has_it_in_its_tour, count()))
    (finding,) = ran(seed=seed, steps=0, trine=with_bug(tmp_path, bug)).findings
    assert (finding.verdict, finding.cause) == (Verdict.SQL_WROTE, cause)
