"""A member's queries run in a process that ends at its limits."""

import json
import os
import subprocess
import sys
from contextlib import closing
from itertools import chain, repeat

import attrs
import pytest

from net.store.children import python_environment
from server.configuration.memory import MemoryUse
from server.http.queries import Query, answer_to
from server.management import sql_limits, sql_process
from tests.support.stores import filled

pytestmark = pytest.mark.full

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
ONE_SLOW_STEP = "SELECT instr(printf('%.*c', 9999999, 'a'), printf('%.*cb', 999999, 'a'))"


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    where = str(tmp_path_factory.mktemp("store"))
    with closing(filled(where, puts=3)):
        yield where


def answered(directory, statement, is_wanted=lambda: True, **limits):
    query = Query(directory, statement, "k8s", 100_000, 32 << 20, **limits)
    response = answer_to(query, None, is_wanted)
    return response.status, json.loads(response.body)


def test_rows_come_back_also_for_a_statement_longer_than_a_pipe(directory, tmp_path, monkeypatch):
    (tmp_path / "json.py").write_text("raise SystemExit('the working directory was imported')")
    monkeypatch.chdir(tmp_path)
    statement = f"SELECT name, length('{'ä' * 100_000}') AS n FROM kine WHERE id > 2"
    rows = [["/k/1", 100_000], ["/k/2", 100_000]]
    assert answered(directory, statement) == (200, {"columns": ["name", "n"], "rows": rows})


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT length(randomblob(900000000))",
        ENDLESS + "SELECT count(DISTINCT zeroblob(100000) || i) FROM n",
    ],
)
def test_a_query_fails_at_its_memory_limit(directory, statement):
    status, document = answered(directory, statement)
    assert (status, document["error"][:26]) == (400, "the query needs more than ")


def test_the_memory_limit_follows_the_store_beside_other_generations(tmp_path, monkeypatch):
    monkeypatch.setattr(sql_limits, "memory_use", lambda: MemoryUse(0, 0, "this machine"))
    for name, size in {"state-1.db-shm": 1, "state-2.db": 1000, "state-3.db": 10}.items():
        (tmp_path / name).write_bytes(bytes(size))
    assert sql_limits.memory_for(str(tmp_path)) == (256 << 20) + 4000


def test_the_deadline_ends_a_query_inside_a_function(directory):
    sentence = "the query did not end within 1 s: ask for less, or run trine sql --timeout on the"
    assert answered(directory, ONE_SLOW_STEP, limit_s=1) == (400, {"error": f"{sentence} files"})


def test_a_query_ends_when_it_is_no_longer_wanted(directory):
    is_wanted = chain(repeat(True, 5), repeat(False)).__next__
    answer = answered(directory, ENDLESS + "SELECT count(*) FROM n", is_wanted)
    assert answer == (400, {"error": "the query was cancelled"})


def test_an_answer_that_escapes_make_too_long_is_refused(directory):
    answer = answered(directory, ENDLESS + "SELECT printf('%.*c', 999999, char(1)) FROM n LIMIT 12")
    assert answer == (400, {"error": "the answer is too long: ask for less, with LIMIT"})


def test_the_process_ends_with_its_member(directory):
    order = sql_process.Order(directory, ONE_SLOW_STEP, "k8s", 1, 100, 256 << 20, "")
    command = [sys.executable, "-m", sql_process.__name__]
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=python_environment()) as process:
        try:
            os.write(process.stdin.fileno(), json.dumps(attrs.asdict(order)).encode() + b"\n")
            with open(f"/proc/{process.pid}/oom_score_adj") as file:
                while process.poll() is None and os.pread(file.fileno(), 9, 0) != b"1000\n":
                    os.sched_yield()
            process.stdin.close()
            assert process.wait(60) == -29  # SIGIO
        finally:
            process.kill()
