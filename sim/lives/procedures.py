"""The manual's procedures for the worst day: back up, restore and recover."""

import json
import re
import shutil
from collections.abc import Sequence
from typing import NamedTuple

from sim.lives.fleet import Fleet
from sim.lives.ledger import Ledger
from sim.lives.machines import Json, Machine, Volume
from sim.lives.site import Ran
from sim.lives.verdicts import BrokenPromise, Promise


class Backup(NamedTuple):
    """A source for `trine restore`."""

    source: str
    keys: frozenset[str]
    """The keys that it must have."""
    is_exact: bool
    """Whether it lacks every key that was acknowledged afterwards."""


class Procedures:
    """Remembers the operator's last backup, and the command that was interrupted."""

    def __init__(self, fleet: Fleet, ledger: Ledger) -> None:
        self._fleet = fleet
        self._ledger = ledger
        self.backup: Backup | None = None
        self.interrupted: dict[Machine, Sequence[str]] = {}
        self._saved = 0

    def examine(self) -> Json:
        """Return what `trine doctor` says of all members' endpoints."""
        fleet = self._fleet
        ran = fleet.run("doctor", "-w", "json", *fleet.access(fleet.members))
        if not ran.out:
            raise BrokenPromise(Promise.WORKS, f"trine doctor failed: {ran.err}")
        report: Json = json.loads(ran.out)
        return report

    def save(self) -> Backup:
        """Save a snapshot of a cluster that is well."""
        fleet = self._fleet
        self._saved += 1
        path, keys = fleet.site.root / f"saved-{self._saved}.db", frozenset(self._ledger.due)
        fleet.persist("snapshot", "save", str(path), *fleet.access(fleet.members[:1]))
        self.backup = Backup(str(path), keys, is_exact=True)
        return self.backup

    def await_archive(self) -> Backup:
        """Wait until doctor says that a backup and the archive have all writes so far."""
        due = dict(self._ledger.due)

        def is_archived() -> bool:
            facts = self.examine()["facts"] or {"members": ()}
            reports = [each["vitals"] for each in facts["members"] if each["vitals"]]
            until_s = max((each["archive_until_s"] for each in reports), default=0)
            return until_s > max(due.values(), default=0)

        if not self._fleet.wait_for(is_archived, limit_s=150, poll_s=3):
            raise BrokenPromise(Promise.WORKS, "the archive of changes does not get the new writes")
        self.backup = Backup("latest", frozenset(due), is_exact=False)
        return self.backup

    def go_back_to(self, backup: Backup) -> None:
        """Tell the ledger what a restore announces: the writes after the backup are lost."""
        later = self._ledger.due.keys() - backup.keys if backup.is_exact else ()
        self._ledger.give_up(keeps=backup.keys, takes_back=later)
        self.backup = backup
        for machine in self._fleet.members:
            machine.held = backup.keys

    def restore(self, machines: Sequence[Machine], backup: Backup) -> None:
        """Restore stopped members with one line, and with `--members` if the command asks."""
        options: list[str] = []
        while True:
            results = [self.restore_one(each, backup, *options) for each in machines]
            clusters = {each for ran in results for each in re.findall(r"cluster +(\w+),", ran.out)}
            failed = next((ran for ran in results if ran.code), None)
            if failed is None and len(clusters) == 1:
                return
            said = f"its plans show the clusters {clusters}" if failed is None else failed.err
            if options or not (failed is None or "--members" in failed.err):
                raise BrokenPromise(Promise.WORKS, f"trine restore failed: {said}")
            options = [f"--members={self._fleet.listing(self._fleet.members)}"]

    def restore_one(
        self, machine: Machine, backup: Backup, *options: str, killed_at: float | None = None
    ) -> Ran:
        """Run `trine restore` on one machine."""
        words = ("restore", backup.source, "--yes", *options, *machine.words)
        return self._run(machine, words, killed_at)

    def newest(self) -> Machine:
        """Return the stopped member that `trine recover` shows to have the newest data."""
        ends: dict[Machine, tuple[int, int]] = {}
        for machine in self._fleet.members:
            if not machine.is_gone and machine.volume is Volume.OWN:
                ran = self._fleet.run("recover", str(machine.data), *self._fleet.key_options)
                if found := re.search(r"up to term (\d+), index (\d+)", ran.out):
                    ends[machine] = int(found[1]), int(found[2])
        if not ends:
            raise BrokenPromise(Promise.WORKS, "trine recover can read no member's directory")
        return max(ends, key=ends.__getitem__)

    def keep_survivors(self) -> None:
        """Tell the ledger what a recovery announces: only writes on a surviving volume stay."""
        own = (e for e in self._fleet.members if not e.is_gone and e.volume is Volume.OWN)
        held = {key for each in own for key in each.held}
        self._ledger.give_up(keeps=held & self._ledger.due.keys())

    def recover(self, machine: Machine, *, killed_at: float | None = None) -> Ran:
        """Run `trine recover --yes` on a stopped member."""
        words = ("recover", str(machine.data), "--yes", *self._fleet.key_options)
        return self._run(machine, words, killed_at)

    def mount(self, machine: Machine) -> None:
        """Give a member its own volume again."""
        if machine.volume is Volume.WRONG:
            self._fleet.stop(machine)
            self._fleet.note(f"mount the volume of {machine.name}")
            shutil.rmtree(machine.data)
            machine.aside.rename(machine.data)
            machine.volume, machine.has_notes = Volume.OWN, False

    def _run(self, machine: Machine, words: Sequence[str], killed_at: float | None) -> Ran:
        ran = self._fleet.run(*words, killed_at=killed_at)
        if ran.code < 0:
            self.interrupted[machine] = words
        elif not ran.code:
            self.interrupted.pop(machine, None)
            machine.volume = Volume.OWN
        return ran
