"""Each process of pytest prefers one kind of file, and none idles while a file is left."""

from tests.support.lanes import PATHS, Kind, next_file, place_of
from tests.support.sources import CHECKOUT

OPERATORS, ATTACK = "tests/operators/test_cases.py", "tests/attack/test_bystander.py"
WAITS, WORKS = "tests/outside/test_doctor.py", "tests/kube/test_move.py"
COMPUTES = "tests/sim/test_raft.py"


def test_each_process_takes_its_own_kind() -> None:
    files = [ATTACK, COMPUTES, WORKS, WAITS]
    assert [next_file(files, n, []) for n in range(5)] == [WAITS, COMPUTES, WORKS, WORKS, WAITS]


def test_the_operators_cases_come_first_and_latencies_are_compared_last() -> None:
    left, taken = {ATTACK, COMPUTES, WORKS, WAITS, OPERATORS}, []
    while left:
        taken.append(next_file(left, 0, []))
        left.remove(taken[-1])
    assert taken == [OPERATORS, WAITS, WORKS, COMPUTES, ATTACK]


def test_files_without_time_limits_run_beside_the_operators_cases() -> None:
    assert {next_file([WAITS, WORKS, COMPUTES], n, [OPERATORS]) for n in range(4)} == {COMPUTES}
    assert next_file([WAITS], 1, [OPERATORS]) == WAITS


def test_the_longest_path_gives_the_kind() -> None:
    files = ("tests/crash/test_kill.py", "tests/crash/test_power_loss.py", "tests/new/test_new.py")
    assert [place_of(file)[0] for file in files] == [Kind.BUSY, Kind.COMPUTING, Kind.COMPUTING]


def test_every_path_places_a_file() -> None:
    files = (CHECKOUT / "tests").rglob("test_*.py")
    used = {place_of(file.relative_to(CHECKOUT).as_posix()) for file in files}
    assert {PATHS[kind][place] for kind, place in used} == set().union(*PATHS.values())
