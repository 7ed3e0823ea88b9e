"""Counts what a run sends and finds, and writes its summary."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from textwrap import indent

from attrs import define, field, frozen

from tests.entrances.catalogue import ENTRANCES, Entrance
from tests.entrances.drawing import Request
from tests.entrances.findings import Verdict
from tests.entrances.plans import Plan

_COSTLIEST = 5


@frozen
class Finding:
    """One finding, with all that is needed to see it again."""

    verdict: Verdict
    cause: str
    detail: str
    place: str
    """The request, or the stage of the batch."""
    replay: str

    def __str__(self) -> str:
        lines = (f"at: {self.place}", f"replay: {self.replay}", self.detail.rstrip())
        return f"{self.verdict.value}: {self.cause}\n" + indent("\n".join(lines), "    ")


@define
class Tally:
    """The figures of a run."""

    batches: int = 0
    cut_short: int = 0
    """Batches whose time for requests was over before their last step."""
    by_tls: Counter[str] = field(factory=Counter)
    """The outcomes of requests to the client port with TLS."""
    outcomes: dict[Entrance, Counter[str]] = field(factory=lambda: defaultdict(Counter))
    seconds: dict[Entrance, float] = field(factory=lambda: defaultdict(float))
    """The time spent on each entrance, undoing included."""
    costliest: list[tuple[float, str]] = field(factory=list)
    """Requests by the CPU time of the busiest event loop, which a loaded machine hardly changes."""
    writes: int = 0
    unverified: int = 0
    longest_write_s: float = 0.0
    findings: list[Finding] = field(factory=list)

    @property
    def requests(self) -> int:
        """How many were sent."""
        return sum(each.total() for each in self.outcomes.values())

    def count(self, plan: Plan, request: Request, outcome: str, cpu_s: float) -> None:
        """Note a request that was sent."""
        self.outcomes[request.entrance][outcome] += 1
        if request.handshake is not None and request.entrance.path:
            self.by_tls[outcome] += 1
        costly = (cpu_s, f"batch {plan.number}, {outcome}: {str(request)[:260]}")
        self.costliest = sorted([*self.costliest, costly], reverse=True)[:_COSTLIEST]

    def summary(self) -> Iterator[str]:
        """Yield the lines of the summary."""
        yield "Requests by entrance:"
        for entrance in ENTRANCES:
            outcomes = self.outcomes.get(entrance, Counter())
            told = ", ".join(f"{name}: {count}" for name, count in outcomes.most_common())
            spent_s = self.seconds.get(entrance, 0)
            yield f"{outcomes.total():7} {spent_s:6.1f} s  {entrance!s:58} {told}".rstrip()
        told = ", ".join(f"{name}: {count}" for name, count in self.by_tls.most_common())
        yield f"\n{self.by_tls.total()} of them to the client port with TLS: {told}"
        yield "\nCostliest requests, in CPU time of one event loop:"
        yield from (f"{cpu_s:7.2f} s  {text}" for cpu_s, text in self.costliest)
        groups: dict[tuple[Verdict, str], list[Finding]] = defaultdict(list)
        for finding in self.findings:
            groups[finding.verdict, finding.cause].append(finding)
        for group in groups.values():
            yield f"\n{len(group)} x {group[0]}"
        yield (
            f"\n{self.batches} batches ({self.cut_short} cut short), {self.requests} requests to "
            f"{len(self.outcomes)} of {len(ENTRANCES)} entrances. "
            f"{self.writes} writes were looked for after a restart; "
            f"requests had deleted and compacted {self.unverified}. The longest write took "
            f"{self.longest_write_s:.2f} s. {len(self.findings)} findings of {len(groups)} causes."
        )
