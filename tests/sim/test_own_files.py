"""The files that the documents print run as described, and a mistake in one is named."""

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen.main import jepsen
from sim.batches import fuzzing
from sim.generation.plan_file import read_plan
from sim.main import sim
from sim.plans.fault_kinds import ALL_POINTS

ROOT = Path(__file__).parents[2]
BLOCKS = re.findall(r"```\w+\n(.*?)```", (ROOT / "docs/YOUR_OWN_TESTS.md").read_text(), re.S)
PLAN, HISTORY, EDN, ELECTION, FENCE = BLOCKS


@pytest.fixture(autouse=True)
def outside_the_checkout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def told(words, code, tool=sim):
    result = CliRunner().invoke(tool, words.split(), catch_exceptions=False)
    assert result.exit_code == code, result.output
    return result.output


def test_a_plan_runs_with_many_seeds_and_a_failing_one_is_replayed():
    Path("p.jsonl").write_text(PLAN)
    out = told("run --plan p.jsonl --start 5 --seeds 6 -j1 --bug any_member_answers_reads", 1)
    kept = re.search(r"trine sim replay (\S+)", out)[1]
    assert read_plan(Path(kept)).items == read_plan(Path("p.jsonl")).items
    assert f"FAIL seed {read_plan(Path(kept)).seed} linear/" in out
    assert "FAIL linear/" in told(f"replay {kept}", 1)


def test_a_plan_is_repeated_and_merged_but_not_resumed_after_a_change():
    Path("p.jsonl").write_text(PLAN)
    command = "run --plan p.jsonl --seeds 2 -j1 --unseed 50 --resume batch"
    assert "6 operations, 2 faults, 1 run again" in told(command, 0)
    assert "6 operations" in told("merge batch", 0)
    Path("p.jsonl").write_text(PLAN.replace("new", "newer"))
    assert "has a batch with --plan" in told(command, 2)


@pytest.mark.parametrize(
    ("right", "wrong", "words"),
    [
        ('"members"', '"nodes"', ":1: unknown option 'nodes'; known: members"),
        ('"members":3', '"engine":"paxos"', ":1: unknown engine 'paxos'; known: .*raft"),
        ('"members":3', '"bug":"zzz"', ":1: unknown planted bug"),
        ("isolate", "kill", ":3: unknown fault 'kill'; known: .*crash"),
        ("script.ask", "ask", ":2: unknown operation .*known: .*script.ask"),
        ("Range", "Get", ":5: .*known: Range, Put"),
        ('"old"', "7", r":2: .*Put takes \[key, value"),
        ("[3200", "\n[6000", ":4: isolate at 6000 ms is after the end"),
        ('"isolate",{', '"crash_at",{"point":"persist","hits":1,"down_ms":1,"survival":"all",',
         ":3: .*known: persist.before"),
    ],
)  # fmt: skip
def test_a_mistake_in_a_plan_gets_its_line_and_the_choices(right, wrong, words):
    Path("p.jsonl").write_text(PLAN.replace(right, wrong))
    assert re.search(words, told("run --plan p.jsonl --seeds 1", 2))


def test_a_plan_can_name_every_faultpoint_of_a_member():
    source = "".join(path.read_text() for path in (ROOT / "net").rglob("*.py"))
    points = re.findall(r'faultpoint\("([\w.]+)"', source)
    points += [f"{kind}.after" for kind in re.findall(r'\bJob\("(\w+)"', source)]
    assert set() < set(points) <= set(ALL_POINTS)


def test_the_small_plan_of_reading_a_seed_fails_as_the_page_says():
    page = (ROOT / "docs/READING_A_SEED.md").read_text()
    Path("p.jsonl").write_text(re.search(r'\{"plan".*?\n\n', page, re.S)[0])
    assert "FAIL linear/stale-read" in told("replay p.jsonl", 1)


def test_a_user_who_interrupts_the_shrinking_has_seen_the_failure(monkeypatch):
    def interrupted(_):
        raise KeyboardInterrupt

    monkeypatch.setattr(fuzzing, "shrunk", interrupted)
    out = told("fuzz watches --bug progress_requests_are_ignored", 1)
    assert re.search(r"watches: seed \d+ fails: .*progress.*\n.*trine sim fuzz watches", out)


@pytest.mark.parametrize("tool", [sim, jepsen])
def test_both_tools_judge_a_history_written_by_hand(tool):
    sound = HISTORY.replace("[],0", '[{"Kv":["k","a",2,2,1]}],1')
    unknown = sound.replace('"ok"', '"info"', 1).replace('"PutDone":[2]', '"Unknown":["late"]')
    for text, code, words in (
        (HISTORY, 1, "FAIL"),
        (sound, 0, "clean|pass"),
        (unknown, 0, "clean|pass"),
        (sound.replace("[2", "[1002").replace("2,2,1", "2,1002,2"), 0, "clean|pass"),
        (sound.replace("[2", "[1002"), 1, "FAIL"),
        (sound.replace('"Range"', '"Get"'), 2, "line 4: .*known: Range, Put"),
    ):
        Path("h.jsonl").write_text(text)
        assert re.search(words, told("check h.jsonl", code, tool))


@pytest.mark.parametrize(
    ("pattern", "other", "code", "words"),
    [
        (":timeout", "#error {:at (a.b 1.5)}", 0, "3 operations, 1 registers: clean"),
        ("^", "{:process :nemesis, :value #{1}}\n; a note\n", 0, ": clean"),
        (":value 2", ":value 1", 0, ": clean"),
        (r":value (\w+|\[.*?\])", r":value [7 \1]", 0, "1 registers: clean"),
        (r"(\d)(, :f \S+ :value )(\w+|\[.*?\])", r"\1\2[\1 \3]", 1, "2 registers: not clean"),
        (":value 2", ":value nil", 1, "line 6: found nil, but the register held 1 or 2"),
        (":info", ":fail", 1, "line 6: found 2"),
        (":cas", ":add", 2, "line 3: unknown :f :add; known: :read"),
        (":ok, :process 1", ":ok, :process 2", 2, "line 6: process 2 has no open call"),
        (":ok", ":info", 2, "nothing to check"),
    ],
)
def test_jepsens_registers_are_judged(pattern, other, code, words):
    Path("h.edn").write_text(re.sub(pattern, other, EDN))
    assert words in told("check h.edn", code, jepsen)


def test_the_election_fails_is_drawn_and_passes_with_its_fence(tmp_path):
    Path("election.py").write_text(ELECTION)
    Path("fenced.py").write_text(ELECTION.replace("guard = ()", FENCE))
    out = told("run --workload election.py --until-bug --seeds 20 -j1", 1)
    plan = re.search(r"trine sim replay (\S+)", out)[1]
    assert "FAIL workload/broken" in told(f"replay {plan} --html e.html", 1)
    assert "an old leader overwrote" in Path("e.html").read_text()
    told(f"replay {plan} --workload fenced.py", 0)
    check = f"check {plan.replace('.plan.', '.history.')}"
    for tool in (sim, jepsen):
        assert "add --workload election.py" in told(check, 2, tool)
        assert "workload/broken" in told(f"{check} --workload election.py", 1, tool)


@pytest.mark.parametrize(
    ("command", "right", "wrong", "words"),
    [
        ("run", "GUARANTEE", "PROMISE", "must define the string GUARANTEE"),
        ("run", "won(result):", "won(result)", "SyntaxError.*line 11"),
        ("run -j1", "guard = ()", "assert False", "w.py:22: AssertionError"),
        ("replay 0 --tier 2", "str(number)", "number", "w.py:19: TypeError.*steps: Ask"),
        ("replay 0", "history.calls", "history.cals", "w.py:28: AttributeError"),
    ],
)
def test_a_mistake_in_a_workload_is_no_verdict(tmp_path, command, right, wrong, words):
    Path("w.py").write_text(ELECTION.replace(right, wrong))
    assert re.search(words, told(f"{command} --members 1 --workload {tmp_path}/w.py", 2))


@pytest.mark.slow
def test_the_election_fails_on_real_processes_too():
    Path("election.py").write_text(ELECTION)
    command = "run --workload election.py --loopback --members 1 --time 10 --rate 20 --seed 1"
    assert re.findall(r"(?m)^FAIL (\S+)", told(command, 1, jepsen)) == ["workload/broken"]
