"""Makes stores of kine and etcd that are nearly all history, and measures commands that read them.

Half of the rows update a few keys. The others create and delete keys that never come back, as
events do.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

from attrs import evolve

from net.backup import etcd_buckets
from net.backup.kine import Kine
from net.disk import RealDisk
from tests.files import making
from tests.support.members import CHECKOUT

UPDATED_KEYS = 100
VALUE_BYTES = 300


def kine_rows(count: int) -> Iterator[tuple]:
    """Yield rows as `tests.files.making.kine` takes them; the last id is `count` + 1."""
    yield 1, "compact_rev_key", 1, 0, 0, 0, 0, b""
    created: dict[str, tuple[int, int]] = {}
    for number in range(count):
        revision, value = number + 2, b"%0*d" % (VALUE_BYTES, number)
        if number % 2:
            name = f"/registry/leases/node-{number // 2 % UPDATED_KEYS}"
            create, previous = created.get(name, (0, 0))
            created[name] = create or revision, revision
            yield revision, name, int(not create), 0, create, previous, 0, value
        elif number % 4:
            name = f"/registry/events/default/event-{number - 2:032d}"
            yield revision, name, 0, 1, revision - 2, revision - 2, 0, value
        else:
            yield revision, f"/registry/events/default/event-{number:032d}", 1, 0, 0, 0, 3660, value


def kine_file(path: Path, count: int) -> Path:
    return making.kine(path, kine_rows(count), then="PRAGMA journal_mode = WAL")


def etcd_database(kine: Path, path: Path) -> Path:
    """Write etcd's database with the history in kine's file."""
    with closing(Kine(str(kine))) as source, closing(RealDisk().create(str(path))) as file:
        for _ in source.rows():
            pass
        facts = evolve(source.facts(), compact_revision=0)
        etcd_buckets.write(file, facts, (row for rows in source.rows() for row in rows), scrubbed=0)
    return path


def peak_mib(*args: object) -> float:
    """Run `trine`; return the sum of the peaks of its process and of all that this starts."""
    peaks_kib: dict[str, int] = {}

    def look(pid: str) -> None:
        # Not ru_maxrss, which would include this process's memory at the fork.
        with suppress(FileNotFoundError, ProcessLookupError):
            if found := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text()):
                peaks_kib[pid] = int(found[1])
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                for child in children.read_text().split():
                    look(child)

    command = [sys.executable, "-m", "server.main", *map(str, args)]
    with subprocess.Popen(command, cwd=CHECKOUT) as process:
        while process.poll() is None:
            look(str(process.pid))
            with suppress(subprocess.TimeoutExpired):
                process.wait(0.02)
    assert process.returncode == 0
    return sum(peaks_kib.values()) / 1024
