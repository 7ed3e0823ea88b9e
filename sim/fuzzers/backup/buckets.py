"""The file of a backup: what is written is read back, and what no etcd writes is refused.

Trees have many levels, and states have learners, alarms and raised revisions. Damage under a right
hash, as in a copied database, gives a refusal or some data, never another error or no end.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Final

from attrs import evolve

from core.management.database import stored, with_lasting
from core.management.tables import Setting as SettingRow
from core.model import members
from core.model.members import Member, MemberRole
from core.mvcc.loading import Facts
from core.mvcc.state import NOT_COMPACTED
from net.backup import bbolt, etcd_buckets
from net.backup.bbolt import PAGE_BYTES, Pair, Reader, Writer
from net.backup.etcd_buckets import Database
from net.disk import File
from net.pb import kv_pb2
from net.store.batch import ChangeRow
from net.store.errors import StoreError
from net.store.meta import PREDECESSOR_NOTE
from sim.environment.disk import SimDisk
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.fuzzers.storage.real_store import refusal_of

_Buckets = Mapping[bytes, Sequence[Pair]]
_UNSYNCED_BYTES: Final = 4 * PAGE_BYTES
_NOTES: Final = {PREDECESSOR_NOTE: "00000000000000c1"}


def _place(main: int) -> bytes:
    return main.to_bytes(8, "big") + b"_" + bytes(8)


def _change(key: bytes, create: int, mod: int, version: int) -> bytes:
    change = kv_pb2.KeyValue(key=key, create_revision=create, mod_revision=mod, version=version)
    return change.SerializeToString()


_WRONG_NUMBERS: Final = ((9, 99, 0), (0, 99, 1), (100, 99, 1), (9, 9, 1))
_WRONG_PLACES: Final = (_place(99) + b"x", _place(99).replace(b"_", b"-"))
_IMPOSSIBLE: Final[Sequence[tuple[bytes, bytes, bytes]]] = (
    *((b"key", _place(99), _change(b"k", *each)) for each in _WRONG_NUMBERS),
    (b"key", _place(99), _change(b"", 99, 99, 1)), (b"key", _place(1), _change(b"k", 1, 1, 1)),
    *((b"key", each, _change(b"k", 9, 99, 1)) for each in _WRONG_PLACES),
    (b"key", _place(99)[:9], b""), (b"key", _place(1 << 63), b""), (b"key", _place(99), b"\xff"),
    (b"lease", bytes(8), b"\x10\x05"), (b"lease", bytes(8), b"\xff"), (b"alarm", b"\xff", b""),
    (b"members", b"9", b"[]"), (b"members", b"9", b'{"id":-1}'), (b"members", b"9", b'{"id":"9"}'),
    (b"members", b"9", b'{"id":9,"peerURLs":[1]}'), (b"members", b"9", b'{"id":9,"name":5}'),
    (b"members_removed", b"no id", b""), (b"meta", b"term", b"\xff" * 8),
    (b"authUsers", b"u", b"\xff"), (b"authRoles", b"r", b"\xff"),
)  # fmt: skip


class BucketsFuzzer(Fuzzer):
    """Each step writes a file of its own."""

    STEPS = 12

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(bbolt, "_WAITING_BYTES", _UNSYNCED_BYTES))

    def actions(self) -> Actions:
        return {
            self._write_trees: 1.5, self._write_state: 4, self._add_the_impossible: 4,
            self._damage_pages: 2, self._disorder: 1,
        }  # fmt: skip

    def finish(self) -> None:
        """Each step has checked its own result."""

    def _write_trees(self) -> None:
        buckets, file, synced = self._trees(), self._file(), [0]
        writer = Writer(file, lambda: synced.append(file.size_bytes()))
        for name, pairs in buckets.items():
            writer.bucket(name, pairs)
        same("size of the file", writer.finish(), file.size_bytes())
        same("buckets that are read back", _buckets_in(file), buckets)
        unsynced = file.size_bytes() - synced[-1]
        assert unsynced <= 4 * _UNSYNCED_BYTES, f"{unsynced} bytes wait for one sync"
        # As bbolt, a reader needs only one of the two metas.
        file.write(self.pick(0, PAGE_BYTES) + self.chance.randrange(16, 80), b"\xa5\x5a")
        same("buckets with one damaged meta", _buckets_in(file), buckets)
        file.truncate(file.size_bytes() - self.pick(1, PAGE_BYTES))
        assert refusal_of(lambda: Reader(file), StoreError), "a file that is cut short is read"

    def _damage_pages(self) -> None:
        whole = self._file_of(self._trees())
        content = whole.read(0, whole.size_bytes())
        pages = range(2 * PAGE_BYTES, len(content), PAGE_BYTES)
        for _ in range(6):
            (file := self._file()).write(0, content)
            at = self.pick(*pages) + self.chance.randrange(48)
            file.write(at, bytes([self.pick(0, 1, 2, 3, 4, 255, content[at] ^ 1)]))
            self.note("byte", at, "->", refusal_of(partial(self._in_order, file), StoreError))

    def _in_order(self, file: File) -> None:
        for name, pairs in _buckets_in(file).items():
            keys = [key for key, _ in pairs]
            assert keys == sorted({*keys}), f"the keys of {name!r} are read out of order"

    def _disorder(self) -> None:
        """A key repeats its neighbour, in the same page or in the next."""
        size = self.pick(1, PAGE_BYTES - 200)
        whole = self._file_of({b"b": [(b"key %d" % each, bytes(size)) for each in range(3)]})
        (file := self._file()).write(
            0, whole.read(0, whole.size_bytes()).replace(b"key 2", b"key 1")
        )
        assert refusal_of(lambda: _buckets_in(file), StoreError), "a key is read twice"

    def _write_state(self) -> None:
        file, facts, rows, scrubbed = self._state()
        database = Database(file)
        same("rows that are read back", [*chain(*database.rows())], rows)
        found = database.facts()
        # The mark of a raised revision also tells etcd the revision, if no change does.
        is_marked = found.raised_to == facts.revision > rows[-1][1]
        raised_to = facts.revision if is_marked else facts.raised_to
        same("facts that are read back", _plain(found), _plain(evolve(facts, raised_to=raised_to)))
        same(
            "notes and finished compaction",
            (database.notes(), database.finished),
            (_NOTES, scrubbed),
        )
        meta, listed = dict(_buckets_in(file)[b"meta"]), members.from_rows(facts.members)[0]
        told = json.loads(meta[b"confState"])
        due = {"voters": [e for e in listed if listed[e].votes], "auto_leave": False}
        learners = [each for each in listed if not listed[each].votes]
        same("the members of etcd's Raft", told, due | ({"learners": learners} if learners else {}))
        same("etcd sees a compaction", b"finishedCompactRev" in meta, bool(scrubbed))

    def _add_the_impossible(self) -> None:
        buckets = _buckets_in(self._state()[0])
        for name, key, value in self.chance.sample(_IMPOSSIBLE, 3):
            pairs = sorted((dict(buckets.get(name, ())) | {key: value}).items())
            file = self._file_of(dict(sorted((buckets | {name: pairs}).items())))
            assert refusal_of(_reading(file), StoreError), f"{name!r} has {key!r}: {value!r}"

    def _state(self) -> tuple[File, Facts, list[ChangeRow], int]:
        """Return a file, and its facts, its rows and its finished compaction."""
        rows: list[ChangeRow] = []
        revision, raised_to = 1, 0
        for left in reversed(range(self.pick(1, 2, 6))):
            revision += 1
            for sub, key in enumerate(self.chance.sample((b"a", b"b", b"c"), self.pick(1, 2))):
                last = next((e for e in reversed(rows) if e[3] == key), None)
                before, create, version = (0, 0, 0) if last is None else (last[0], *last[4:6])
                place = len(rows) + 1, revision, sub, key
                if version and self.odds(0.4):
                    rows.append((*place, 0, 0, before, 0, 1, None))
                else:
                    lease, value = self.pick(0, 0, 7, -7), self.pick(b"", b"v", bytes(200))
                    rows.append((*place, create or revision, version + 1, before, lease, 0, value))
            if not raised_to and self.odds(0.2 if left else 0.4):
                revision = raised_to = revision + self.pick(1, 10)
        # A compaction may have taken the last change, a deletion.
        compacted = self.pick(0, raised_to or 2, revision, revision + 1)
        listed = [Member(1, "a", ("http://a",), ("http://c",)), Member(2**63, "", ("http://b",))]
        listed[1] = listed[1]._replace(role=self.pick(MemberRole.VOTER, MemberRole.STAND_BY))
        settings = [stored(SettingRow("quota.each-resource", "10"))] * self.pick(0, 1)
        facts = Facts(
            index=40, term=3, revision=max(revision, compacted), change_count=len(rows),
            compact_revision=compacted or NOT_COMPACTED, chain_hash=0, raised_to=raised_to,
            leases=[(-7, 1, 40), (7, 600, 40)], auth=with_lasting(settings) or (),
            alarms=sorted(self.chance.sample(((0, 1), (1, 2), (2**63, 255)), self.pick(0, 2))),
            members=members.rows({each.id: each for each in listed}, self.pick((), (5,))),
        )  # fmt: skip
        file, scrubbed = self._file(), self.pick(0, compacted)
        self.note(facts, "compacted rows are deleted up to", scrubbed)
        etcd_buckets.write(file, facts, rows, scrubbed=scrubbed, notes=_NOTES)
        return file, facts, rows, scrubbed

    def _trees(self) -> dict[bytes, list[Pair]]:
        trees: dict[bytes, list[Pair]] = {}
        for name in (b"a", b"b"):
            padding, count = bytes(self.pick(0, 1_500)), self.pick(0, 1, 5, 30)
            values = (bytes([e]) * self.pick(0, 9, 2_000, PAGE_BYTES) for e in range(count))
            trees[name] = [(bytes([at]) + padding, each) for at, each in enumerate(values)]
        return trees

    def _file_of(self, buckets: _Buckets) -> File:
        writer = Writer(file := self._file(), None)
        for name, pairs in buckets.items():
            writer.bucket(name, pairs)
        writer.finish()
        return file

    def _file(self) -> File:
        return SimDisk(self.chance).create("db")


def _buckets_in(file: File) -> dict[bytes, list[Pair]]:
    reader = Reader(file)
    return {name: list(reader.items(name)) for name in reader.buckets}


def _reading(file: File) -> Callable[[], object]:
    return lambda: (list((database := Database(file)).rows()), database.facts())


def _plain(facts: Facts) -> Facts:
    return evolve(facts, members=sorted(facts.members), auth=sorted(facts.auth))
