"""`trine doctor`: whether a cluster is well, and what to do if not."""

import sys
from collections.abc import Iterator, Sequence
from typing import Final

import attrs
import click

from net.store.escaping import escaped, printable
from server.cli.client import access_of, access_options
from server.cli.examining import Answers, examine, examine_all, waiting
from server.client.calls import Access, CallError
from server.doctor import tables
from server.doctor.diagnosis import diagnose, headline, verdict, worst_first
from server.doctor.facts import Facts, to_json
from server.doctor.findings import Finding, finding
from server.output import json_text, table
from server.remedies import Action, Step, When, Who, by_hand, do

_COLOURS: Final = {"critical": "red", "warning": "yellow", "healthy": "green", "note": None}


@click.command()
@access_options
@click.option(
    "-w",
    "--write-out",
    type=click.Choice(["table", "simple", "json"]),
    default="table",
    show_default=True,
    help="Findings and tables, one line for each finding, or JSON.",
)
def doctor(
    endpoints: str,
    cacert: str | None,
    cert: str | None,
    key: str | None,
    command_timeout: float,
    write_out: str,
) -> None:
    """Say whether a cluster is well, and what to do if not. It changes nothing.

    One endpoint is enough, since that member asks the others. The exit code is 1 if there is a
    warning or a critical finding.
    """
    access = access_of(
        endpoints=endpoints, cacert=cacert, cert=cert, key=key, command_timeout=command_timeout
    )
    facts, findings = _consult(access)
    if write_out == "json":
        listed = [each.to_json() for each in findings]
        click.echo(
            json_text({"status": verdict(findings), "findings": listed, "facts": to_json(facts)})
        )
    elif write_out == "simple":
        for each in findings:
            click.echo(escaped(f"{each.severity}: {each.problem} {each.remedy}"))
    else:
        click.echo("\n\n".join(_paragraphs(facts, findings)))
    sys.exit(0 if verdict(findings) == "healthy" else 1)


def _consult(access: Access) -> tuple[Facts | None, list[Finding]]:
    with waiting("asking the members"):
        answers = examine_all(access)
    findings = list(_endpoint_findings(answers))
    if not answers.facts:
        return None, findings
    facts = answers.facts[answers.best]
    anonymous = attrs.evolve(access, login=None)
    # A login is an entry of the log, so it needs a leader.
    for each in (access, anonymous) if access.login and facts.leader else (anonymous,):
        try:
            facts = _with_usage(each, answers.best)
            break
        except CallError as fault:
            problem = f"Cannot list what fills the quota: {printable(str(fault))}."
            remedy = do(by_hand("check `--user`" if each.login else "run `trine doctor` again"))
            findings.append(finding("warning", "endpoint", problem, remedy))
    facts = facts._replace(outsiders=answers.outsiders)
    return facts, worst_first([*diagnose(facts), *findings])


def _with_usage(access: Access, endpoint: str) -> Facts:
    with waiting("counting keys") as status:
        while (facts := examine(access, endpoint, usage=True)).usage is None:
            status.update(f"counting keys: {facts.counted_percent} %")
    return facts


def _endpoint_findings(answers: Answers) -> Iterator[Finding]:
    """Yield what only a client can see. A member that is down explains one failed endpoint."""
    best = answers.facts[answers.best] if answers.facts else None
    if len(answers.faults) > (0 if best is None else len(best.members) - len(best.reports)):
        remedy = do(by_hand("check `--endpoints`, the TLS files, and that the member runs"))
        if best is None:
            start = Step(Action.START, Who.ALL)
            remedy = remedy | do(
                start, when=When.OTHERWISE, note="If one ends, its last log line says why."
            )
        for fault in answers.faults:
            yield finding(
                "critical" if best is None else "warning", "endpoint",
                f"Cannot examine {printable(fault).rstrip('.')}.",
                remedy,
            )  # fmt: skip
    if len(answers.clusters) > 1:
        which = ", ".join(f"{at} to {each.cluster}" for at, each in answers.facts.items())
        yield finding(
            "critical", "clusters", f"The endpoints belong to different clusters: {which}.",
            do(by_hand("give clients the endpoints of one cluster only: their data differs")),
        )  # fmt: skip


def _paragraphs(facts: Facts | None, findings: Sequence[Finding]) -> Iterator[str]:
    first = "No member could be examined" if facts is None else headline(findings)
    yield click.style(f"{escaped(first)}.", fg=_COLOURS[verdict(findings)], bold=True)
    for each in findings:
        severity = click.style(f"{each.severity.upper():<9}", fg=_COLOURS[each.severity])
        yield f"{severity}{escaped(each.problem)}\n{'':<9}{escaped(each.remedy)}"
    if facts is None:
        return
    lines = [f"{'Cluster':<16}{facts.cluster} (seen from {facts.label_of(facts.examiner)})"]
    lines += [f"{each.title:<16}{each.value} ({each.detail})" for each in tables.figures(facts)]
    yield "\n".join(map(escaped, lines))
    rows = [tables.member_row(facts, each) for each in facts.members]
    yield table(list(tables.MEMBER_COLUMNS), rows)
    if parts := tables.usage_parts(facts):
        yield table(tables.USAGE_COLUMNS, [tables.usage_row(each) for each in parts])
    if facts.usage is not None:
        yield tables.usage_caption(facts)
    if (activity := facts.activity) is not None:
        if rows := [tables.activity_row(activity, each) for each in tables.active_rows(activity)]:
            yield table(tables.ACTIVITY_COLUMNS, rows)
        yield tables.activity_caption(activity)
