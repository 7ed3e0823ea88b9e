"""The mutation run: its changes, its judges, and its list of equivalent changes."""

import shutil
import tomllib
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

import pytest
from attrs import evolve

from sim.batches.covering import GROUPS
from sim.batches.rounds import PERCENT, runs_of
from sim.batches.runner import Batch
from tests.mutation.__main__ import EQUIVALENT, all_changes, drawn, modules, modules_of
from tests.mutation.batch import Surveyed, default_runs, reach_of
from tests.mutation.bench import CHECKOUT, Bench, UnsoundError, nearest
from tests.mutation.probes import HITS, probed
from tests.mutation.report import append_result, read_results, report_lines, result_of
from tests.mutation.rules import CLASSES, Change, changes_of, siblings_of

IMPORTS = Surveyed("", 0.0, {})
PRODUCT = '''\
"""A module."""


class Log:
    """A log."""

    first: int
    last: int
    is_full: bool

    def add(self, entry: bytes, disk: Disk) -> None:
        """Add an entry."""
        assert self.last >= 0, "not changed"
        if self.is_full or not entry:
            return
        for old in list(self.entries):
            if old == entry:
                break
        self.entries[self.last + 1] = entry
        disk.write(entry)
        disk.sync()

    def largest(self) -> int:
        """Return the largest entry."""
        return max(self.entries) if self.first < self.last else 0
'''
ONE_OF_EACH = {
    "boundary": "return max(self.entries) if self.first <= self.last else 0",
    "comparison": "if old != entry:",
    "condition": "if False or not entry:",
    "logic": "if self.is_full and not entry:",
    "off by one": "self.entries[self.last + 0] = entry",
    "branch": "if not (self.is_full or not entry):",
    "guard": "if False:",
    "order": "disk.write(entry)",
    "sync": "pass",
    "call": "pass",
    "assignment": "pass",
    "copy": "for old in self.entries:",
    "field": "self.entries[self.first + 1] = entry",
    "extreme": "return min(self.entries) if self.first < self.last else 0",
    "return": "return",
    "loop": "pass",
}


def test_every_class_has_a_change_of_one_or_two_lines() -> None:
    source = PRODUCT.encode()
    changes = changes_of("core/log.py", source, siblings_of([source]))
    made = {(change.kind, line[1:].strip()) for change in changes for line in added(change)}
    assert set(ONE_OF_EACH.items()) - made == set()
    assert {change.kind for change in changes} | {"constant"} == set(CLASSES)
    assert all(len(change.diff.splitlines()) <= 5 for change in changes)
    assert not [change for change in changes if "not changed" in change.diff]


def added(change: Change) -> Iterator[str]:
    """Yield the new lines of a change."""
    return (line for line in change.diff.splitlines() if line.startswith("+"))


def test_a_name_stays_when_code_moves() -> None:
    source = PRODUCT.encode()
    moved = source.replace(b"class Log", b"LIMIT = 1 + 1\n\n\nclass Log")
    names = [
        [change.name for change in changes_of("core/log.py", text, siblings_of([text]))]
        for text in (source, moved)
    ]
    assert names[0] == names[1]
    assert len(set(names[0])) == len(names[0])


TEST = """\
from core.steps import step, wide

def test_a_step_is_one_further():
    assert step(1) == 2
"""
STEPS = """\
def step(at):
    return at + 1

def wide(at):
    return at > 7
"""


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A checkout with one module, whose second function is not tested."""
    shutil.copytree(CHECKOUT / "tests/mutation", tmp_path / "tests/mutation")
    for path, text in (
        ("core/__init__.py", ""), ("core/steps.py", STEPS), ("tests/core/test_steps.py", TEST),
        ("pyproject.toml", ""),
    ):  # fmt: skip
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text, encoding="utf-8")
    return tmp_path


@pytest.mark.full
def test_a_tested_line_is_guarded_and_another_is_not(checkout: Path) -> None:
    changes = {c.kind: c for c in changes_of("core/steps.py", STEPS.encode(), {})}
    with Bench(checkout) as bench:
        found = {
            kind: bench.test(changes[kind], 10.0).caught_by for kind in ("off by one", "boundary")
        }
        assert bench.source_of("core/steps.py") == STEPS.encode()
    assert found == {
        "off by one": "tests/core/test_steps.py::test_a_step_is_one_further",
        "boundary": "",
    }


@pytest.mark.full
def test_a_test_that_always_fails_finds_nothing(checkout: Path) -> None:
    (checkout / "tests/core/test_steps.py").write_text("def test_it():\n    assert 0\n")
    change = changes_of("core/steps.py", STEPS.encode(), {})[0]
    with Bench(checkout) as bench, pytest.raises(UnsoundError, match="fails without any change"):
        bench.test(change, 10.0)


@pytest.mark.full
def test_the_simulator_finds_a_transaction_that_takes_the_wrong_branch() -> None:
    changes = all_changes(["core/apply/txn.py"])
    change = next(c for c in changes if c.kind == "extreme" and "all(" in c.diff)
    same = evolve(change, name=f"{change.name}:same", text=b"all")
    with Bench() as bench:
        reach = reach_of(change, bench.survey([change], 1.5), 10.0)
        assert "fuzzer/" in bench.simulate(change, reach, 10.0).caught_by
        assert bench.simulate(change, reach._replace(is_imported=True), 10.0).caught_by
        assert bench.simulate(same, reach, 0.1).caught_by == ""


def test_probes_count_the_values_for_which_a_change_matters() -> None:
    changes = changes_of("core/steps.py", STEPS.encode(), {})
    module = {}
    exec(probed(STEPS.encode(), changes), module)
    HITS.clear()
    assert [module["wide"](at) for at in (6, 7, 8)] == [False, False, True]
    counts = {change.kind: HITS[change.name] for change in changes}
    assert counts == {"off by one": 0, "boundary": 1, "comparison": 3}


def test_only_runs_of_the_batch_that_come_to_a_change_are_repeated() -> None:
    (change, *_) = changes_of("net/journal/steps.py", STEPS.encode(), {})
    runs = [Surveyed(f"2:{at}", 1.0, {change.name: hits}) for at, hits in enumerate((1, 0, 9, 5))]
    assert reach_of(change, [IMPORTS, *runs], 3.5) == (("2:2", "2:0"), False)


def test_the_runs_are_those_of_the_default_batch() -> None:
    tasks = [task for n in range(7) for task in Batch(tier=0, fuzz_percent=PERCENT).tasks_of(n)]
    runs = [
        f"{kind}:{seed}"
        for task in tasks
        for kind, seed in list(runs_of(task.seed, task.fuzzers)) or [(task.tier, task.seed)]
    ]
    assert list(islice(default_runs(), len(runs))) == runs


def test_every_module_has_its_nearest_tests() -> None:
    assert nearest("core/mvcc/ranges.py")[0] == "tests/core/mvcc/test_ranges.py"
    assert not [path for path in modules() if not nearest(path)]


def test_results_are_kept_and_survivors_listed(tmp_path: Path) -> None:
    found, missed = drawn(changes_of("core/steps.py", STEPS.encode(), {}), seed=1)[:2]
    results = [
        evolve(result_of(found), simulator="1:7 watch/unique"),
        evolve(result_of(missed), simulator="", tests=""),
    ]
    for result in results:
        append_result(tmp_path / "out/results.jsonl", result)
    assert list(read_results(tmp_path / "out/results.jsonl").values()) == results
    lines = list(report_lines(results, {}))
    assert lines[3].split() == ["all", "2", "0", "1/2", "0/1", "1"]
    excused = list(report_lines(results, {missed.name: "a reason"}))
    assert excused[3].split() == ["all", "2", "1", "1/1", "0/0", "0"]
    lacks = "no seed comes here, it needs a plan"
    assert lines[-3:] == [f"  {missed.name}  line {missed.line}: {lacks}", *(
        f"    {line}" for line in missed.diff.splitlines()
    )]  # fmt: skip


@pytest.mark.full
def test_equivalent_changes_have_reasons_and_exist() -> None:
    equivalent = tomllib.loads(EQUIVALENT.read_text(encoding="utf-8"))
    every = modules() + modules_of(GROUPS)
    assert set(equivalent) - {change.name for change in all_changes(every)} == set()
    assert all(len(reason) > 20 for reason in equivalent.values())
