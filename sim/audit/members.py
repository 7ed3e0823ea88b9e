"""Applies the checks of this package to the members of one run, in either tier.

They only observe, and a finding does not end the run: its report names the cause, and then what
clients saw of it. Members with a damaged disk or another cluster's log are not checked.

It also records in which states members meet rare events, for `sim.batches.guide`.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final

from attrs import define

from core.events import inputs
from core.events.effects import Effect
from core.mvcc import invariants
from core.mvcc.loading import Facts, Row
from core.node import Node
from net.event_loop.driver import Driver
from net.raft import messages
from net.raft.replicator import RaftInput, RaftOutput
from sim.audit.durability import DiskRules, Platter
from sim.audit.keeping import KeepingRules
from sim.audit.log_size import LogSize
from sim.audit.prefixes import PrefixRules
from sim.audit.quorums import QuorumRules
from sim.audit.quota import QuotaRules
from sim.audit.reference import Reference
from sim.consensus.engines import KEPT_BYTES
from sim.consensus.raft_checker import RaftChecker, Watched
from sim.histories.history import Logged
from sim.plans.plan import Options

_RARE: Final = frozenset((
    inputs.Elected, inputs.Deposed, inputs.Installed, inputs.Lost, inputs.ReadLost, inputs.Refused,
    inputs.DiskRoom, inputs.StatesDiffer,
))  # fmt: skip
OBSERVED: Final = _RARE | {inputs.Committed, inputs.CommandReceived, inputs.ReadReady}
"""The inputs of a core that `Audit.stepped` needs."""
_SENT: Final = frozenset(
    ("AppendEntriesResponse", "RequestVote", "RequestVoteResponse", "ReadIndexProbe")
)
_USUAL: Final = Options()
_PROMISE_BYTES: Final = 18
"""An acknowledgement without its stamp. Most repeat the one before, and are not decoded."""


@define
class _Life:
    driver: Driver
    node: Node
    quota: QuotaRules
    directory: tuple[int, int]
    """Its incarnation, and how often the member had lost data."""
    rules: tuple[DiskRules, QuorumRules] | None = None
    last_sent: tuple[int, bytes] = (0, b"")
    log: LogSize | None = None
    prefixes: PrefixRules | None = None
    """Only with limits, or with compactions for room: its checks read all keys."""


class Audit:
    """The checks of one run. Members are machines, numbered from 0."""

    def __init__(self, truth: RaftChecker, options: Options = _USUAL) -> None:
        self.found: dict[str, tuple[int, str]] = {}
        """For each broken invariant: when it first broke, in µs, and how."""
        self.states: dict[str, int] = {}
        """When a member was first in each state, in ms."""
        self.keeping = KeepingRules(
            truth, self._report, founders=options.members, voters_wanted=options.voters
        )
        self._truth = truth
        self._log_bytes = options.log_bytes
        self._reference = Reference()
        self._lives: dict[int, _Life] = {}

    def began(self, number: int, driver: Driver, platter: Platter, *, is_damaged: bool) -> None:
        """Check what a member has loaded, and follow it from its first turn on."""
        before = self._lives.pop(number, None)
        if is_damaged or number in self._truth.apart:
            return
        node, engine, me = driver.node, driver.engine, driver.node.config.member_id
        self.keeping.began(me, node.config.incarnation, engine)
        directory = node.config.incarnation, self._truth.losses[me]
        life = self._lives[number] = _Life(driver, node, QuotaRules(node), directory)
        if node.config.limits or node.config.compacts_for_room:
            life.prefixes = PrefixRules(node)
        self._loaded(number, node)
        self._note_state("Started", driver)
        if not isinstance(engine, Watched) or engine.opened is None:
            return
        (bounds, entries), report = engine.opened, partial(self._report, number)
        disk = DiskRules(me, engine.engine, entries, platter, report)
        quorums = QuorumRules(me, engine.engine, self._truth.entries, report)
        life.rules = disk, quorums
        log = life.log = LogSize(entries) if self._log_bytes else None
        if before is not None and before.rules is not None and before.directory == directory:
            disk.follow(before.rules[0], bounds.hard_state, bounds.last_index)

        def observe(given: Sequence[RaftInput], out: RaftOutput) -> None:
            disk.step(out)
            quorums.step(given, out)
            if log is not None:
                log.step(out)

        engine.observe = observe

    def stepped(
        self, number: int, node: Node, given: inputs.Input, effects: Sequence[Effect]
    ) -> None:
        """Check a step of a member's core, whose input is of `OBSERVED`."""
        if type(given) is inputs.Committed and number not in self._truth.apart:
            due = self._reference.applied(given, effects, node.state)
            if (own := node.state.resident_bytes) != due:
                words = f"accounts {own} bytes at index {given.log_index}, another {due}"
                self._report(number, "INV-ACCOUNT-EXACT", words)
        life = self._lives.get(number)
        if life is None or life.node is not node:
            return
        for finding in life.prefixes.stepped(given, effects) if life.prefixes else ():
            self._report(number, *finding)
        wrong: Iterable[str] = ()
        if type(given) is inputs.Committed:
            wrong = life.quota.applied(given, effects)
        elif type(given) is inputs.CommandReceived:
            wrong = life.quota.admitted(given, effects)
        elif type(given) is not inputs.ReadReady:
            life.quota.proposed(effects)
            if type(given) is inputs.Lost or type(given) is inputs.Refused:
                life.quota.given_up(given.sequences)
            if type(given) is not inputs.Refused or given.sequences:
                self._note_state(type(given).__name__, life.driver)
            if type(given) is inputs.Installed:
                life.quota.installed()
                self._loaded(number, node)
        for words in wrong:
            self._report(number, "INV-QUOTA", words)

    def sent(self, number: int, peer: int, kind: str, data: bytes) -> None:
        """Check a message that leaves for the member with the id `peer`."""
        life = self._lives.get(number) if kind in _SENT else None
        if life is None or life.rules is None or life.last_sent == (peer, data[:_PROMISE_BYTES]):
            return
        life.last_sent = peer, data[:_PROMISE_BYTES]
        (disk, quorums), message = life.rules, messages.decode(data)
        if isinstance(message, messages.ReadIndexProbe):
            quorums.round_sent = max(quorums.round_sent, message.round)
        else:
            disk.sent(peer, message)

    def stored(self, number: int, facts: Facts, rows: Iterable[Row]) -> None:
        """Check all tables of a running member's store, between two turns."""
        life = self._lives.get(number)
        if life is not None:
            is_idle = life.driver.buffer.due_at_ms() is None and not life.node.has_work()
            for words in self._reference.compare_store(facts, rows, is_idle=is_idle):
                self._report(number, "INV-SAME-TABLES", f"stores at index {facts.index} {words}")

    def backup_check(self, number: int) -> Callable[[Facts, Iterable[Row]], None]:
        """Return the check of a snapshot that a client requests from a member now."""
        life = self._lives.get(number)
        revision = 0 if life is None else life.node.state.revision

        def check(facts: Facts, rows: Iterable[Row]) -> None:
            if life is None or life is not self._lives.get(number):
                return
            sends = f"sends a backup of index {facts.index} with"
            if facts.revision < revision:
                words = f"{sends} revision {facts.revision}, and had applied {revision} before"
                self._report(number, "INV-SAME-TABLES", words)
            for words in self._reference.compare_backup(facts, rows):
                self._report(number, "INV-SAME-TABLES", f"{sends} {words}")

        return check

    def end(self, log: Sequence[Logged]) -> None:
        """Compare what the log's commands changed with the model; check counts and log sizes."""
        for number, life in self._lives.items():
            for finding in life.prefixes.counted() if life.prefixes else ():
                self._report(number, *finding)
            # A cut leaves `KEPT_BYTES`, and the next is due after `log_bytes`.
            if life.log is not None and (words := life.log.excess(KEPT_BYTES + self._log_bytes)):
                self._report(number, "INV-LOG-BOUNDED", words)
        if self._truth.has_one_log:
            for logged, words in self._reference.compare_model(log):
                place = f"command {logged.position} at index {logged.log_index}"
                self.found["INV-APPLY-AS-MODEL"] = logged.time_us, f"{place} {words}"

    def _loaded(self, number: int, node: Node) -> None:
        loads = f"loads at index {node.state.applied_index}"
        for words in self._reference.compare_state(node.state):
            self._report(number, "INV-SAME-TABLES", f"{loads} {words}")
        try:
            invariants.check(node.state)
        except AssertionError as error:
            self._report(number, "INV-SAME-TABLES", f"{loads} a state that breaks {error}")

    def _report(self, number: int, invariant: str, words: str) -> None:
        if self._truth.has_one_log:
            self.found.setdefault(invariant, (self._truth.world.now_us, f"m{number} {words}"))

    def _note_state(self, event: str, driver: Driver) -> None:
        node, engine = driver.node, driver.engine
        traits = {
            "uncommitted": driver.journal.last_index > engine.commit_index,
            "unsynced": driver.journal.last_index > engine.durable_index,
            "unapplied": engine.commit_index > node.state.applied_index,
            "changing": len(engine.members) != len(node.state.members) > 0,
            "learner": not engine.members.get(node.config.member_id, True),
            "proposing": node.proposals_waiting,
            "slicing": node.has_work(),
            "leases": node.state.leases,
            "alarm": node.state.alarms,
            "full": driver.space.is_full,
        }
        name = " ".join((event, *(name for name, is_so in traits.items() if is_so)))
        self.states.setdefault(name, self._truth.world.now_us // 1000)


def one_by_one(
    given: inputs.CommandsReceived, effects: Sequence[Effect]
) -> Iterable[tuple[inputs.CommandReceived, Sequence[Effect]]]:
    """Return commands that were admitted together, each with its effect: they are judged alike."""
    return zip(given.commands, zip(effects), strict=True)
