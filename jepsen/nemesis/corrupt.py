"""Nemesis "corrupt": damages a file of a stopped member by a flipped bit or by truncation.

It damages one member at a time, while all others are healthy and have everything that this member
had, so that a damaged journal loses no acknowledged write. The member must then refuse to start,
with a log line that says why, or come back with the same data as the others. A member that refuses
is replaced by an empty one.
"""

import json
from functools import partial
from pathlib import Path
from random import Random
from typing import ClassVar, cast

from jepsen.environment.cluster import Cluster, Need
from jepsen.nemesis.admin_requests import contents, is_settled, status, wait_until
from jepsen.nemesis.fault import (
    Arguments,
    FindingError,
    InjectedFault,
    NotApplicableError,
    Options,
    PlannedFault,
)
from jepsen.nemesis.member import Member, replace_member
from jepsen.nemesis.process import start_all
from jepsen.nemesis.targets import choose_members

PARTS = {
    "journal": ("journal/*.seg", "member/wal/*.wal"),
    "store": ("state-*.db", "member/snap/db"),
    "store log": ("state-*.db-wal",),
    "snapshot": ("snapshot-*", "member/snap/*.snap"),
}
"""Files of Trine and of etcd."""
BACK_S = 30.0
PIECE = 1 << 20
WORDS = 300
UNUSED = b"\0\xf5\xc1\xfa\xc0\xf7\xfd\xf9\xfb"
"""The bytes in the preallocated space of journals: etcd's zeros, and Trine's filler."""


class Corrupt:
    """Damages one file of a member, and checks how the member handles it."""

    name: ClassVar[str] = "corrupt"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose a file and the damage."""
        part = chance.choices(list(PARTS), (4, 3, 2, 1))[0]
        return chance.choice(("flip", "cut")), {"part": part, "who": "one"}

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Kill the member and damage its file; at the end start it and check the result."""
        (number,) = choose_members(fault.word("who"), cluster, fault.chance)
        cluster.kill(number)
        path = file_of(cluster.data_directory(number), fault.word("part"), fault.chance)
        if path is None:
            cluster.start(number)
            raise NotApplicableError(f"it has no {fault.word('part')}")
        cluster.harm(number)
        damage = flip_bit if fault.do == "flip" else truncate
        where = damage(path, fault.chance)
        what = f"{fault.do} {path.name} at {where} of {path.stat().st_size}"
        return InjectedFault((number,), what, partial(restart_and_check, cluster, number, what))

    def heal(self, cluster: Cluster) -> None:
        """Start all members, and add those that were removed."""
        start_all(cluster)
        Member().heal(cluster)


def flip_bit(path: Path, chance: Random) -> int:
    """Flip one bit in the used part of a file; return the byte's offset."""
    offset = chance.randrange(max(1, used_bytes(path)))
    with path.open("r+b") as file:
        file.seek(offset)
        old = file.read(1)
        file.seek(offset)
        file.write(bytes([(old[0] if old else 0) ^ 1 << chance.randrange(8)]))
    return offset


def truncate(path: Path, chance: Random) -> int:
    """Truncate a file in the second half of its used part; return its new size."""
    end = used_bytes(path)
    size_bytes = chance.randint(end // 2, max(0, end - 1))
    with path.open("r+b") as file:
        file.truncate(size_bytes)
    return size_bytes


def used_bytes(path: Path) -> int:
    """Return the size of a file without the preallocated space at its end."""
    with path.open("rb") as file:
        end = file.seek(0, 2)
        while end:
            begin = max(0, end - PIECE)
            file.seek(begin)
            piece = file.read(end - begin).rstrip(UNUSED)
            if piece:
                return begin + len(piece)
            end = begin
    return 0


def file_of(directory: Path, part: str, chance: Random) -> Path | None:
    """Choose a file of one of the `PARTS` that is not empty; None if there is none."""
    found = [path for pattern in PARTS[part] for path in sorted(directory.glob(pattern))]
    full = [path for path in found if path.is_file() and used_bytes(path)]
    return chance.choice(full) if full else None


def restart_and_check(cluster: Cluster, number: int, what: str) -> str:
    """Start the damaged member; return what it did. Raises FindingError if that is incorrect.

    The cluster is healthy again in both cases.
    """
    before = len(cluster.log_text(number))
    cluster.start(number)
    if not cluster.wait_ready(number, BACK_S):
        code, output = cluster.exit_code(number), cluster.log_text(number)[before:].strip()
        cluster.kill(number)
        replace_member(cluster, number)
        if code is None:
            raise FindingError(f"{what}: m{number} neither answers nor ends")
        if code <= 0 or not output:
            raise FindingError(f"{what}: m{number} ended with {code} and said {output[-200:]!r}")
        return f"it refused, with exit code {code}: {_reason(output)}"
    if not wait_until(lambda: is_settled(cluster), BACK_S):
        raise FindingError(f"{what}: m{number} answers, and does not catch up")
    differs = _differing(cluster, number)
    if differs:
        replace_member(cluster, number)
        raise FindingError(f"{what}: m{number} serves data that the others do not have: {differs}")
    cluster.trust(number)
    return "it came back with the same data as the others"


def _reason(said: str) -> str:
    """Return the member's reason not to start, from its panic or its last log line."""
    lines = said.splitlines()
    line = next((each for each in lines if each.startswith("panic: ")), lines[-1])
    try:
        entry = cast(object, json.loads(line))
    except ValueError:
        return line[-WORDS:]
    if isinstance(entry, dict):
        words = cast(dict[str, object], entry)
        line = ": ".join(str(words[name]) for name in ("msg", "reason", "error") if name in words)
    return line[:WORDS]


def _differing(cluster: Cluster, number: int) -> str:
    """Return the first keys that differ between this member and another at the same revision."""
    other = (number + 1) % cluster.size
    mine, theirs = cluster.client_endpoint(number), cluster.client_endpoint(other)
    answer = status(mine)
    if answer is None:
        return "it does not answer"
    revision = answer.header.revision
    one, two = contents(mine, revision), contents(theirs, revision)
    keys = sorted(key for key in one.keys() | two.keys() if one.get(key) != two.get(key))
    return ", ".join(f"{key!r}: {one.get(key)} and {two.get(key)}" for key in keys[:3])
