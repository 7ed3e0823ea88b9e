"""Leases: a leader proposes each expiry at the first tick after its deadline, and never before.

Expiries are committed late or lost, leaders change, ids are granted again, and the machine pauses.
"""

from collections.abc import Sequence

from core.apply.machine import Applied, LeaseGone, LeaseGranted
from core.events import inputs
from core.events.effects import Effect, Propose
from core.lease import lessor
from core.model import operations as ops
from core.model.errors import NO_LEADER
from core.model.limits import LEASE_CLOCK_STEP_MS_MAX
from sim.fuzzers.core_fuzzer import CoreFuzzer, answers_in, only
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.kv.kv_requests import LEASES


class LeasesFuzzer(CoreFuzzer):
    """The lessor beside a table of the time that each lease has left."""

    STEPS = 400

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._ids = (*LEASES, *range(2, 12))[: self.pick(2, 7, 15, 15)]
        self._leads = False
        self._granted: dict[int, LeaseGranted] = {}
        self._left_ms: dict[int, int] = {}
        self._log: list[Propose] = []
        self._expiring: dict[int, int] = {}
        """The proposal that is to end each lease."""
        self._keepalives: dict[int, int] = {}
        """The lease of each keepalive that has no answer yet."""
        self._lists: dict[int, list[int]] = {}
        self._change_leader()

    def actions(self) -> Actions:
        return {
            self._grant: 20, self._revoke: 12, self._keep_alive: 14, self._time_to_live: 5,
            self._list: 5, self._wait: 12, self._decide: 8, self._change_leader: 1.5, self.work: 10,
        }  # fmt: skip

    def finish(self) -> None:
        while self._log:
            self._decide()
        self.settle()
        waiting = len(self._keepalives), len(self._lists), self.node.proposals_waiting
        same("what still waits", waiting, (0, 0, 0))

    def observe(self, effects: Sequence[Effect]) -> None:
        for fact in (fact for each in only(Applied, effects) for fact in each.facts):
            if isinstance(fact, LeaseGranted):
                self._granted[fact.id], self._left_ms[fact.id] = fact, fact.ttl_s * 1000
            elif isinstance(fact, LeaseGone):
                del self._granted[fact.id], self._left_ms[fact.id]
                self._expiring.pop(fact.id, None)
        for token, answer in answers_in(effects).items():
            assert isinstance(token, int), "INV-TOKEN"
            if token in self._lists:
                same("leases by their remaining time", answer, (1, self._lists.pop(token)))
            elif token:
                lease = self._keepalives.pop(token)
                assert lease not in self._expiring, "a lease is renewed while its expiry is open"
                ttl_s = self._granted[lease].ttl_s if lease in self._granted else 0
                same("keepalive", answer, (1, lease, ttl_s) if self._leads else NO_LEADER)
                if ttl_s:
                    self._left_ms[lease] = ttl_s * 1000

    def _grant(self) -> None:
        self.apply(ops.LeaseGrant(self.pick(*self._ids), self.vary("ttl", 2, 3, 5, 60)))

    def _revoke(self) -> None:
        self.apply(ops.LeaseRevoke(self.pick(*self._ids)))

    def _keep_alive(self) -> None:
        token = next(self.tokens)
        self._keepalives[token] = self.pick(*self._ids)
        self.ask(token, ops.LeaseKeepAlive(self._keepalives[token]))
        same(
            "keepalives that wait", set(self._keepalives.values()) - set(self._expiring), set[int]()
        )

    def _time_to_live(self) -> None:
        lease = self.pick(*self._ids)
        times = -1, 0
        if lease in self._granted:
            times = self._left_ms[lease] // 1000, self._granted[lease].ttl_s
        answer = answers_in(self.ask(0, ops.LeaseTimeToLive(lease)))[0]
        same("time to live", answer, (1, lease, *times, ()) if self._leads else NO_LEADER)

    def _list(self) -> None:
        token = next(self.tokens)
        self._lists[token] = sorted(self._left_ms, key=lambda each: (self._left_ms[each], each))
        self.ask(token, ops.LeaseLeases())

    def _wait(self) -> None:
        step_ms = self.vary("pause", 500, 500, LEASE_CLOCK_STEP_MS_MAX, 1, 30_000)
        for lease, left_ms in self._left_ms.items() if self._leads else ():
            if lease not in self._expiring:
                self.require_wakeup(self.now_ms + left_ms, f"lease {lease} expires")
            if step_ms <= LEASE_CLOCK_STEP_MS_MAX:  # A paused leader could renew nothing.
                self._left_ms[lease] = max(0, left_ms - step_ms)
        due = {
            (lease, self.term, self._granted[lease].generation)
            for lease, left_ms in self._left_ms.items()
            if not left_ms and lease not in self._expiring
        }
        proposed = only(Propose, self.tick(step_ms))
        for each in proposed:
            assert isinstance(each.command, ops.LeaseExpire), "a tick proposes something else"
            assert each.command in due, f"INV-LEASE-NOT-EARLY: {each.command}"
            self._expiring[each.command.id] = each.sequence
        same("expiries", len(proposed), min(len(due), vars(lessor)["LEASE_EXPIRIES_PER_TICK_MAX"]))
        self._log += proposed

    def _decide(self) -> None:
        if not self._log:
            return
        sequence, payload, _ = self._log.pop(0)
        ending = {lease for lease, each in self._expiring.items() if each == sequence}
        for lease in ending:
            del self._expiring[lease]
        if self.flag("lost expiry", 0.3):
            self.fail(sequence)
        else:
            left = set(self._granted) - ending
            self.commit(payload)
            same("leases after an expiry", set(self.state.leases), left)

    def _change_leader(self) -> None:
        self._left_ms = {lease: each.ttl_s * 1000 for lease, each in self._granted.items()}
        self._expiring.clear()
        self.term += 1
        self._leads = False
        self.step(inputs.Deposed(self.term))
        self._leads = not self.flag("follower", 0.2)
        if self._leads:
            self.step(inputs.Elected(self.term))
