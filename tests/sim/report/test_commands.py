"""The commands that write reports, and the example of docs/READING_A_SEED.md."""

import json
import re
from pathlib import Path

import pytest
from attrs import evolve
from click.testing import CliRunner

from core.lease.lessor import Lessor
from server.main import cli
from sim.batches.task import Found
from sim.batches.trial import Trial, attempt
from sim.environment.swapping import swapped
from sim.generation.plan_file import read_plan, write_plan
from sim.plans.plan import Item, Options, Plan
from sim.report import replay
from tests.support.browser import Document
from tests.support.sources import CHECKOUT

PLAN = CHECKOUT / "docs/reports/stale-read.plan.jsonl"
PAGE = (CHECKOUT / "docs/READING_A_SEED.md").read_text(encoding="utf-8")


def test_a_replay_draws_its_picture_and_says_how_to_get_it_again(tmp_path: Path) -> None:
    drawn = tmp_path / "run.html"
    done = CliRunner().invoke(cli, ["sim", "replay", str(PLAN), "--html", str(drawn)])
    assert done.exit_code == 1, done.output
    assert f"report: {drawn}" in done.output
    document = Document.of(drawn.read_text(encoding="utf-8"))
    assert "linear/stale-read" in document.one("h1").text
    assert document.one("pre", id="replay").text == f"trine sim replay {PLAN} --trace"


def test_the_lines_before_a_verdict_are_those_of_its_conflict_and_name_lowered_limits() -> None:
    output = CliRunner().invoke(cli, ["sim", "replay", str(PLAN)]).output
    tail = [line.split()[1:4] for line in output.partition("\nFAIL")[0].splitlines()[1:]]
    calls = re.findall(r"- call (\d+),", output)
    assert [(kind, fact) for _, kind, fact in tail if fact.startswith("call=")] == [
        (kind, f"call={call}") for call in calls for kind in ("client", "answer")
    ]
    assert "net" not in {place for place, _, _ in tail}
    assert "\n    this run had: deltas of every value; bulk deletion" in output


def test_a_plan_whose_fuzzer_fails_is_drawn_and_shrunk_as_that_fuzzers_run(tmp_path: Path) -> None:
    plan, drawn, small = tmp_path / "plan.jsonl", tmp_path / "run.html", tmp_path / "small.jsonl"
    options = Options(members=1, engine="raft", duration_ms=1, bug="snapshots_keep_old_hashes")
    write_plan(plan, Plan(0, evolve(options, fuzzers=("hashes",))))
    CliRunner().invoke(cli, ["sim", "replay", str(plan), "--html", str(drawn)])
    document = Document.of(drawn.read_text(encoding="utf-8"))
    assert document.one("h1").text.startswith("fuzzer hashes, seed 0 with planted bug")
    assert "installs a snapshot" in document.one("pre", id="failed").text
    done = CliRunner().invoke(cli, ["sim", "shrink", str(plan), "-o", str(small)])
    assert (done.exit_code, "shrunk to " in done.output, small.exists()) == (1, True, False)


def test_a_shrinking_that_is_stopped_leaves_the_smallest_plan_so_far(tmp_path: Path) -> None:
    plan, small, tried = read_plan(PLAN), tmp_path / "small.jsonl", []

    def stopping(candidate: Plan, *, tier: int) -> Trial:
        if len(tried) == 3:
            raise KeyboardInterrupt
        tried.append(candidate)
        return Trial(candidate, None, (Found("linear", "linear/stale-read", "", time_us=1000),))

    with swapped(replay, "attempt", stopping), pytest.raises(KeyboardInterrupt):
        replay.shrink_plan(plan, tier=1, out=str(small), say=print)
    assert read_plan(small) == tried[-1] != plan


@pytest.mark.parametrize("method", ["__init__", "tick"], ids=["at a start", "in a turn"])
def test_any_exception_of_the_product_is_a_verdict_with_its_place(method: str) -> None:
    def failing(*_: object, **__: object) -> None:
        raise LookupError("no")

    with swapped(Lessor, method, failing):
        found = attempt(read_plan(PLAN)).found[-1]
    assert found.klass == "invariant/assertion"
    assert found.why.startswith("a member would end with LookupError('no') in ")


def test_a_replay_tells_its_trace_with_a_column_a_member() -> None:
    done = CliRunner().invoke(cli, ["sim", "replay", str(PLAN), "--status"])
    lines = done.output.splitlines()
    assert lines[0].split() == ["seconds", "event", "m0", "m1", "m2"]
    assert any(re.search(r"\+ isolate +on m1", line) for line in lines)
    assert any("L t2" in line for line in lines)


@pytest.mark.full
def test_a_batch_draws_its_picture(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    command = ["sim", "run", "--seeds", "2", "-j", "1", "--unseed", "0", "--html", "batch.html"]
    done = CliRunner().invoke(cli, [*command, "--fuzz", "10"])
    assert "report: batch.html" in done.output, done.output
    document = Document.of((tmp_path / "batch.html").read_text(encoding="utf-8"))
    assert document.one("h1").text.startswith("2 seeds from 0, both tiers")
    assert "read, linearizable" in document.one("svg", id="marks").text


def test_the_small_plan_of_the_page_fails_as_the_page_says() -> None:
    lines = re.findall(r"^    (\[\d+,\".*\])$", PAGE, re.MULTILINE)
    assert len(lines) == 3
    items = tuple(Item(*json.loads(line)) for line in lines)
    options = Options(
        engine="raft",
        duration_ms=2250,
        clients=1,
        watchers=0,
        link_ms=0,
        snapshot_entries=0,
        faults=("partition",),
        bug="any_member_answers_reads",
    )
    trial = attempt(Plan(10, options, items))
    assert [found.klass for found in trial.found] == ["linear/stale-read"]
    assert trial.found[0].why in PAGE
