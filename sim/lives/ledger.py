"""The clients of a life: they write new keys, and hold every answer against what was acknowledged.

Rule: only `give_up` lets a write go, and only a step or remedy that announces a loss calls it.
"""

import time
from base64 import b64decode, b64encode
from collections.abc import Collection, Iterable
from typing import Final

from sim.lives.fleet import Fleet
from sim.lives.machines import NOTES, Machine, Volume
from sim.lives.verdicts import BrokenPromise, Promise

PREFIX: Final = "/life/"


class Ledger:
    """What the cluster has acknowledged."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self.due: dict[str, float] = {}
        """The keys that the cluster must have, each with the time of its acknowledgement."""
        self._undone: set[str] = set()
        """The keys that a restore has taken back."""
        self.revision = 0
        """That of the last acknowledged write."""
        self._count = 0

    def probe(self, *others: Machine) -> bool:
        """Write through one member, and read all; return whether the write was acknowledged."""
        running = [each for each in (*self._fleet.members, *others) if each.runs]
        answering = [each for each in running if self._read(each)]
        return bool(answering) and self._write(answering[self._count % len(answering)])

    def settle(self) -> None:
        """Write, and see that every member has all keys. The cluster must be well."""
        if not self._fleet.wait_for(self.probe):
            raise BrokenPromise(Promise.WORKS, "all members were ready, but no write succeeds")
        for machine in self._fleet.members:
            self._read(machine)
            if machine.has_notes and not (machine.data / NOTES).exists():
                raise BrokenPromise(Promise.KEEPS_FILES, f"{NOTES} of {machine.name} is gone")

    def give_up(self, *, keeps: Collection[str], takes_back: Iterable[str] = ()) -> None:
        """Accept the loss of all keys but `keeps`; those of `takes_back` must be gone."""
        self.due = {key: self.due.get(key, 0.0) for key in sorted(keeps)}
        self._undone = set(takes_back)

    def allow_lower_revision(self) -> None:
        """Accept that the revision goes back, as the manual says of copies and of etcdutl."""
        self.revision = 0

    def _write(self, machine: Machine) -> bool:
        self._count += 1
        key = f"{PREFIX}{self._count:04}"
        answer = self._fleet.ask(machine, "/v3/kv/put", {"key": _coded(key), "value": _coded(key)})
        if answer is None:
            return False
        revision = int(answer["header"]["revision"])
        if revision <= self.revision:
            seen = f"{machine.name} gave a write the revision {revision} after {self.revision}"
            raise BrokenPromise(Promise.REVISION_RISES, seen)
        self.revision = revision
        self.due[key] = time.time()
        return True

    def _read(self, machine: Machine) -> bool:
        everything = {"key": _coded(PREFIX), "range_end": _coded(f"{PREFIX}~"), "keys_only": True}
        answer = self._fleet.ask(machine, "/v3/kv/range", everything)
        if answer is None:
            return False
        keys = frozenset(b64decode(each["key"]).decode() for each in answer.get("kvs", ()))
        if self._fleet.has_tls and not machine.flags["listen-client-urls"].startswith("https"):
            seen = f"{machine.name} serves {len(keys)} keys without TLS"
            raise BrokenPromise(Promise.PROTECTS, seen)
        if lost := sorted(self.due.keys() - keys):
            seen = f"{machine.name} serves {len(keys)} keys, and lacks {_listed(lost)}"
            raise BrokenPromise(Promise.KEEPS_WRITES, seen)
        if back := sorted(self._undone & keys):
            raise BrokenPromise(Promise.RESTORES_EXACTLY, f"{machine.name} serves {_listed(back)}")
        if machine.volume is not Volume.WRONG:
            machine.held, machine.usual_flags = keys, dict(machine.flags)
        return True


def _coded(text: str) -> str:
    return b64encode(text.encode()).decode()


def _listed(keys: list[str]) -> str:
    return keys[0] if len(keys) == 1 else f"{len(keys)} keys from {keys[0]} to {keys[-1]}"
