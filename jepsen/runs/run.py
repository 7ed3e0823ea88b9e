"""One complete run: make the cluster, run, judge, write the results, clean up.

Everything that was made on this machine is removed, even after errors. The results are

    OUT/history.jsonl    what clients saw
    OUT/results.json     the verdict table, findings, facts
    OUT/index.html       the page
    OUT/members/*.log    what members logged
    OUT/rerun            the command again
    OUT/data/            the data directories, of a run that did not pass
"""

import json
import resource
import shutil
import time
from collections.abc import Sequence
from pathlib import Path
from secrets import token_hex
from typing import Final

from attrs import define, evolve, field, frozen

from jepsen.checkers.finding import Finding
from jepsen.checkers.owners import CLUSTER
from jepsen.checkers.verdict import Judgement, judge
from jepsen.chores.routine import Routine, chores_named, usable_chores, uses_of
from jepsen.clients.endpoint import Member
from jepsen.clients.status_polls import StatusPolls
from jepsen.environment.cluster import ClusterError, Need
from jepsen.environment.link_proxy import LinkProxy
from jepsen.environment.machines import Builds, Machines, Proxies
from jepsen.environment.network import Loopback, Namespaces, Network, why_no_namespaces
from jepsen.environment.registry import Registry, clean_up_ended_runs
from jepsen.environment.servers import Endpoints, ServerError, server_of
from jepsen.nemesis.admin import rolling_restart
from jepsen.nemesis.admin_requests import is_settled, wait_until
from jepsen.nemesis.fault import EVERY_MS, FindingError
from jepsen.nemesis.injector import SETTLE_S, FaultInjector
from jepsen.nemesis.selection import MissingNeedError, RunNemeses, SelectedNemeses, select_nemeses
from jepsen.report.logs import internal_errors
from jepsen.report.page import write_page
from jepsen.runs.drills import MARGIN_MS, Drill
from jepsen.runs.phases import BOUNDS, Say, Trial
from jepsen.workloads.catalogue import named
from jepsen.workloads.known_faults import AVOIDED
from jepsen.workloads.plan import Load, make_plan
from sim.histories.history import History
from sim.histories.history_file import write_history
from sim.histories.ops import Json

OUTPUT_NAMES: Final = frozenset(
    ("history.jsonl", "results.json", "index.html", "members", "rerun", "data", "files", "disks")
)
"""The names that a run writes; a directory that contains anything else is refused."""
AUTO, DIRECT, PROXIED = LINKS = ("auto", "direct", "proxied")


class NotStartedError(Exception):
    """The requested run cannot start; the text says why, and what is possible."""


@frozen
class RunArguments:
    """The arguments of the command line."""

    server: str
    load: Load
    nemesis: str
    seed: int
    out: Path
    command: str
    """The command line that repeats this run."""
    planted: str = ""
    upgrade_to: str = ""
    links: str = AUTO
    is_loopback: bool = False
    """Whether to use loopback even if namespaces are possible."""
    keeps_data: bool = False
    as_linear: bool = False
    spares_known: bool = False
    server_flags: tuple[str, ...] = ()
    fault_interval_ms: int = EVERY_MS
    beside: str = "none"
    """The chores."""
    drill: Drill | None = None
    """Its faults replace those of the seed. With `upgrade_to`, every other member runs that."""


def execute_run(asked: RunArguments, say: Say) -> Judgement:
    """Run, judge and write the results. Raises NotStartedError, and the harness's own errors."""
    try:
        server = server_of(asked.server, planted=asked.planted, flags=asked.server_flags)
        second = server_of(asked.upgrade_to, flags=asked.server_flags) if asked.upgrade_to else None
        named(asked.load.workload)
        nemeses = select_nemeses(asked.nemesis)
        chores = chores_named(asked.beside)
    except ValueError as error:
        raise NotStartedError(str(error)) from error
    _prepare(asked.out)
    (asked.out / "rerun").write_text(f"{asked.command}\n", encoding="utf-8")
    for sentence in clean_up_ended_runs():
        say(sentence)
    if isinstance(server, Endpoints):
        if nemeses.names:
            raise NotStartedError("members that run already get no faults: give --nemesis none")
        if chores:
            raise NotStartedError("members that run already get no chores: give --beside none")
        load = evolve(asked.load, members=len(server.endpoints))
        return _Run(evolve(asked, load=load), say).on_endpoints(server)
    if isinstance(second, Endpoints):
        raise NotStartedError("--upgrade-to names a build: trine:CHECKOUT or etcd:PATH")
    try:
        return _Run(asked, say, server.version()).on_machines(Builds(server, second), nemeses)
    except (ServerError, MissingNeedError) as error:
        raise NotStartedError(str(error)) from error


@define(eq=False)
class _Run:
    asked: RunArguments
    say: Say
    version: str = ""
    notes: list[str] = field(factory=list[str])
    nemeses: RunNemeses | None = None
    routine: Routine | None = None

    def on_machines(self, builds: Builds, nemeses: SelectedNemeses) -> Judgement:
        """Run against members that this run starts."""
        size = self.asked.load.members
        uses = nemeses.needs | uses_of(chores_named(self.asked.beside))
        # The newcomer is the last machine, and never the spare one.
        slots = size + (2 if Need.NEWCOMER in uses else Need.SPARE in uses)
        registry = Registry(token_hex(3))
        try:
            network = self._network(registry, slots)
            # It must precede grpc's first thread, because threads inherit the network of their
            # creator.
            network.enter()
            proxies = self._proxies(network, slots, nemeses)
            out = self.asked.out.absolute()
            machines = Machines(size, slots, out, builds, network, registry, uses, proxies)
            try:
                judgement = self._on(machines, nemeses)
            finally:
                machines.close()
                network.leave()
        finally:
            for sentence in registry.close():
                self.say(sentence)
        if judgement.passed and not self.asked.keeps_data:
            for name in ("data", "files", "disks"):
                shutil.rmtree(self.asked.out / name, ignore_errors=True)
        return judgement

    def _network(self, registry: Registry, slots: int) -> Network:
        why_not = "asked for" if self.asked.is_loopback else why_no_namespaces()
        if why_not:
            self._note(f"no namespaces ({why_not}): all on loopback, with fewer nemeses")
            return Loopback(slots)
        return Namespaces(registry, slots)

    def _proxies(self, network: Network, slots: int, nemeses: SelectedNemeses) -> Proxies | None:
        is_wanted = Need.LINKS in nemeses.needs or not network.has_namespaces
        if self.asked.links == DIRECT or (self.asked.links == AUTO and not is_wanted):
            return None
        return LinkProxy(network, slots)

    def _on(self, machines: Machines, nemeses: SelectedNemeses) -> Judgement:
        builds, load = machines.builds, self.asked.load
        usable, sentences = nemeses.usable(machines)
        chores, left_out = usable_chores(self.asked.beside, machines)
        for sentence in (*sentences, *left_out):
            self._note(sentence)
        run = f"run {machines.registry.run}, seed {self.asked.seed}"
        self.say(f"{load.members} members of {builds.first.label}, {self.version}; {run}")
        machines.lay_out()
        self._form(machines)
        for chore in chores:
            chore.prepare(machines)
        endpoints = [machines.client_endpoint(number) for number in range(machines.size)]
        trial = self._trial(endpoints, builds.first.label, usable)
        machines.witnessed_rev = trial.witnessed.complete_to
        if (drill := self.asked.drill) is not None:
            self.nemeses = RunNemeses(
                FaultInjector(machines, drill.faults, trial.now_ms, trial.tell, late_ms=MARGIN_MS)
            )
        elif usable.names:
            self.nemeses = RunNemeses.of(
                usable, machines, self.asked.seed, load.duration_ms, trial.now_ms, trial.tell,
                self.asked.fault_interval_ms,
            )  # fmt: skip
        trial.fault_injection = self.nemeses
        if chores:
            self.routine = Routine(chores, machines, self.asked.seed, trial.now_ms, self.nemeses)
            trial.fault_injection = self.routine
        return self._judged(trial, machines)

    def _form(self, machines: Machines) -> None:
        """Form the cluster; from then on its members must keep their data."""
        machines.form()
        if self.asked.drill is not None and self.asked.upgrade_to:
            upgraded = range(0, machines.size, 2)
            try:
                rolling_restart(machines, upgraded, second=True)
            except FindingError as error:
                raise ClusterError(f"the upgrade before the drill: {error}") from error
            self._note(f"{', '.join(map(machines.name, upgraded))} run {self.asked.upgrade_to}")
        if not wait_until(lambda: is_settled(machines), SETTLE_S):
            raise ClusterError("the members have a leader, and do not all get their votes")
        for number in range(machines.size):
            machines.trust(number)

    def on_endpoints(self, server: Endpoints) -> Judgement:
        """Run against an existing cluster, which must be empty."""
        for endpoint in server.endpoints:
            member = Member(endpoint)
            answer = member.status(3.0)
            member.close()
            if answer is None:
                raise NotStartedError(f"no member answers at {endpoint}")
            self.version = answer.version
            if answer.header.revision != 1:
                raise NotStartedError(
                    f"{endpoint} is at revision {answer.header.revision}: a cluster is judged from "
                    "its first revision on; give an empty one"
                )
        return self._judged(self._trial(server.endpoints, "endpoints", SelectedNemeses(())))

    def _trial(self, endpoints: Sequence[str], label: str, nemeses: SelectedNemeses) -> Trial:
        asked, load = self.asked, self.asked.load
        facts: dict[str, Json] = {
            "seed": asked.seed,
            "server": asked.server,
            "label": label,
            "version": self.version,
            "members": len(endpoints),
            "workload": load.workload,
            "nemesis": asked.nemesis,
            "beside": asked.beside,
            "time_s": load.duration_ms // 1000,
            "rate": load.rate,
            "bounds": {**BOUNDS, **nemeses.bounds()},
        }
        if asked.spares_known:
            self._note(AVOIDED)
        plan = make_plan(asked.seed, load)
        if asked.drill is not None:
            plan = evolve(plan, items=(*plan.items, *asked.drill.items))
        return Trial(plan, endpoints, facts, self.say, spares_known=asked.spares_known)

    def _judged(self, trial: Trial, machines: Machines | None = None) -> Judgement:
        out, nemeses = self.asked.out, self.nemeses
        polls = StatusPolls(trial.endpoints, lambda: trial.real.now_us)
        used_s = _cpu_s()
        polls.begin()
        try:
            with trial.real.interruptible():
                history = trial.perform()
        finally:
            polls.end()
            write_history(out / "history.jsonl", trial.history)
        used_s = _cpu_s() - used_s
        observed = [] if machines is None else self._observed(trial, history, machines)
        began_s = time.monotonic()
        workloads = [each.name for each in named(self.asked.load.workload)]
        seen = nemeses.findings() if nemeses is not None else []
        seen += observed + internal_errors(out / "members")
        judgement = judge(history, workloads, as_linear=self.asked.as_linear, seen=seen)
        judged_s = time.monotonic() - began_s
        for note in nemeses.notes() if nemeses is not None else []:
            self._note(note)
        ran_s = history.ended_us / 1e6
        self._note(
            f"{len(history.calls)} calls in {ran_s:.0f} s; clients took {used_s / ran_s:.2f} of a "
            f"core; judged in {judged_s:.1f} s"
        )
        results: dict[str, Json] = {"facts": history.facts, **judgement.as_json()}
        results["notes"] = list(self.notes)
        text = json.dumps(results, indent=1)
        (out / "results.json").write_text(f"{text}\n", encoding="utf-8")
        write_page(out, trial.plan, history, judgement, pulse=polls.lines, notes=self.notes)
        return judgement

    def _observed(self, trial: Trial, history: History, machines: Machines) -> list[Finding]:
        """Return what the data directories, the chores and the drill show; note their figures."""
        began_s = time.time() - trial.real.now_us / 1e6
        found = [
            Finding.own(
                CLUSTER,
                "faults/gave-up-data",
                f"m{each.number}: {each.signs}",
                (),
                min(history.ended_us, max(0, int((each.time_s - began_s) * 1e6))),
            )
            for each in machines.custody.close()
        ]
        notes = [f"{machines.custody.compared} sound directories: {len(found)} were given up"]
        if self.routine is not None:
            self.say("judging the chores")
            self.routine.verify(history)
            found += self.routine.findings
            notes += self.routine.notes
        if self.asked.drill is not None:
            drilled, figures = self.asked.drill.judge(history)
            found += drilled
            notes += figures
        for note in notes:
            self._note(note)
        return found

    def _note(self, sentence: str) -> None:
        self.notes.append(sentence)
        self.say(sentence)


def _cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_SELF)
    return used.ru_utime + used.ru_stime


def _prepare(out: Path) -> None:
    """Make an empty directory; refuse one that contains files of others."""
    try:
        out.mkdir(parents=True, exist_ok=True)
        names = {path.name for path in out.iterdir()}
    except OSError as error:
        raise NotStartedError(f"{out} cannot be written to: {error.strerror}") from error
    if odd := sorted(names - OUTPUT_NAMES):
        raise NotStartedError(f"{out} is not empty and no run's: it has {odd[0]!r} in it")
    for name in names:
        path = out / name
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
