"""What each kind of step does, with its slips. `sim.lives.life` lists them.

A step begins when all members are ready. It leaves the rest to the operator's remedies, unless the
manual promises that nothing needs doing: then it waits, and holds Trine to that.
"""

import shutil
import time
from random import Random
from typing import Final

from sim.lives.fleet import Fleet
from sim.lives.ledger import PREFIX, Ledger
from sim.lives.life import MEMBERS_MAX, USUAL, Step, Way
from sim.lives.machines import Machine, Volume, copy_directory, stores_of
from sim.lives.mending import Operator, Slip
from sim.lives.procedures import Backup, Procedures
from sim.lives.verdicts import BrokenPromise, Promise

_OUTAGE_S_MAX: Final = 25.0
_TLS_FLAGS: Final = ("client-cert-auth", "cert-file", "key-file", "trusted-ca-file")


class DoesNotFit(Exception):
    """The cluster is not of the kind that a step needs. Nothing was done."""


class Steps:
    """Takes one step. Each public method is a kind."""

    def __init__(
        self,
        step: Step,
        fleet: Fleet,
        ledger: Ledger,
        procedures: Procedures,
        operator: Operator,
        chance: Random,
    ) -> None:
        self._how = step.how
        self._is_hurried = step.is_hurried
        self._fleet = fleet
        self._ledger = ledger
        self._procedures = procedures
        self._operator = operator
        self._chance = chance
        at = step.member % len(fleet.members)
        self._all = [*fleet.members[at:], *fleet.members[:at]]
        """The members, beginning with the one that the step names."""
        self._one = self._all[0]
        self._majority = self._all[: len(self._all) - (len(self._all) - 1) // 2]

    # Members.

    def grow(self) -> None:
        """Add a member; or go from one to three, as a StatefulSet's `replicas` does."""
        fleet = self._fleet
        _needs(len(self._all) < MEMBERS_MAX, "fewer members")
        if self._how == "replicas" and fleet.has_flags and len(self._all) == 1:
            new = [fleet.new_machine(), fleet.new_machine()]
            fleet.members += new
            for each in new:
                each.flags["initial-cluster"] = fleet.listing(fleet.members)
                fleet.start(each)
            return
        machine = fleet.new_machine()
        if self._how == "add_left_out" and fleet.has_flags:
            fleet.members.append(machine)
            machine.flags["initial-cluster"] = fleet.listing(fleet.members)
            machine.flags["initial-cluster-state"] = self._chance.choice(("new", "existing"))
            fleet.start(machine)
            return
        is_learner = self._how == "learner" and fleet.has_flags
        fleet.add(machine, *["--learner"] * is_learner)
        if self._how == "add_repeated" and fleet.has_flags:
            url = fleet.peer_url(machine)
            fleet.run("member", "add", machine.name, "--peer-urls", url, *fleet.access(self._all))
        if is_learner:
            fleet.persist("member", "promote", fleet.id_of(machine), *fleet.access(self._all),
                          done="can only promote a learner member\n")  # fmt: skip
        fleet.await_ready(Promise.WORKS, "after it was added")

    def shrink(self) -> None:
        """Remove a member, whose service may go on starting it."""
        fleet, machine = self._fleet, self._one
        _needs(len(self._all) > (2 if self._how == "while_down" else 1), "more members")
        member_id = fleet.id_of(machine)
        if self._how == "while_down":
            fleet.stop(machine)
        fleet.members.remove(machine)
        fleet.remove(member_id)
        if self._how != USUAL:
            fleet.wait_for(lambda: not machine.runs, limit_s=10)
            fleet.start(machine)
            self._watch(machine, seconds=6)
        fleet.stop(machine)

    def replace(self) -> None:
        """A machine is gone for good, or is installed anew; another takes its place."""
        fleet, machine = self._fleet, self._one
        _needs(len(self._all) >= 3, "three members")
        member_id = fleet.id_of(machine)
        fleet.stop(machine, kills=True)
        self._require_service(f"{machine.name} was killed")
        if self._how == "same_address":
            fleet.members.remove(machine)
            fleet.remove(member_id)
            fleet.wipe(machine)
        else:
            machine.is_gone = True
            self._operator.mend()
            machine = fleet.new_machine()
        fleet.add(machine)
        fleet.await_ready(Promise.WORKS, "after it was added")

    def readdress(self) -> None:
        """Move a member to another address. The others' flags keep the old one."""
        fleet, machine = self._fleet, self._one
        _needs(len(self._all) != 2, "a quorum without the member")
        member_id = fleet.id_of(machine)
        fleet.stop(machine)
        old = fleet.peer_url(machine)
        fleet.give_address(machine)
        new = fleet.peer_url(machine)
        if listing := machine.flags.get("initial-cluster"):
            machine.flags["initial-cluster"] = listing.replace(old, new)
        if fleet.founding.way is Way.DQLITE:
            (machine.data / "update.yaml").write_text(f"Address: {fleet.peer_address(machine)}\n")
        if is_alone := len(self._all) == 1:
            fleet.start(machine)
            fleet.await_ready(Promise.WORKS, "at its new address")
        if fleet.founding.way is not Way.DQLITE and (self._how == USUAL or is_alone):
            fleet.persist("member", "update", member_id, "--peer-urls", new, *fleet.access())
        fleet.start(machine)

    def roll(self) -> None:
        """Restart each member as soon as the one before is ready; pods may lose their volumes."""
        fleet, loses = self._fleet, self._how == "volumes_lost"
        _needs(not loses or len(self._all) >= 3, "three members")
        for machine in self._all:
            fleet.stop(machine, kills=self._how == "killed" or (loses and self._is_hurried))
            if loses:
                fleet.wipe(machine)
            fleet.start(machine)
            fleet.await_ready(Promise.HEALS if loses else Promise.WORKS, "in a rollout", [machine])
            self._ledger.probe()

    def upgrade(self) -> None:
        """Restart each member with this release."""
        for machine in self._all:
            machine.is_old = False
        self.roll()

    def outage(self) -> None:
        """Kill one member or all, and start them again."""
        fleet = self._fleet
        one = (fleet.leader() if self._how == "leader" else None) or self._one
        killed = self._all if self._how == "all" else [one]
        fleet.stop(*killed, kills=True)
        if len(killed) == 1 and len(self._all) >= 3:
            self._require_service(f"{one.name} was killed")
        self._start_again(killed, Promise.WORKS)

    # Volumes.

    def lose_volume(self) -> None:
        """Start one member or a majority on empty volumes; their own may still exist."""
        fleet, is_kept = self._fleet, self._how.endswith("unmounted")
        # Beside no member with the data, an empty one cannot know that it had a cluster.
        _needs(len(self._all) >= 2, "two members")
        struck = [self._one]
        if self._how.startswith("majority"):
            struck = self._majority[: len(self._all) - 1]
        fleet.stop(*struck, kills=self._chance.random() < 0.5)
        for machine in struck:
            if is_kept:
                copy_directory(machine.data, machine.aside)
            fleet.wipe(machine)
            machine.volume = Volume.WRONG if is_kept else Volume.LOST
            fleet.start(machine)
        if len(struck) < len(self._all) / 2:
            fleet.await_ready(Promise.HEALS, "on an empty volume")
            if is_kept or not self._is_hurried:
                self._operator.require_trace(self._one)
        else:
            self._watch(seconds=12)
        if is_kept:
            self._operator.mend()

    def exchange_volumes(self) -> None:
        """Two members start on each other's volumes."""
        fleet, pair = self._fleet, self._all[:2]
        _needs(len(pair) == 2, "two members")
        fleet.stop(*pair)
        for machine in pair:
            machine.data.rename(machine.aside)
            machine.volume = Volume.WRONG
        for machine, other in (pair, reversed(pair)):
            copy_directory(other.aside, machine.data)
            fleet.start(machine)
        self._watch(seconds=3)
        self._operator.mend()

    def copy_volumes(self) -> None:
        """Copy all directories to new volumes. A majority may start once before that is done."""
        fleet = self._fleet
        fleet.stop(*self._all)
        for machine in self._all:
            machine.data.rename(machine.aside)
            copy_directory(machine.aside, machine.data)
        if self._how == "started_early":
            for machine in self._majority:
                shutil.rmtree(machine.data / "journal")
                fleet.start(machine)
            time.sleep(2 * fleet.site.patience)
            fleet.stop(*self._majority)
            for machine in self._majority:
                journal = machine.aside / "journal"
                shutil.copytree(journal, machine.data / "journal", dirs_exist_ok=True)
        for machine in self._all:
            shutil.rmtree(machine.aside)
        self._start_again(self._all, Promise.WORKS)

    def damage(self) -> None:
        """Damage the files of one stopped member."""
        fleet, machine = self._fleet, self._one
        _needs(len(self._all) >= 3, "three members")
        fleet.stop(machine)
        if self._how == "journal_deleted":
            shutil.rmtree(machine.data / "journal")
        else:
            with stores_of(machine.data)[-1].open("r+b") as file:
                size = file.seek(0, 2)
                begin = self._chance.randrange(size // 2) // 4096 * 4096
                file.truncate(begin + 4096 * (self._how == "cut"))
                file.truncate(size if self._how == "zeroed" else None)
        self._start_again([machine], Promise.HEALS)

    def put_back(self) -> None:
        """Copy one member or each in turn while it is stopped, and put the copies back later."""
        fleet = self._fleet
        _needs(len(self._all) >= 3, "three members")
        struck = self._all if self._how == "all" else [self._one]
        held: dict[Machine, frozenset[str]] = {}
        for machine in struck:
            held[machine] = machine.held
            fleet.stop(machine)
            copy_directory(machine.data, machine.aside)
            self._start_again([machine], Promise.WORKS)
            self._ledger.settle()
        self._watch(seconds=2)
        fleet.stop(*struck)
        for machine in struck:
            shutil.rmtree(machine.data)
            machine.aside.rename(machine.data)
            machine.held = held[machine]
        if len(struck) == 1:
            return self._start_again(struck, Promise.HEALS)
        self._procedures.keep_survivors()
        self._ledger.allow_lower_revision()
        self._operator.slip = Slip.COPIES_PUT_BACK
        for machine in struck:
            fleet.start(machine)
        return None

    # Backups.

    def back_up(self) -> None:
        """Save a snapshot, and verify the scheduled backups if there are any."""
        if self._fleet.founding.backups:
            self._verify_backups()
        self._procedures.save()

    def prune(self) -> None:
        """Delete all backups that the shortest retention does not keep."""
        fleet = self._fleet
        _needs(fleet.founding.backups, "scheduled backups")
        self._procedures.await_archive()
        fleet.must("backup", "prune", f"--backup-dir={fleet.backup_dir}", "--backup-retention=1")
        self._verify_backups()

    def restore(self) -> None:
        """Restore all members from a backup, which is often older than the last steps."""
        fleet, procedures, how = self._fleet, self._procedures, self._how
        _needs(how != "latest" or fleet.founding.backups, "scheduled backups")
        _needs(how != "tls_forgotten" or (fleet.has_tls and fleet.has_flags), "flags for TLS")
        backup = procedures.await_archive() if how == "latest" else self._saved()
        fleet.stop(*self._all)
        procedures.go_back_to(backup)
        if how == "at_start":
            # The same step may come twice in a life, and each value takes effect once.
            value = f"{backup.source}#{self._ledger.revision}"
            for machine in self._all:
                machine.flags["restore"] = value
                fleet.start(machine)
            self._operator.slip = Slip.RESTORE_INCOMPLETE
            return
        if how == "volumes_lost":
            for machine in self._all:
                fleet.wipe(machine)
        if how == "interrupted":
            procedures.restore_one(self._one, backup, killed_at=self._chance.random())
        is_short = how == "left_out" and len(self._all) >= 3
        for _ in range(1 + (how == "repeated")):
            procedures.restore(self._all[is_short:], backup)
        if how == "tls_forgotten":
            self._forget_tls(self._one)
        if is_short or how == "tls_forgotten":
            self._operator.slip = Slip.RESTORE_INCOMPLETE if is_short else None
            self._operator.left_out = self._one if is_short else None
            for machine in self._all:
                fleet.start(machine)
            self._watch(seconds=5)
        else:
            self._start_again(self._all, Promise.WORKS)

    def recover(self) -> None:
        """Make a new cluster of one member, and add the others again."""
        fleet, procedures = self._fleet, self._procedures
        fleet.stop(*self._all, kills=self._chance.random() < 0.5)
        first = procedures.newest()
        if self._how == "force_new_cluster" and "force-new-cluster" not in first.flags:
            first.flags["force-new-cluster"] = "true"
        else:
            if self._how == "interrupted":
                procedures.recover(first, killed_at=self._chance.random())
            for _ in range(1 + (self._how == "repeated")):
                if (ran := procedures.recover(first)).code:
                    raise BrokenPromise(Promise.WORKS, f"trine recover failed: {ran.err}")
        fleet.members = [first]
        self._start_again([first], Promise.WORKS)
        self._ledger.settle()
        for machine in self._all:
            if machine is not first:
                fleet.wipe(machine)
                fleet.add(machine)
                fleet.await_ready(Promise.WORKS, "after it was added again")

    def take_over(self) -> None:
        """Follow etcd's runbook: restore a snapshot for each member with etcd's tool."""
        fleet = self._fleet
        _needs(fleet.has_flags, "etcd's flags")
        backup = self._saved()
        for machine in self._all:
            flags = {"name": machine.name, "initial-cluster": fleet.listing(self._all)}
            flags["initial-advertise-peer-urls"] = fleet.peer_url(machine)
            is_made = fleet.site.restore_as_etcd(
                fleet.site.root / backup.source, machine.aside, flags
            )
            _needs(is_made, "etcdutl")
        fleet.stop(*self._all)
        self._procedures.go_back_to(backup)
        self._ledger.allow_lower_revision()
        for machine in self._all:
            shutil.rmtree(machine.data)
            machine.aside.rename(machine.data)
            machine.has_notes = False
            machine.flags["initial-cluster"] = fleet.listing(self._all)
        self._start_again(self._all, Promise.WORKS)

    # Upkeep.

    def rotate(self) -> None:
        """Put a new encryption key first, or renew all certificates, while the members serve."""
        fleet = self._fleet
        if self._how == "keys":
            _needs(fleet.founding.encrypted, "encryption")
            fleet.must("encryption", "add-key", str(fleet.key_file))
            self._watch(seconds=self._chance.choice((2, 4, 6)))
        elif fleet.founding.way is Way.TOKENS:
            for machine in self._all:
                fleet.persist("certs", "renew", "--data-dir", str(machine.data))
            fleet.issue_client_certificate()
        else:
            _needs(fleet.has_tls, "certificates")
            for machine in self._all:
                fleet.issue_certificates(machine)

    def undo(self) -> None:
        """Delete all keys by mistake, and undo that."""
        fleet = self._fleet
        self._ledger.settle()
        since = f"--since-revision={self._ledger.revision}"
        fleet.persist("del", "--prefix", PREFIX, *fleet.access([self._one]))
        fleet.persist("undo", "--prefix", PREFIX, since, "--yes", *fleet.access(self._all[-1:]))

    # Parts of steps.

    def _saved(self) -> Backup:
        """Return the last snapshot, or a new one; the cluster has a newer write in either case."""
        backup = self._procedures.backup
        if backup is None or not backup.is_exact:
            backup = self._procedures.save()
        self._ledger.settle()
        return backup

    def _verify_backups(self) -> None:
        fleet = self._fleet
        self._procedures.await_archive()
        where = f"--backup-dir={fleet.backup_dir}"
        fleet.persist("backup", "verify", "latest", where, *fleet.key_options)

    def _forget_tls(self, machine: Machine) -> None:
        for name in ("listen-client-urls", "advertise-client-urls"):
            machine.flags[name] = machine.flags[name].replace("https", "http")
        machine.flags = {k: v for k, v in machine.flags.items() if k not in _TLS_FLAGS}

    def _start_again(self, machines: list[Machine], promise: Promise) -> None:
        for machine in machines:
            self._fleet.start(machine)
        self._fleet.await_ready(promise, "after its start")

    def _require_service(self, after: str) -> None:
        if not self._fleet.wait_for(self._ledger.probe, _OUTAGE_S_MAX, poll_s=1):
            raise BrokenPromise(Promise.SURVIVES, f"no write succeeds after {after}")

    def _watch(self, *others: Machine, seconds: float) -> None:
        """Let clients go on for a while, before the operator looks."""
        end_s = time.monotonic() + seconds
        while time.monotonic() < end_s:
            self._ledger.probe(*others)
            time.sleep(1)


def _needs(holds: bool, what: str) -> None:
    if not holds:
        raise DoesNotFit(f"it needs {what}")
