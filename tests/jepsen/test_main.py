"""The command `trine jepsen`.

Invalid arguments are refused in a sentence, before anything runs.
"""

from pathlib import Path

import pytest

from jepsen.clients.real_time import RealTime
from sim.histories.history import History
from sim.histories.history_file import write_history
from sim.histories.ops import Put, PutDone
from sim.histories.recorder import Recorder
from tests.support.command import Told, trine
from tests.support.members import running, trine as trine_member


def history(path: Path, workload: str = "register") -> Path:
    """Write a history with one operation; return its path."""
    real = RealTime()
    made = History(facts={"workload": workload})
    recorder = Recorder(made, lambda: real.now_us)
    recorder.finish(recorder.invoke(1, 0, Put("r/1", "1")), PutDone(2))
    recorder.end()
    write_history(path, made)
    return path


@pytest.mark.parametrize("name", ["run", "drill", "matrix", "lives", "check", "export", "cleanup"])
def test_every_command_has_help(name: str) -> None:
    told = trine("jepsen", name, "--help")
    assert (told.code, told.err) == (0, "")
    assert told.out.startswith(f"Usage: trine jepsen {name}")


@pytest.mark.parametrize(
    ("words", "why"),
    [
        (("--server=consul",), "no server is called 'consul'"),
        (("--server=etcd:/no/such",), "there is no file /no/such"),
        (("--workload=regster",), "no workload is called 'regster': there are kube, register"),
        (("--nemesis=kil",), "no nemesis is called kil; there are: kill, pause"),
        (("--beside=bakups",), "no chore is called bakups; there are: backups, rotation"),
        (("--server=endpoints:127.0.0.1:1", "--beside=users"), "give --beside none"),
        (("--loopback", "--nemesis=lossy"), "lossy needs network namespaces"),
        (("--upgrade-to=/no/such",), "no server is called '/no/such'"),
        (("--server=endpoints:127.0.0.1:1", "--nemesis=kill"), "give --nemesis none"),
        (("--server=endpoints:127.0.0.1:1",), "no member answers at 127.0.0.1:1"),
        (("--loopback", "--nemesis=loss"), "loss needs iptables inside the namespaces"),
        (("--loopback", "--links=direct", "--nemesis=delay"), "delay needs links between members"),
        (("--nemesis=upgrade",), "upgrade needs a second build of the server (--upgrade-to)"),
    ],
)
def test_an_invalid_run_is_refused_with_the_reason(
    tmp_path: Path, words: tuple[str, ...], why: str
) -> None:
    told = trine("jepsen", "run", f"--out={tmp_path / 'out'}", *words)
    assert told.code == 2
    assert why in told.err


@pytest.mark.parametrize("word", ["--members=0", "--members=8", "--time=1", "--rate=0", "--tim=5"])
def test_a_wrong_flag_is_refused(word: str) -> None:
    assert trine("jepsen", "run", word).code == 2


def test_a_directory_with_other_things_in_it_is_not_written_to(tmp_path: Path) -> None:
    (tmp_path / "precious").touch()
    told = trine("jepsen", "run", f"--out={tmp_path}")
    assert told.code == 2
    assert "is not empty and no run's: it has 'precious' in it" in told.err


def test_a_path_that_is_no_directory_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    told = trine("jepsen", "run", f"--out={tmp_path / 'file' / 'out'}")
    assert told.code == 2
    assert "cannot be written to" in told.err


@pytest.mark.parametrize(
    ("words", "why"),
    [
        (("--members=3,nine",), "invalid literal"),
        (("--members=9",), "a cluster has 1 to 7 members"),
        (("--nemesis=kill,kil",), "no nemesis is called kil"),
        (("--server=endpoints:a:1",), "members that run already get no faults"),
    ],
)
def test_a_matrix_that_cannot_be_run_is_refused(
    tmp_path: Path, words: tuple[str, ...], why: str
) -> None:
    told = trine("jepsen", "matrix", f"--out={tmp_path / 'out'}", *words)
    assert told.code == 2
    assert why in told.err


def test_a_history_is_judged_again(tmp_path: Path) -> None:
    told = trine("jepsen", "check", str(history(tmp_path / "history.jsonl")))
    assert told.code == 0
    assert "register  linear" in told.out


def test_a_history_of_nothing_known_is_refused(tmp_path: Path) -> None:
    told = trine("jepsen", "check", str(history(tmp_path / "history.jsonl", "regster")))
    assert told.code == 2
    assert "no workload is called 'regster'" in told.err


def test_a_file_that_is_no_history_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("{}\n")
    told = trine("jepsen", "check", str(tmp_path / "file"))
    assert told.code == 2
    assert "line 1" in told.err


@pytest.mark.parametrize("shape", ["edn", "elle", "robustness"])
def test_a_history_is_written_for_other_checkers(tmp_path: Path, shape: str) -> None:
    path, out = history(tmp_path / "history.jsonl"), tmp_path / "out"
    told = trine("jepsen", "export", str(path), f"--to={shape}", f"--out={out}")
    assert (told.code, told.err) == (0, "")
    assert out.exists()


def test_nothing_is_left_to_clean_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    assert trine("jepsen", "cleanup") == Told(0, "nothing was left behind\n", "")


@pytest.mark.full
def test_a_running_cluster_is_judged_once_while_it_is_empty(tmp_path: Path) -> None:
    with running(trine_member(tmp_path / "m")) as other:
        words = (f"--server=endpoints:{other.endpoint}", "--time=5", f"--out={tmp_path / 'out'}")
        told = trine("jepsen", "run", *words)
        assert told.code == 0, told
        assert "passed: " in told.out
        again = trine("jepsen", "run", *words)
        assert again.code == 2
        assert "a cluster is judged from its first revision on; give an empty one" in again.err
