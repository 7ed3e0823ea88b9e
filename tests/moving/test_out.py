"""etcd starts on a snapshot of Trine, and serves what Trine served.

    pytest tests/moving        six histories, on etcd 3.5 and 3.7
    TRINE_ETCD36=PATH TRINE_SHAPES=200 pytest tests/moving

Each history is of another shape, and goes to one of the etcds, through the etcdutl beside that etcd
if there is one.
"""

import json
import os
import subprocess
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from net.backup import etcd_snapshot
from net.disk import RealDisk
from net.store import connection
from tests.moving.etcds import etcd
from tests.moving.everything import at_endpoint, difference, in_state
from tests.moving.histories import grown
from tests.support.grown_stores import GrownStore
from tests.support.members import running
from tests.support.programs import etcds, etcdutl_of

SHAPES = int(os.environ.get("TRINE_SHAPES", "6"))


def saved(store: GrownStore, path: Path) -> Path:
    with closing(connection.reader(store.store.path)) as database:
        etcd_snapshot.save(database, RealDisk(), str(path))
    return path


@pytest.mark.peer
@pytest.mark.parametrize("seed", range(SHAPES))
def test_etcd_serves_a_snapshot_of_trine(seed: int, tmp_path: Path) -> None:
    binary = etcds()[seed % len(etcds())].path()
    tool = etcdutl_of(binary)
    store = grown(Random(seed), str(tmp_path))
    path = saved(store, tmp_path / "saved.db")
    store.store.close()
    status = [tool, "snapshot", "status", path, "-w", "json"]
    told = json.loads(subprocess.run(status, capture_output=True, check=True).stdout)
    assert told["totalSize"] == path.stat().st_size - 32
    data = tmp_path / "etcd"
    restore = [tool, "snapshot", "restore", path, f"--data-dir={data}"]
    subprocess.run(restore, capture_output=True, check=True)
    with running(etcd(binary, data)) as member:
        found = at_endpoint(member.endpoint, store.state.compact_revision)
    assert not difference(in_state(store.state), found)
