"""A run as one HTML file that loads nothing else.

Verdicts, options, marks and the replay command are plain HTML, readable without JavaScript. A
script draws the picture. Every text is escaped by `escape` or `scene.packed`, and a content
security policy forbids loading anything.
"""

from collections.abc import Mapping, Sequence
from html import escape
from pathlib import Path

from attrs import asdict, evolve

from sim.histories import wording
from sim.report import lanes
from sim.report.latency import plot
from sim.report.scene import (
    SIZE_BYTES_MAX,
    Picture,
    Wrong,
    duration_of,
    focus_of,
    left_out,
    packed,
    scene,
)
from sim.report.trace import parse_all

FOLDER = Path(__file__).parent
POLICY = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'"

_KEYS = (
    ("e", "first error"),
    ("1", "whole run"),
    ("2", "10 s"),
    ("3", "1 s"),
    ("4", "100 ms"),
    ("5", "10 ms"),
    ("+", "zoom in"),
    ("-", "zoom out"),
    ("n", "client's next operation"),
    ("p", "client's previous operation"),
)
_LEGEND = (
    ("var(--ok)", "operation ok; the circle is where it took effect"),
    ("linear-gradient(90deg, var(--info), var(--paper))", "outcome unknown"),
    (
        "repeating-linear-gradient(135deg, var(--fail) 0 4px, var(--fail-ink) 4px 5px)",
        "refused: certainly not applied",
    ),
    (
        "linear-gradient(90deg,var(--term1) 33%,var(--term2) 33% 66%,var(--term3) 66%)",
        "a term; a thick line is the leader",
    ),
    ("repeating-linear-gradient(45deg, var(--down) 0 1px, var(--panel) 1px 5px)", "member is down"),
    ("var(--f-partition)", "partition"),
    ("var(--f-process)", "crash, pause"),
    ("var(--f-disk)", "disk"),
    ("var(--f-clock)", "clock"),
    ("var(--f-message)", "message fault"),
    ("var(--f-operations)", "operation by an operator"),
    ("var(--f-client)", "fault of a client"),
)


def page(picture: Picture, size_bytes_max: int = SIZE_BYTES_MAX) -> str:
    """Return the HTML file. Raises TraceError for an invalid trace."""
    wrongs = tuple(sorted(picture.wrongs, key=lambda each: (not each.is_violation, each.time_us)))
    picture = evolve(picture, wrongs=wrongs)
    seed = picture.plan.seed
    styles, scripts = (
        asset("run.css"),
        "".join(asset(name) for name in ("view.js", "draw.js", "touch.js")),
    )
    around = len(styles) + len(scripts) + 20 * len(picture.history.calls) + 30_000
    drawn = scene(picture, size_bytes_max - around)
    end = duration_of(picture.history, parse_all(picture.trace[-1:]))
    bug = picture.plan.options.bug
    title = f"seed {seed}" + (f" with planted bug {bug}" if bug else "")
    named = _lane_names(picture, end)
    verdicts = [_wrong(place, each, named) for place, each in enumerate(picture.wrongs)]
    body = "".join(
        (
            f"<header><h1>{escape(title)}: {_sum(picture)}</h1>",
            _facts(picture, end),
            verdicts[0] if verdicts else _clean(picture),
            "</header><main>",
            board(left_out(drawn), bool(picture.wrongs)),
            "<h2>Later verdicts</h2>" * (len(verdicts) > 1),
            *verdicts[1:],
            "<h2>Run it again</h2>",
            f'<pre class="replay" id="replay">{escape(_replay(picture))}</pre>',
            "<h2>Latency of operations</h2>",
            '<p class="facts">A dot is an operation, a band a fault. Click to show that time.</p>',
            plot(picture.history, end, focus_of(picture)),
            '<div class="columns"><section>',
            _table("Options", asdict(picture.plan.options), "options"),
            "</section><section>",
            _table("Coverage marks", picture.marks, "marks"),
            "</section></div></main>",
        )
    )
    return frame(title, styles, body, packed(drawn), scripts)


def frame(title: str, styles: str, body: str, data: str, scripts: str) -> str:
    """Return the HTML file with its styles, body, data and scripts."""
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        f'<meta http-equiv="Content-Security-Policy" content="{POLICY}">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>{escape(title)}</title>\n<style>\n{styles}</style></head>\n<body>{body}\n"
        f'<script type="application/json" id="scene">{data}</script>\n'
        f"<script>\n{scripts}</script>\n</body></html>\n"
    )


def asset(name: str) -> str:
    """Return the text of a style or script file of this folder."""
    return (FOLDER / name).read_text(encoding="utf-8")


def _sum(picture: Picture) -> str:
    """Return the result of a run in a few words."""
    broken = [each for each in picture.wrongs if each.is_violation]
    if not broken:
        return "clean" if not picture.wrongs else "undecided"
    first = min(broken, key=lambda each: each.time_us)
    return f"{escape(first.klass)} at {first.time_us / 1e6:.3f} s"


def _facts(picture: Picture, end_us: int) -> str:
    """Return the parameters and counts of a run."""
    history, options = picture.history, picture.plan.options
    counts = {"ok": 0, "info": 0, "fail": 0}
    for call in history.calls:
        counts[wording.outcome(call.result)] += 1
    words = (
        f"{options.members} member{'s' * (options.members > 1)}",
        escape(options.workload),
        f"{end_us / 1e6:.1f} s simulated",
        f"{len(history.calls):,} operations: {counts['ok']:,} ok, {counts['info']:,} unknown, "
        f"{counts['fail']:,} refused",
        f"{len(history.watchers):,} watchers",
        f"{sum(each.on for each in history.faults):,} faults",
    )
    digest = (
        f' · digest <span class="mono">{escape(picture.digest)}</span>' if picture.digest else ""
    )
    limits = f"<br>Lowered limits: {escape('; '.join(picture.limits))}" * bool(picture.limits)
    return f'<p class="facts">{" · ".join(words)}{digest}{limits}</p>'


def _lane_names(picture: Picture, end_us: int) -> dict[str, str]:
    """Return the heading of the lane of each call and watcher, as "c0" for "call 7"."""
    calls, watchers = picture.history.calls, picture.history.watchers
    of_process, of_watchers = (
        lanes.client_lanes(calls, end_us),
        lanes.watcher_lanes(watchers, end_us),
    )
    names = {f"call {each.number}": f"c{of_process[each.process]}" for each in calls}
    pairs = zip(watchers, of_watchers, strict=True)
    return names | {f"watcher {each.number}": f"w{lane}" for each, lane in pairs}


def _wrong(place: int, wrong: Wrong, lane_names: Mapping[str, str]) -> str:
    """Return a broken guarantee: its text, how it was broken, and what each side saw."""
    kind = "" if wrong.is_violation else " open"
    sides = "".join(
        side_item(*side, lane_names.get(side.what, "")) if side.who else _place_item(side.saw)
        for side in wrong.sides
    )
    return (
        f'<section class="verdict{kind}" id="verdict-{place}">'
        f"<h2>{escape(wrong.klass)} at {wrong.time_us / 1e6:.6f} s</h2>"
        f'<p class="words">{escape(wrong.words)}</p><p class="why">{escape(wrong.why)}</p>'
        + (f'<ol class="sides">{sides}</ol>' if sides else "")
        + f'<a class="jump" href="#board" data-jump="{place}">'
        + ("Jump to the first error" if place == 0 else "Show it")
        + "</a></section>"
    )


def _place_item(place: str) -> str:
    return f'<li class="place"><code>{escape(place)}</code></li>'


def side_item(who: str, saw: str, what: str, lane: str = "") -> str:
    """Return one side of a conflict. An operation links to its place in the picture."""
    name = escape(wording.shown_line(who, 600))
    if what.startswith("call "):
        name = f'<a href="#board" data-call="{escape(what[5:])}">{name}</a>'
    saw = escape(wording.shown_line(saw, 1_200))
    tag = f' data-lane="{lane}"' * bool(lane)
    return f'<li><span{tag}>{name}</span><span class="saw">saw {saw}</span></li>'


def _clean(picture: Picture) -> str:
    return (
        '<section class="verdict clean" id="verdict-0"><h2>No errors</h2>'
        f"<p>All checks passed: {len(picture.history.calls):,} operations and "
        f"{sum(len(each.seen) for each in picture.history.watchers):,} watch responses kept "
        "every guarantee.</p></section>"
    )


def board(missing: Sequence[str], has_error: bool) -> str:
    """Return the picture's frame, with buttons, keys and legend."""
    keys = _KEYS if has_error else _KEYS[1:]
    buttons = "".join(
        f'<button type="button" data-key="{key}" title="key {key}">{words}</button>'
        for key, words in keys
    )
    legend = "".join(
        f'<li><i style="background:{colour}"></i>{words}</li>' for colour, words in _LEGEND
    )
    note = "Left out of this file, to keep it small: " + "; ".join(missing) + "."
    return (
        "<noscript><p>Only the picture needs JavaScript.</p></noscript>"
        '<div id="tools" role="toolbar" aria-label="Picture">'
        f'<h2 id="what-happened">What happened</h2>{buttons}'
        '<button type="button" id="theme">light or dark</button>'
        '<output id="window" aria-live="polite"></output></div>'
        '<div id="board"><div id="scroll" tabindex="0" role="application" '
        'aria-label="Members, clients and watchers over time. Arrow keys up and down scroll, '
        "left and right change the client, n and p walk through its operations, "
        'plus and minus zoom, e shows the first error.">'
        '<div id="space"><canvas id="picture"></canvas></div></div>'
        '<canvas id="overview" title="the whole run; click to show that time"></canvas></div>'
        '<div id="tip" role="tooltip"></div>'
        '<div id="detail" aria-live="polite"><p class="none">Point at an item to see its details; '
        "click to keep them here, with the trace around it. Hold Ctrl and turn the wheel to zoom."
        "</p></div>"
        f'<ul class="legend">{legend}</ul>'
        + (f'<p class="facts" id="left-out">{escape(note)}</p>' if missing else "")
    )


def _replay(picture: Picture) -> str:
    """Return the command that repeats the run."""
    if picture.replay:
        return picture.replay
    bug = picture.plan.options.bug
    return f"trine sim replay {picture.plan.seed} --trace" + (f" --bug {bug}" if bug else "")


def _table(title: str, values: Mapping[str, object], name: str) -> str:
    """Return a table of names and values."""
    rows = "".join(
        f'<tr><td>{escape(key.replace("_", " "))}</td><td class="number">{_value(value)}</td></tr>'
        for key, value in values.items()
    )
    body = f'<table id="{name}">{rows}</table>' if rows else '<p class="none">none</p>'
    return f"<h2>{escape(title)}</h2>{body}"


def _value(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, int):
        return f"{value:,}"
    if isinstance(value, tuple | list):
        return escape(", ".join(str(each) for each in value)) or "none"  # pyright: ignore[reportUnknownVariableType, reportUnknownArgumentType]
    return escape(str(value)) or "none"
