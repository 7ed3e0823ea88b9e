"""The files of a store."""

from random import Random

from net.store import files
from sim.environment.disk import SimDisk


def test_a_durable_file_keeps_name_and_content():
    disk = SimDisk(Random(0), directories="strict")
    disk.make_directory("/d")
    disk.create("/d/copy").write(0, b"pages")
    files.make_durable(disk, "/d/copy")
    assert disk.restart("none").image("/d/copy") == b"pages"


def test_nothing_is_synced_if_there_is_nothing_to_delete():
    disk = SimDisk(Random(0))
    disk.make_directory("/d")
    files.sweep(disk, "/d/copy")
    assert disk.operations == 0
