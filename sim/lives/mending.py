"""The operator who mends a cluster by doing what Trine prints, and nothing else.

Advice comes from `trine doctor`, and from the last lines of members that end or refuse clients.
Beyond that the operator knows only its own machines: which are gone, and where their volumes are.
That decides the conditions of a remedy, such as "if it is lost for good".
"""

import json
import shutil
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from enum import Enum, auto
from pathlib import Path
from typing import Final, NamedTuple

from sim.lives.fleet import Fleet
from sim.lives.ledger import Ledger
from sim.lives.life import Way
from sim.lives.machines import Json, Machine, Volume
from sim.lives.procedures import Procedures
from sim.lives.verdicts import BrokenPromise, Promise

REMEDIES_MAX: Final = 10
"""A cluster must be well after this many remedies for one step."""
STUCK_S: Final = 100.0
"""It must not take longer than this, after the last remedy, to be well or to name another."""
LASTS_S: Final = 30.0
_LOOK_S: Final = 3.0
_PASSING: Final = frozenset(
    ("elections", "sync", "slow", "disk", "memory", "files", "clock", "backup", "archive")
)
"""Checks of the machine, and of the last 15 minutes. They do not say that a cluster is unwell."""
_NO_ACTIONS: Final = ("wait", "inspect", "mend-network")
"""Steps with nothing to do for this operator; a life has no partitions."""
_JOINING: Final = {
    Way.FLAGS: "flags", Way.GROWN: "flags", Way.TOKENS: "tokens", Way.DQLITE: "dqlite",
}  # fmt: skip


class Slip(Enum):
    """What an operator remembers having done, once a remedy asks."""

    COPIES_PUT_BACK = auto()
    RESTORE_INCOMPLETE = auto()


class Advice(NamedTuple):
    """A problem with its remedy, as printed."""

    name: str
    """The same for each time that it is printed."""
    problem: str
    ways: Sequence[Json]
    printer: Machine | None
    """The member that printed it; None for doctor."""
    about: Machine | None


class Operator:
    """Follows remedies until the cluster is well."""

    def __init__(self, fleet: Fleet, ledger: Ledger, procedures: Procedures) -> None:
        self._fleet = fleet
        self._ledger = ledger
        self._procedures = procedures
        self.slip: Slip | None = None
        self.left_out: Machine | None = None
        """The member that the last restore has left out."""
        self.remedies = 0
        """How many it has followed in this life."""
        self._names: dict[str, Machine] = {}
        """Machines by the ids under which doctor has shown them."""
        self._chosen: Machine | None = None
        """The member that the steps of the current way have singled out."""

    def mend(self, *, is_hurried: bool = False) -> None:
        """Return once doctor finds nothing, or in a hurry once all members are ready."""
        fleet, patience = self._fleet, self._fleet.site.patience
        followed, first_seen = Counter[str](), dict[str, float]()
        last_s = time.monotonic()
        while True:
            self._ledger.probe()
            are_ready = fleet.are_ready()
            if are_ready and is_hurried:
                break
            advice = [*self._from_members(), *self._from_doctor(are_ready)]
            if are_ready and not advice:
                break
            now_s = time.monotonic()
            first_seen = {each.name: first_seen.get(each.name, now_s) for each in advice}
            ways = [
                (followed[each.name], number, each, way)
                for number, each in enumerate(advice)
                if (way := self._way(each, now_s - first_seen[each.name] > LASTS_S * patience))
            ]
            is_stuck = now_s - last_s > STUCK_S * patience
            if followed.total() >= REMEDIES_MAX if ways else is_stuck:
                said = " / ".join(each.problem for each in advice) or "nothing"
                seen = f"after {followed.total()} remedies Trine says: {said}"
                raise BrokenPromise(Promise.GETS_WELL, seen)
            if ways:
                _, _, chosen, way = min(ways, key=lambda each: each[:2])
                followed[chosen.name] += 1
                self._follow(chosen, way)
                first_seen.pop(chosen.name)
                last_s = time.monotonic()
            if is_hurried:
                fleet.wait_for(fleet.are_ready, _LOOK_S)
            else:
                time.sleep(_LOOK_S)
        self.slip = self.left_out = None
        self._ledger.settle()

    def require_trace(self, machine: Machine) -> None:
        """Require that doctor asks to acknowledge the replacement of a member's directory."""

        def is_reported() -> bool:
            ways = (way for e in self._from_doctor(False) if e.about is machine for way in e.ways)
            return any(step["action"] == "acknowledge" for way in ways for step in way["steps"])

        if not self._fleet.wait_for(is_reported, limit_s=5, poll_s=2):
            raise BrokenPromise(Promise.LEAVES_A_TRACE, f"doctor says nothing of {machine.name}")

    # What Trine prints.

    def _from_members(self) -> Iterator[Advice]:
        """Yield the last words of the members that have ended."""
        for machine in self._fleet.members:
            self._fleet.read_log(machine)
            if machine.process is None or not machine.has_ended:
                continue
            output = machine.process.output()
            told = last_remedy(output)
            if told is None:
                seen = f"{machine.name} ended with: {' '.join(output.splitlines()[-2:])}"
                raise BrokenPromise(Promise.NAMES_A_REMEDY, seen)
            problem, ways = told
            name = f"{machine.name} {[step['action'] for way in ways for step in way['steps']]}"
            yield Advice(name, f"{machine.name}: {problem}", ways, machine, machine)

    def _from_doctor(self, were_ready: bool) -> Iterator[Advice]:
        fleet, report = self._fleet, self._procedures.examine()
        shown: Sequence[Json] = report["facts"]["members"] if report["facts"] else ()
        by_name = {each.name: each for each in fleet.members}
        self._names |= {e["id"]: by_name[e["name"]] for e in shown if e["name"] in by_name}
        if report["status"] == "healthy":
            self._judge_healthy(shown, were_ready)
        for each in report["findings"]:
            if each["severity"] != "note" and each["check"] not in _PASSING:
                name, about = f"{each['check']} {each['member']}", self._names.get(each["member"])
                yield Advice(name, each["problem"], each["ways"], None, about)

    def _judge_healthy(self, shown: Sequence[Json], were_ready: bool) -> None:
        """A member that was not ready both before and after the examination disproves it."""
        fleet = self._fleet
        serving = fleet.members if were_ready else fleet.serving()
        if unready := [each.name for each in fleet.members if each not in serving]:
            if not fleet.wait_for(fleet.are_ready, limit_s=5):
                raise BrokenPromise(Promise.HEALTHY_IS_TRUE, f"{unready[0]} is not ready")
        elif unfit := [e for e in shown if e["role"] == "joining" or e["vitals"] is None]:
            raise BrokenPromise(Promise.HEALTHY_IS_TRUE, f"{unfit[0]['name']} has no vote")

    # The choice among the ways of a remedy.

    def _way(self, advice: Advice, has_lasted: bool) -> Json | None:
        """Return the first way whose condition holds and which leaves something to do."""
        for way in advice.ways:
            if self._holds(way["when"], advice, has_lasted) or self._is_wanted(advice, way):
                self._chosen = None
                if any(self._is_to_do(advice, step) for step in way["steps"]):
                    return way
                if way["steps"][0]["action"] == "wait" and not has_lasted:
                    return None
        return None

    def _holds(self, when: str, advice: Advice, has_lasted: bool) -> bool:
        members = self._fleet.members
        left = [each for each in members if not each.is_gone and each.volume is not Volume.LOST]
        concerned = members if advice.about is None else [advice.about]
        match when:
            case "always" | "otherwise":
                return True
            case "lasts":
                return has_lasted
            case "volume-exists":
                return any(each.volume is Volume.WRONG for each in concerned)
            case "lost-for-good":
                return advice.about is None or advice.about.is_gone or advice.about not in members
            case "quorum-runs":
                return len(self._fleet.serving()) > len(members) // 2
            case "majority-lost":
                return 0 < len(left) <= len(members) // 2
            case "all-lost":
                return not left and self._procedures.backup is not None
            case "copies-put-back":
                return self.slip is Slip.COPIES_PUT_BACK
            case "restore-incomplete":
                return self.slip is Slip.RESTORE_INCOMPLETE
            case _:  # Only a person can judge it, or it is a matter of choice.
                return False

    def _is_wanted(self, advice: Advice, way: Json) -> bool:
        """Whether a way gives up only the member that a restore has left out."""
        step = way["steps"][0]
        return step["action"] == "rejoin" and self._machines(advice, step) == [self.left_out]

    def _is_to_do(self, advice: Advice, step: Json) -> bool:
        match step["action"]:
            case "start" if step["on"] != "newest":
                return any(not (e.runs or e.is_gone) for e in self._machines(advice, step))
            case "mount":
                return any(each.volume is Volume.WRONG for each in self._fleet.members)
            case "stop":
                return False
            case action:
                return action not in _NO_ACTIONS

    def _machines(self, advice: Advice, step: Json) -> list[Machine]:
        """Return the machines that a step is done on."""
        members, on = self._fleet.members, step["on"]
        own = advice.printer or advice.about
        if on == "all":
            return list(members)
        if on == "this":
            return [own] if own else []
        if on == "others":
            return [each for each in members if each is not (self._chosen or own)]
        if on == "newest":
            self._chosen = self._chosen or self._procedures.newest()
            return [self._chosen]
        named = (self._named(each) for each in on)
        return [each for each in named if each is not None]

    def _named(self, named: Json) -> Machine | None:
        members = self._fleet.members
        found = next((each for each in members if each.name == named["name"]), None)
        if found is None and named["id"] not in self._names:
            # A member that never started has no name; the member list has its peer URL.
            urls = {f"{int(each['ID']):x}": each["peerURLs"] for each in self._fleet.listed()}
            own = urls.get(named["id"], ())
            found = next((each for each in members if self._fleet.peer_url(each) in own), None)
        return found or self._names.get(named["id"])

    # The steps of a way.

    def _follow(self, advice: Advice, way: Json) -> None:
        fleet = self._fleet
        self.remedies += 1
        self._chosen = None
        fleet.note(f"told: {advice.problem}")
        fleet.note(f"remedy: {', '.join(step['action'] for step in way['steps'])}")
        for step in way["steps"]:
            if step["action"] not in _NO_ACTIONS:
                self._do(step, self._machines(advice, step))
        if advice.printer is not None and advice.printer.has_ended:
            fleet.start(advice.printer)

    def _do(self, step: Json, machines: list[Machine]) -> None:
        fleet, procedures = self._fleet, self._procedures
        is_announced = step["loses"] != "none"
        match step["action"]:
            case "stop":
                fleet.stop(*machines)
            case "mount":
                for each in fleet.members:
                    was_up = each.process is not None and each.volume is Volume.WRONG
                    procedures.mount(each)
                    if was_up:
                        fleet.start(each)
            case "restore":
                if procedures.backup is None:
                    raise BrokenPromise(Promise.GETS_WELL, "it advises a restore without need")
                if is_announced:
                    procedures.go_back_to(procedures.backup)
                procedures.restore(machines, procedures.backup)
                self.slip = None
            case "member-remove" if not isinstance(step["on"], str):
                for named in step["on"]:
                    fleet.remove(named["id"])
                fleet.members = [e for e in fleet.members if not (e in machines and e.is_gone)]
            case "member-add" if step.get("joining", "flags") == _JOINING[fleet.founding.way]:
                self._add(machines)
            case action:
                for each in machines:
                    self._do_on(each, action, step, is_announced=is_announced)

    def _add(self, machines: list[Machine]) -> None:
        """Add members one at a time. Those whose machine is gone leave the fleet."""
        fleet = self._fleet
        fleet.members = [each for each in fleet.members if not (each in machines and each.is_gone)]
        for machine in machines:
            if not machine.is_gone:
                fleet.add(machine)
                fleet.await_ready(Promise.GETS_WELL, "after it was added as advised", [machine])

    def _do_on(self, machine: Machine, action: str, step: Json, *, is_announced: bool) -> None:
        fleet, procedures, data = self._fleet, self._procedures, str(machine.data)
        match action:
            case "start":
                fleet.start(machine)
            case "restart":
                fleet.stop(machine)
                fleet.start(machine)
            case "empty-directory":
                fleet.stop(machine)
                fleet.wipe(machine, step.get("keeps", ()))
            case "move-away" | "delete":
                _remove(Path(step["path"]))
            case "put-flags-back" | "correct-setting" | "supply-certificate" | "supply-key":
                machine.flags = dict(machine.usual_flags or machine.flags)
            case "set-flag" if "value" in step:
                machine.flags |= dict.fromkeys(step["flags"], step["value"])
            case "remove-flag":
                machine.flags = {k: v for k, v in machine.flags.items() if k not in step["flags"]}
            case "member-remove":
                fleet.remove(fleet.id_of(machine))
            case "member-promote":
                fleet.persist("member", "promote", fleet.id_of(machine), *fleet.access())
            case "member-update":
                known = next(each for each, its in self._names.items() if its is machine)
                known = known if isinstance(step["on"], str) else step["on"][0]["id"]
                url = step.get("value", fleet.peer_url(machine))
                fleet.persist("member", "update", known, "--peer-urls", url, *fleet.access())
            case "rejoin" | "acknowledge":
                fleet.must(action, data)
            case "accept-copies":
                if is_announced:
                    procedures.keep_survivors()
                    self._ledger.allow_lower_revision()
                fleet.must("rejoin", "--accept-copies", data)
                self.slip = None
            case "recover":
                if is_announced:
                    procedures.keep_survivors()
                if (ran := procedures.recover(machine)).code:
                    raise BrokenPromise(Promise.WORKS, f"trine recover failed: {ran.err}")
            case "repeat" if machine in procedures.interrupted:
                fleet.must(*procedures.interrupted.pop(machine))
            case _:
                raise BrokenPromise(Promise.GETS_WELL, f"this advice cannot help here: {step}")


def last_remedy(output: str) -> tuple[str, Sequence[Json]] | None:
    """Return the last problem that a member has printed with a remedy, and the remedy's ways."""
    for line in reversed(output.splitlines()):
        if line.startswith('{"') and '"ways"' in line:
            told: Json = json.loads(line)
            return str(told.get("reason", told["msg"])), told["ways"]
    return None


def _remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
