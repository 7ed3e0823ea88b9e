"""This build and release 0.2.0 take turns on one journal, and each ends with a power loss."""

import pickle
import subprocess
import sys
from pathlib import Path

import pytest

from tests.released.checkout import AbsentError, lay_out
from tests.support.sources import CHECKOUT

LIVES = """
import os, pickle, sys
from random import Random
from net import journal as package
from sim.environment.disk import SimDisk
from sim.fuzzers.journal_model import pack

assert package.__file__.startswith(os.getcwd())
left = []
for seed, (files, synced) in enumerate(pickle.load(sys.stdin.buffer)):
    disk = SimDisk(chance := Random(f"{seed}/{synced}")).holding(files)
    journal, found = package.Journal.open(disk, "/journal", segment_bytes=4096)
    assert found.last_index >= synced
    for _ in range(chance.randint(1, 20)):
        journal.sync()
        journal.drop_to(synced := journal.last_index)
        chance.choice((journal.seal, journal.prepare_next))()
        journal.append([pack(synced + 1, chance.randbytes(chance.randrange(2000)))])
    disk = disk.restart("subset")
    left.append(({path: disk.image(path) for path in disk.paths()}, synced))
pickle.dump(left, sys.stdout.buffer)
"""


@pytest.mark.full
def test_each_opens_the_torn_journals_of_the_other_with_all_that_was_synced(tmp_path: Path) -> None:
    try:
        released = lay_out(tmp_path, "0.2.0")
    except AbsentError as error:
        pytest.skip(str(error))
    disks = pickle.dumps([({}, 0)] * 60)
    for build in (released, CHECKOUT, released, CHECKOUT, CHECKOUT):
        command = [sys.executable, "-c", LIVES]
        done = subprocess.run(command, input=disks, cwd=build, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr.decode()
        disks = done.stdout
