"""A dry run reads all of kine's file. A member of Trine stands in for kine's endpoint."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.differential.endpoint import Endpoint
from tests.files import making
from tests.moving.test_live import put
from tests.support.command import trine as command
from tests.support.members import running, trine

HOLDER = """
import sqlite3, sys
database = sqlite3.connect(sys.argv[1])
database.execute("PRAGMA journal_mode = WAL")
print(database.execute("SELECT count(*) FROM kine").fetchall(), flush=True)
sys.stdin.read()
"""


@pytest.mark.full
def test_data_of_kine_is_compared_with_the_quota(tmp_path: Path) -> None:
    file = making.kine(tmp_path / "state.db", [(2, "/a", 1, 0, 0, 0, 0, bytes(2000))])
    hold = [sys.executable, "-c", HOLDER, file]
    with (
        running(trine(tmp_path / "endpoint")) as server,
        closing(Endpoint(server.endpoint)) as endpoint,
        subprocess.Popen(hold, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder,
    ):
        put(endpoint, b"/a", bytes(2000))
        holder.stdout.readline()
        flags = f"--from={server.url}", f"--source-data={file}", f"--data-dir={tmp_path}/new"
        dry = ("move", *flags, "--no-serve", "--dry-run", "--")
        refused, passed = (command(*dry, f"--quota-backend-bytes={n}") for n in (2000, 9000))
    assert (refused.code, passed.code) == (1, 0), passed.err
    assert "takes up to 2.6 KiB, and the quota of the new member is 2.0 KiB" in refused.err
    assert not (tmp_path / "new").exists()
