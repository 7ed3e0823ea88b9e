"""Backups and an archive of changes in a directory, made by the shipped code without a member.

made = Archived(directory)          # it has a backup of the empty store
made.put(b"key", b"value")
made.wait(10)                       # a mark each second, then a segment
made.reader().changes(b"key", b"", 1, made.state.revision)
"""

import json
from contextlib import closing
from itertools import count
from pathlib import Path
from random import Random

from core.apply.machine import apply
from core.model.incremental import IncrementalJob
from core.model.operations import DeleteRange, Put
from core.mvcc import unloading
from core.mvcc.compaction import compact, is_scrubbed, scrub_step
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from net.backup import etcd_buckets, etcd_snapshot
from net.disk import RealDisk
from net.store.encrypted_disk import with_keys
from server.archive import catalogue
from server.archive.catalogue import Base
from server.archive.reader import Archive
from server.archive.recording import Cutter, Recorder
from server.archive.segment import encode
from server.archive.storage import open_storage
from server.archive.timeline import Cut, Position, Timeline
from server.backups.verifying import hash_after_restore
from server.configuration.backups import Location
from server.destinations.catalogue import BackupFile

BEGIN_MS = 1_798_243_200_000
"""2026-12-26T00:00:00Z."""


class Archived:
    """A state whose changes go to an archive. `now_ms` is its clock."""

    def __init__(self, directory, keyring=None, *, cluster_id=1, now_ms=BEGIN_MS):
        self.directory, self.keyring, self.cluster_id = Path(directory), keyring, cluster_id
        self.directory.mkdir(exist_ok=True)
        self.folder = self.directory / catalogue.FOLDER
        self.disk = with_keys(RealDisk(), keyring)
        self.storage = open_storage(Location(str(directory)))
        self.state, self.now_ms = State(applied_index=1, applied_term=1), now_ms
        self.recorder = Recorder(self.state)
        self._numbers = count(1)
        self.begin()

    def begin(self):
        """Begin a timeline, as after a gap, and take a backup."""
        self.timeline = Timeline(self.cluster_id, 0, self.now_ms // 1000)
        start = Cut(self.state.revision, self.state.chain_hash, self.recorder.mark(self.now_ms))
        self._cutter = Cutter(self.recorder, self.timeline, start)
        self.cut()
        self.back_up()

    def apply(self, command):
        """Apply a command, and return the revision."""
        state = self.state
        apply(state, command, state.applied_index + 1, 1, PageCounts())
        state.applied_index += 1
        while not is_scrubbed(state):
            scrub_step(state)
        return state.revision

    def put(self, key, value, lease=0):
        return self.apply(Put(key, value, lease))

    def delete(self, key, range_end=b""):
        return self.apply(DeleteRange(key, range_end))

    def wait(self, seconds, *, cut=True):
        """Let seconds pass, each with a mark; then store a segment, and return its path."""
        for _ in range(seconds):
            self.now_ms += 1000
            self.recorder.mark(self.now_ms)
        return self.cut() if cut else None

    def cut(self):
        while self._cutter.gather():
            pass
        content = self._cutter.cut(self.now_ms)
        encoded = encode(*content, self.keyring)
        file = catalogue.file_of(content.header, self._token(), len(encoded))
        self.folder.mkdir(exist_ok=True)
        (self.folder / file.name).write_bytes(encoded)
        self.recorder.archived(*content.header.end.position)
        return self.folder / file.name

    def back_up(self):
        """Store a backup with its note, and return its path."""
        state, path = self.state, self.directory / "new"
        image = unloading.image_of(state)
        chunks = unloading.row_chunks(IncrementalJob(unloading.in_order(image)).whole(), image.subs)
        with closing(self.disk.create(str(path))) as file:
            rows, scrubbed = (row for chunk in chunks for row in chunk), state.compact_revision
            size = etcd_buckets.write(file, image.facts, rows, scrubbed=max(scrubbed, 0))
            etcd_snapshot.append_hash(file, size)
        hashed = hash_after_restore(str(path), str(self.directory), lambda _: None, self.disk)
        name = BackupFile(self.now_ms // 1000, state.revision, self.cluster_id, hashed, 0).name
        position = Position(state.revision, state.applied_index)
        self.storage.note(Base(self.timeline, position, self.now_ms, state.chain_hash, name))
        return path.rename(self.directory / name)

    def merge(self):
        for group in catalogue.merges(self.storage.listing().files):
            self.storage.merge(group, self._token())

    def reader(self):
        return Archive(self.storage, self.disk)

    def _token(self):
        return f"{next(self._numbers):08x}"


def node_lease(node):
    return b"/registry/leases/kube-node-lease/node-%03d" % node


def day_of_nodes(directory, keyring=None, *, hours=24, nodes=100):
    """Return an archive in which each node renews its Lease every 10 s, and its status of 8 KB
    every 5 minutes, and a Pod of 4 KB is written each second. A day has 979,200 changes."""
    made, chance = Archived(directory, keyring), Random(1)
    words = [chance.randbytes(5).hex() for _ in range(2000)]
    lease, pod, status = (json.dumps(chance.choices(words, k=k)).encode() for k in (32, 290, 580))
    for step in range(hours * 360):
        for node in range(nodes):
            made.put(node_lease(node), b"%s %d %d" % (lease, node, chance.getrandbits(48)))
            if (step + node) % 30 == 0:
                made.put(b"/registry/minions/node-%03d" % node, status + chance.randbytes(400))
            if node % 10 == 0:
                name = b"/registry/pods/shop/pod-%d" % chance.randrange(3000)
                made.put(name, pod + chance.randbytes(200))
                made.wait(1, cut=False)
        made.cut()
        if step % 30 == 29:
            compact(made.state, made.state.revision)
        if step % 360 == 359:
            made.merge()
    return made
