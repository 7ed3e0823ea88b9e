"""What the rules of `trine doctor` return: findings, each with its remedy as text and as data."""

from typing import Final, Literal, NamedTuple

from server.doctor.facts import Facts
from server.doctor.history import RECENT_S
from server.doctor.wording import span_text
from server.remedies import Joining, Named, Remedy

Severity = Literal["critical", "warning", "note"]
LATELY: Final = f"in the last {span_text(RECENT_S)}"


class Finding(NamedTuple):
    """One thing that is wrong. A note is worth knowing, and leaves the cluster healthy."""

    severity: Severity
    check: str
    """The name of the rule, for scripts."""
    problem: str
    remedy: str
    member: str = ""
    """The id of the member that it is about, if it is about one."""
    ways: Remedy | None = None
    """The data that `remedy` was made from. Every finding of Trine has it."""

    def fitted(self, joining: Joining) -> "Finding":
        """Return it with the remedy for a cluster whose members join in this way."""
        if self.ways is None:
            return self
        return finding(
            self.severity, self.check, self.problem, self.ways.fitted(joining), self.member
        )

    def to_json(self) -> dict[str, object]:
        """Return it as `trine doctor -w json` prints it."""
        return {**self._asdict(), "ways": [] if self.ways is None else self.ways.to_json()}


def finding(
    severity: Severity, check: str, problem: str, remedy: Remedy, member: str = ""
) -> Finding:
    """Return a finding whose advice is made from this remedy."""
    return Finding(severity, check, problem, remedy.text, member, remedy)


def named(facts: Facts, *ids: str) -> tuple[Named, ...]:
    """Return the members with these ids, for a step. One of another cluster may lack its name."""
    return tuple(Named(each, facts.name_of(each)) for each in ids)
