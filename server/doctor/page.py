"""The status page: one HTML document, which loads nothing else and is complete without scripts.

Rule: every text from `Facts` is escaped. The content security policy allows only the page's own
style and script, by their hashes.
"""

import re
from base64 import b64encode
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cache
from hashlib import sha256
from html import escape
from importlib.resources import files

from net.transport.http1 import Http1Response
from server.doctor import tables
from server.doctor.activity import Activity
from server.doctor.diagnosis import QUOTA_WARNING_PERCENT, Finding, diagnose, headline, verdict
from server.doctor.facts import Facts
from server.doctor.history import Sample
from server.doctor.plots import plots
from server.doctor.wording import percent


def status_page(facts: Facts, samples: Sequence[Sample], *, is_day: bool = False) -> Http1Response:
    """Return the page; `samples` are the examining member's, of the last hour or day."""
    findings, name = diagnose(facts), escape(facts.label_of(facts.examiner))
    time = f"{datetime.fromtimestamp(facts.clock_s, UTC):%Y-%m-%d %H:%M:%S} UTC"
    (style, style_hash), (script, script_hash) = _asset("page.css"), _asset("page.js")
    text = f"""<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{verdict(findings).capitalize()} · Trine {name}</title><link rel="icon" href="data:,">
<noscript><meta http-equiv="refresh" content="10"></noscript>
<style>{style}</style></head><body>
<p id="stale" role="alert" hidden>{name} does not answer. What you see is out of date.</p>
<main>
<header><b>Trine</b><span>cluster {escape(facts.cluster)}</span>
<span>seen from {name} at {time}</span></header>
<section class="verdict {verdict(findings)}"><h1>{headline(findings)}</h1>
<ul>{"".join(map(_finding, findings))}</ul></section>
<section class="figures">{_figures(facts, findings)}</section>
<section><h2>Members</h2>{_members(facts, findings)}</section>
<section><h2>What fills the quota</h2>{_usage(facts)}</section>
<section><h2>Who writes</h2>{_activity(facts.activity)}</section>
<section><nav>{_ranges(is_day)}</nav><h2>History of {name}</h2>
<div class="plots">{plots(samples) or "<p>The member has only just started.</p>"}</div></section>
</main><script>{script}</script></body></html>
"""
    policy = (
        f"default-src 'none'; style-src '{style_hash}'; script-src '{script_hash}'; "
        "connect-src 'self'; img-src data:; base-uri 'none'; frame-ancestors 'none'"
    )
    headers = (
        ("Content-Security-Policy", policy),
        ("X-Content-Type-Options", "nosniff"),
        ("Cache-Control", "no-store"),
    )
    return Http1Response(200, text.encode(), "text/html; charset=utf-8", headers)


@cache
def _asset(name: str) -> tuple[str, str]:
    """Return a file's text, and its hash as the policy names it."""
    text = files("server.doctor").joinpath(name).read_text(encoding="utf-8")
    return text, f"sha256-{b64encode(sha256(text.encode()).digest()).decode()}"


def _finding(finding: Finding) -> str:
    return (
        f'<li class="{finding.severity}"><span>{finding.severity}</span><div>'
        f"<h3>{escape(finding.problem)}</h3><p>{_with_code(finding.remedy)}</p></div></li>"
    )


def _with_code(text: str) -> str:
    return re.sub(r"`([^`]+)`", r"<code>\1</code>", escape(text))


def _mark(findings: Sequence[Finding], checks: Sequence[str]) -> str:
    """Return the class of a figure that these checks judge."""
    worst = verdict([each for each in findings if each.check in checks])
    return "" if worst == "healthy" else worst


def _figures(facts: Facts, findings: Sequence[Finding]) -> str:
    return "".join(
        f'<dl class="{_mark(findings, each.checks)}"><dt>{each.title}</dt>'
        f"<dd><b>{escape(each.value)}</b>{escape(each.detail)}</dd></dl>"
        for each in tables.figures(facts)
    )


def _members(facts: Facts, findings: Sequence[Finding]) -> str:
    rows: list[str] = []
    columns = list(tables.MEMBER_COLUMNS.items())[1:]
    for member in facts.members:
        own = [each for each in findings if each.member == member.id]
        name, *texts = tables.member_row(facts, member)
        cells = "".join(
            _cell(title, text, _mark(own, checks))
            for (title, checks), text in zip(columns, texts, strict=True)
        )
        rows.append(
            f'<th scope="row"><i class="{verdict(own)}"></i>{escape(name)} '
            f"<small>{escape(member.id)}</small></th>{cells}"
        )
    caption = "Lag is in log entries, memory of its limit. Syncs and slow calls cover 15 minutes."
    return f"{_table('members', list(tables.MEMBER_COLUMNS), rows)}<p>{caption}</p>"


def _usage(facts: Facts) -> str:
    rows: list[str] = []
    parts = tables.usage_parts(facts)
    total_bytes = sum(each.size_bytes for each in parts)
    for part in parts:
        name, *texts = tables.usage_row(part)
        bar = f'<rect width="{part.size_bytes / total_bytes:.1%}" height="100%"/>'
        cells = "".join(map(_cell, tables.USAGE_COLUMNS[1:], texts))
        rows.append(
            f'<th scope="row"><div><span>{escape(name)}</span>'
            f'<svg aria-hidden="true">{bar}</svg></div></th>{cells}'
        )
    table = _table("usage", tables.USAGE_COLUMNS, rows) if rows else ""
    return f"{table}<p>{_with_code(tables.usage_caption(facts))}</p>"


def _activity(activity: Activity | None) -> str:
    if activity is None:
        return "<p>Not measured.</p>"
    rows: list[str] = []
    for row in tables.active_rows(activity):
        name, *texts = tables.activity_row(activity, row)
        share = percent(row.live_bytes, row.limit_bytes)
        mark = "critical" if share >= 100 else "warning" if share >= QUOTA_WARNING_PERCENT else ""
        cells = "".join(
            _cell(title, text, mark if title == "Limit used" else "")
            for title, text in zip(tables.ACTIVITY_COLUMNS[1:], texts, strict=True)
        )
        rows.append(f'<th scope="row">{escape(name)}</th>{cells}')
    table = _table("activity", tables.ACTIVITY_COLUMNS, rows) if rows else ""
    return f"{table}<p>{_with_code(tables.activity_caption(activity))}</p>"


def _cell(title: str, text: str, mark: str = "") -> str:
    kind = "nothing" if text == tables.NOTHING else mark
    return f'<td data-title="{title}" class="{kind}">{escape(text)}</td>'


def _table(kind: str, titles: Sequence[str], rows: Sequence[str]) -> str:
    head = "".join(f'<th scope="col">{each}</th>' for each in titles)
    body = "".join(f"<tr>{each}</tr>" for each in rows)
    return f'<table class="{kind}"><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>'


def _ranges(is_day: bool) -> str:
    if is_day:
        return '<a href="?">hour</a><b>day</b>'
    return '<b>hour</b><a href="?history=day">day</a>'
