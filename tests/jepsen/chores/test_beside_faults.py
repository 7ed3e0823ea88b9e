"""All chores run on real members while these are killed, and each does its work."""

import json
import re
from pathlib import Path

import pytest

from jepsen.api import run
from tests.support.programs import ETCD

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("server", ["trine", "etcd"])
def test_every_chore_succeeds_beside_kills(server: str, tmp_path: Path) -> None:
    build = server if server == "trine" else f"etcd:{ETCD.path()}"
    flags = ("--beside=all", "--rate=30", "--fault-interval=15")
    verdict = run(tmp_path, server=build, nemesis="kill", seconds=60, seed=1, flags=flags)
    assert verdict.findings == ()
    notes = "\n".join(json.loads((tmp_path / "results.json").read_text())["notes"])
    assert re.search(r"backups: \d+ taken, [1-9]\d* of them restored", notes)
    assert re.search(r"every member has the \d+ acknowledged users", notes)
    assert ("by token" in notes, "members finished" in notes) == (server == "trine",) * 2
