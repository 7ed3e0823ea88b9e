"""Lives of a cluster on real processes, by the command that a user types."""

import os
import re
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen.environment.registry import started
from jepsen.lives.site import RealSite, Setup
from jepsen.main import jepsen
from tests.released.checkout import PREVIOUS, lay_out
from tests.support.sources import CHECKOUT

pytestmark = pytest.mark.full
PATIENCE_S = 1_800


def lives(folder: Path, life: str, *options: str) -> subprocess.CompletedProcess[str]:
    (folder / "life").write_text(life)
    command = [sys.executable, "-m", "server.main", "jepsen", "lives", str(folder / "life")]
    return subprocess.run(
        [*command, "--trace", "--no-shrink", f"--out={folder / 'out'}", *options],
        cwd=CHECKOUT, capture_output=True, text=True, timeout=PATIENCE_S, check=False,
    )  # fmt: skip


def program(path: Path, script: str) -> str:
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o700)
    return str(path)


def test_a_member_is_restored_although_the_first_try_is_killed(tmp_path: Path) -> None:
    done = lives(tmp_path, "seed 2\nfound members=1\nrestore how=interrupted\n", "--patience=3")
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.findall(r"trine restore .* -> (\w+)", done.stdout) == ["killed", "0"]
    assert done.stdout.endswith("1 lives, 1 steps, 0 remedies followed: clean\n")
    assert not (tmp_path / "out").exists()


@pytest.mark.slow
def test_a_cluster_is_upgraded_restored_by_etcdutl_and_mended(tmp_path: Path, etcdutl: str) -> None:
    old = lay_out(tmp_path / "old", PREVIOUS)
    trine = program(tmp_path / "trine", f'cd {old} && exec {sys.executable} -m server.main "$@"')
    life = "found tls old_release\nroll\nupgrade\ntake_over\nlose_volume\n"
    done = lives(tmp_path, life, f"--last-release={trine}", f"--etcdutl={etcdutl}", "--patience=3")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "skipped" not in done.stdout
    assert "remedy: inspect, acknowledge" in done.stdout


@pytest.mark.slow
def test_a_life_finds_a_planted_bug_and_leaves_its_files_but_no_process(tmp_path: Path) -> None:
    life = "found\nlose_volume\n"
    done = lives(tmp_path, life, "--planted=lost_disks_stay_empty")
    assert done.returncode == 1, done.stdout + done.stderr
    assert re.search(r"seed 0: heals: . is not ready on an empty volume", done.stdout)
    kept = tmp_path / "out" / "seed-0.1"
    assert {each.name for each in kept.iterdir()} == {"a", "b", "c", "life", "logs", "trace"}
    root = re.search(r"/life-\w+/", (kept / "logs" / "000-a.log").read_text())
    assert root is not None
    assert [each for each in os.listdir("/proc") if root[0].encode() in command_of(each)] == []


def test_a_kill_also_ends_the_children_of_a_member(tmp_path: Path) -> None:
    trine = program(tmp_path / "trine", "sleep 600 & echo $!; wait")
    with closing(RealSite(Setup(out=tmp_path, last_release=Path(trine)), tmp_path)) as site:
        member = site.serve(site.address(0), [], is_old=True)
        while not member.output().endswith("\n"):
            time.sleep(0.01)
        member.kill()
        assert (member.code(), started(int(member.output()))) == (-9, "")


def command_of(pid: str) -> bytes:
    try:
        return Path("/proc", pid, "cmdline").read_bytes()
    except OSError:
        return b""


def test_a_life_on_the_last_release_needs_its_program(tmp_path: Path) -> None:
    (tmp_path / "life").write_text("found old_release\nupgrade\n")
    done = CliRunner().invoke(jepsen, ["lives", str(tmp_path / "life")])
    said = "trine jepsen: this life begins on the last release: name it with --last-release\n"
    assert (done.exit_code, done.stderr) == (2, said)


@pytest.mark.parametrize(
    ("option", "asked"), [("--last-release", "serve"), ("--etcdutl", "snapshot restore")]
)
def test_a_program_that_does_not_run_is_no_verdict(tmp_path: Path, option: str, asked: str) -> None:
    broken = program(tmp_path / "broken", "echo no such module >&2; exit 1")
    done = CliRunner().invoke(jepsen, ["lives", option, broken])
    said = f"trine jepsen: {broken} {asked} --help fails: no such module\n"
    assert (done.exit_code, done.stderr) == (2, said)
