"""A short seeded run finds nothing in this build, and each verdict finds its planted bug."""

import sys
from pathlib import Path

import pytest

from tests.entrances.catalogue import ENTRANCES
from tests.entrances.findings import Verdict
from tests.entrances.report import Tally
from tests.entrances.run import Options, run
from tests.support.members import CHECKOUT

pytestmark = pytest.mark.full

SEED = 1
LIGHT_SEED = 4187
"""Its batches 1 and 4 have no large requests and no endless queries, which take seconds each."""
PATIENT_S = 45.0
"""A loaded machine makes writes wait too: the limit of 2 s is for the long run."""


def ran(**options: object) -> Tally:
    tally = Tally()
    run(Options(**{"seed": SEED, "batches": 1, "write_limit": PATIENT_S, **options}), tally, print)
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


def test_a_member_that_ends_is_found_with_its_cause_and_its_replay(tmp_path: Path) -> None:
    program = with_bug(tmp_path, "raises_in_apply")
    (finding,) = ran(steps=0, trine=program, out=tmp_path).findings
    assert (finding.verdict, finding.cause.partition(" < ")[0], finding.replay) == (
        Verdict.ENDED,
        "ZeroDivisionError in core/apply/machine.apply",
        "python -m tests.entrances --seed=1 --first=0 --batches=1 --steps=0 --write-limit=45 "
        f"--trine={program}",
    )
    assert (tmp_path / "seed-1-batch-0" / "finding.txt").read_text() == f"{finding}\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "verdict", "place"),
    [
        ("raises_at_the_edge", Verdict.INTERNAL_ERROR, "grpc client /grpc.health.v1.Health/List"),
        ("stalls", Verdict.SLOW_WRITE, "grpc client /grpc.health.v1.Health/List"),
        ("hoards", Verdict.MEMORY, "grpc client /grpc.health.v1.Health/List"),
        ("ignores_sigterm", Verdict.NOT_STOPPED, "stop"),
        ("spoils_metrics", Verdict.CHORE_FAILED, "scrape"),
        ("loses_a_put", Verdict.LOST_WRITE, "reading"),
    ],
)
def test_each_other_verdict_finds_its_bug(
    tmp_path: Path, bug: str, verdict: Verdict, place: str
) -> None:
    (finding,) = ran(steps=0, trine=with_bug(tmp_path, bug), write_limit=7).findings
    assert (finding.verdict, finding.place[: len(place)]) == (verdict, place)
