"""The report of a run of real processes: its contents, no external resources, its appearance."""

from pathlib import Path

import pytest
from attrs import evolve

from jepsen.checkers.verdict import judge
from jepsen.report.page import SHOWN, Report, page, write_page
from jepsen.report.rate import longest_gap, plot
from jepsen.workloads.catalogue import named
from jepsen.workloads.plan import make_plan
from sim.histories.history import History
from tests.support.browser import Document, after_scripts, screenshot
from tests.support.simulated_etcd import Load, simulated_run, with_faults

ERROR, OK, PARTITION, PROCESS, LEAD = (
    (213, 0, 79), (0, 114, 178), (213, 94, 0), (57, 65, 74), (27, 31, 36),
)  # fmt: skip
LOAD = Load("register,watch", duration_ms=6_000, rate=80)


def report(load: Load = LOAD, history: History | None = None, **faults: int | bool) -> Report:
    """Return the report of a small simulated run."""
    history = history or simulated_run(load, **faults)
    judgement = judge(history, [each.name for each in named(load.workload)])
    status_lines = [
        f"{at_us} m{member} turn term=3 lead={int(member == 1)} commit=9 applied=9 rev={at_us}"
        for at_us in range(500_000, history.ended_us, 500_000)
        for member in range(load.members)
    ]
    return Report(
        make_plan(1, load), history, judgement, status_lines, {"m0": "one line\n<b>an error</b>"},
        "trine jepsen run --seed 1",
    )  # fmt: skip


def written(shown: Report, place: Path) -> Path:
    """Write the page; return its path."""
    path = place / "index.html"
    path.write_text(page(shown), encoding="utf-8")
    return path


def read(shown: Report, place: Path) -> Document:
    """Return the page as a browser shows it after its scripts have run."""
    return after_scripts(written(shown, place), place)


@pytest.mark.peer
def test_the_page_of_a_correct_run_has_a_passed_cell_for_each_check(tmp_path: Path) -> None:
    seen = read(report(), tmp_path)
    assert seen.one("h1").text == "a little etcd: passed"
    table = seen.one("table", id="verdicts").text
    assert "register" in table
    assert "whole cluster" in table
    assert "✖" not in table
    assert seen.one("html").attributes["data-ready"] == "yes"


@pytest.mark.peer
def test_a_failed_run_names_the_first_failure_and_opens_there(tmp_path: Path) -> None:
    seen = read(report(lag_us=50_000), tmp_path)
    assert seen.one("h1").text.startswith("a little etcd: linear/stale-read at ")
    assert "stale-read" in seen.one("table", id="verdicts").text
    detail = seen.one("div", id="detail").text
    assert detail.startswith("operation ")
    assert "fits nowhere" not in detail


def test_all_findings_but_the_first_are_collapsed() -> None:
    shown = report(evolve(LOAD, workload="all", rate=150), forgets_us=3_000_000)
    assert len(shown.judgement.findings) > SHOWN
    more = len(shown.judgement.findings) - SHOWN
    assert f"{more} more, later than these" in page(shown)


def test_the_page_loads_nothing_and_escapes_all_text(tmp_path: Path) -> None:
    text = page(report())
    assert "default-src 'none'" in text
    assert "http://" not in text.replace("http://10.", "")
    assert "&lt;b&gt;an error&lt;/b&gt;" in text
    assert "<b>an error" not in text


@pytest.mark.peer
def test_the_command_the_logs_and_every_fault_are_there(tmp_path: Path) -> None:
    history = with_faults(simulated_run(LOAD))
    seen = read(report(history=history), tmp_path)
    assert seen.one("pre", id="replay").text == "trine jepsen run --seed 1"
    assert "partition" in seen.one("table", id="faults").text
    assert "All 4 faults" in page(report(history=history))


@pytest.mark.peer
def test_the_diagram_of_five_members_shows_faults_and_the_leader(tmp_path: Path) -> None:
    load = evolve(LOAD, members=5)
    path = written(report(load, with_faults(simulated_run(load))), tmp_path)
    shot = screenshot(path, tmp_path, "theme=light&show=all", size="1500,1400")
    seen = shot.colours()
    few = {colour: seen[colour] for colour in (OK, PARTITION, PROCESS, LEAD) if seen[colour] < 60}
    assert not few
    assert seen[ERROR] < 60


@pytest.mark.peer
def test_a_failure_is_marked_in_the_picture(tmp_path: Path) -> None:
    path = written(report(lag_us=50_000), tmp_path)
    shot = screenshot(path, tmp_path, "theme=light", size="1500,1400")
    assert shot.colours()[ERROR] > 1_000


@pytest.mark.full
def test_the_rate_has_a_column_a_second_and_the_faults_behind() -> None:
    history = with_faults(simulated_run(LOAD))
    drawing = plot(history, history.ended_us)
    assert 'class="rate-ok"' in drawing
    assert "<title>partition m0, m2 drawn</title>" in drawing


def test_the_longest_gap_is_measured_before_the_healing() -> None:
    history = simulated_run(LOAD)
    begin, end = longest_gap(history)
    assert 0 <= begin < end <= history.healed_us
    assert end - begin < 1_000_000


def test_the_page_is_made_from_the_files_of_a_run(tmp_path: Path) -> None:
    shown = report()
    (tmp_path / "members").mkdir()
    (tmp_path / "members" / "m0.log").write_text("x" * 50_000 + "\nthe last line\n")
    (tmp_path / "rerun").write_text("trine jepsen run --seed 9\n")
    path = write_page(tmp_path, shown.plan, shown.history, shown.judgement, notes=["no iptables"])
    text = path.read_text(encoding="utf-8")
    for words in ("trine jepsen run --seed 9", "the last line", "no iptables", "bytes before"):
        assert words in text
