"""`trine history` on a day's archive of 100 nodes. With -s it prints CPU time and memory."""

import subprocess
import sys

import pytest

from tests.support import command
from tests.support.archives import day_of_nodes
from tests.support.members import CHECKOUT, running, trine

pytestmark = pytest.mark.slow

# The member is restored from the archive's last backup, which gives it another id.
OF_ANY_CLUSTER = """
import re, time
from server import main
from server.cli.history import session
of_one = session.open_archive
session.open_archive = lambda flags, _cluster, _lineage, on_file: of_one(flags, 0, None, on_file)
try:
    main.main()
finally:
    print(time.process_time(), re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])
"""
OBJECTS = ("leases/kube-node-lease/node-007", "nodes/node-007", "pods/shop/pod-7")


def costs(directory, hours):
    """Return CPU seconds and MiB of the history of each object."""
    directory.mkdir()
    backup = day_of_nodes(directory / "backups", hours=hours).back_up()
    flags = f"--data-dir={directory / 'data'}", "--bump-revision=0"
    assert command.trine("snapshot", "restore", str(backup), *flags).code == 0
    found = []
    with running(trine(directory / "data")) as member:
        for name in OBJECTS:
            words = "history", name, f"--backup-dir={backup.parent}", "--command-timeout=60s"
            line = [sys.executable, "-c", OF_ANY_CLUSTER, *words, f"--endpoints={member.endpoint}"]
            printed = subprocess.check_output(line, cwd=CHECKOUT, text=True)
            assert f"UTC  changed  {name}" in printed
            cpu_s, kib = printed.split()[-2:]
            found.append((float(cpu_s), int(kib) >> 10))
            print(f"\n{hours} h, {name}: {found[-1][0]:.1f} s of CPU, {found[-1][1]} MiB")
    return found


def test_the_history_of_an_object_takes_seconds_and_no_more_memory_for_a_day(tmp_path, monkeypatch):
    monkeypatch.setenv("TZ", "UTC")
    short, day = costs(tmp_path / "short", 3), costs(tmp_path / "day", 24)
    assert max(cpu_s for cpu_s, _ in day) < 5
    assert max(mib for _, mib in day) < max(mib for _, mib in short) + 10
