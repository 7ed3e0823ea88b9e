"""The fuzzers pass on the product, repeat themselves, and are part of every batch."""

import re

import pytest
from click.testing import CliRunner

from core.apply import machine
from sim.environment.swapping import swapped
from sim.fuzzers.catalogue import fuzz
from sim.generation.plan_file import options_of
from sim.main import sim
from sim.plans.plan import FUZZERS, Options
from sim.planted import BUGS

FEWER = (
    "maintenance",
    "transfers",
    "greetings",
    "joins",
    "backups",
    "files",
    "console",
    "starts",
    "archive",
    *("retention", "snapshots", "rewinds", "takeovers", "inspections", "guards", "conversions"),
    *("rejoins", "rot", "checkpoints"),
)
COSTLY = ("store", "journal", "watches", "raft", "keys", "quotas", "undo", "users", "requests")
"""A seed of these takes over 0.1 s, so they run all their seeds only with --slow."""


@pytest.mark.full
@pytest.mark.parametrize("name", FUZZERS)
def test_a_fuzzer_passes_and_a_seed_repeats_its_steps(name, slow):
    seeds = 5 if name in FEWER else 8 if name in COSTLY and not slow else 20
    runs = [fuzz(name, seed) for seed in range(seeds)]
    assert [each.broken for each in runs] == [""] * len(runs)
    assert runs[3].lines() == fuzz(name, 3).lines() != runs[4].lines()


@pytest.mark.full
def test_an_entry_that_rots_between_its_sync_and_its_commit_was_durable():
    assert fuzz("maintenance", 2261582).broken == ""


def test_a_proposal_whose_response_a_snapshot_overtakes_has_an_outcome():
    assert fuzz("raft", 14099863).broken == ""


def test_a_vote_is_judged_by_the_request_of_its_own_term():
    assert fuzz("raft", 14099989).broken == ""


def test_a_vote_is_not_judged_by_entries_that_a_full_disk_took_back():
    assert fuzz("raft", 14100848).broken == ""


def test_a_member_that_was_cut_off_from_the_start_may_refuse_a_snapshot():
    assert fuzz("maintenance", 30761518).broken == ""


def test_each_fuzzer_has_a_planted_bug():
    assert {f"fuzzer/{name}" for name in FUZZERS} <= {bug.klass for bug in BUGS.values()}


def test_a_failed_seed_names_the_command_that_shows_all_its_steps():
    replayed = CliRunner().invoke(sim, "replay 2 --bug progress_requests_are_ignored")
    command = replayed.output.partition("all steps: trine sim ")[2].splitlines()[0]
    assert command == "fuzz watches --start 2 --trace --bug progress_requests_are_ignored"
    traced = CliRunner().invoke(sim, command)
    assert (replayed.exit_code, traced.exit_code) == (1, 1)
    assert traced.output.startswith("  WatchOpened(stream=stream 1")
    assert "answers to a progress request: found 0, expected 1" in traced.output


def test_a_failure_is_shrunk_to_the_steps_that_it_needs_and_they_fail_again(tmp_path):
    done = CliRunner().invoke(sim, "fuzz watches --bug progress_requests_are_ignored")
    steps = [line.partition(": ")[2] for line in done.output.splitlines() if " step " in line]
    assert (done.exit_code, steps) == (1, ["create", "request progress"])
    command = done.output.partition("shrunk to 2: trine sim ")[2].splitlines()[0]
    again = CliRunner().invoke(sim, f"{command} --html {tmp_path / 'run.html'}")
    assert done.output[done.output.index("FAIL") :] in again.output
    page = (tmp_path / "run.html").read_text()
    assert "✖ answers to a progress request: found 0, expected 1" in page
    assert CliRunner().invoke(sim, command.partition(" --bug")[0]).exit_code == 0


def test_any_exception_of_the_product_is_a_failure_with_its_place():
    class UnheardOfError(Exception):
        pass

    def failing(*_):
        raise UnheardOfError("no")

    with swapped(machine, "add_lease", failing):
        broken = fuzz("leases", 0).broken
    assert re.fullmatch(r"UnheardOfError\('no'\) in core/apply/machine.py:\d+ _grant", broken)


def test_steps_that_are_not_numbers_are_refused():
    done = CliRunner().invoke(sim, "fuzz leases --steps 3-5")
    said = "trine sim fuzz: --steps takes numbers with commas between them, not '3-5'\n"
    assert (done.exit_code, done.output) == (2, said)


def test_clean_seeds_are_reported():
    done = CliRunner().invoke(sim, "fuzz leases hashes --start 5 --seeds 3")
    assert done.output == "leases: seeds 5 to 7 pass\nhashes: seeds 5 to 7 pass\n"
    assert done.exit_code == 0


def test_an_unknown_fuzzer_is_refused():
    done = CliRunner().invoke(sim, "fuzz lease")
    assert done.exit_code == 2
    assert done.output == f"trine sim fuzz: unknown fuzzer 'lease'; known: {', '.join(FUZZERS)}\n"
    with pytest.raises(ValueError, match="fuzzers: 'catalogue' is not one of raft, keys"):
        options_of({"fuzzers": ["catalogue"]}, Options())
