"""A fuzzer's run as one HTML file: the verdict, and beside it the steps that led there."""

from html import escape
from itertools import groupby

from sim.batches.findings import fuzz_command, odds_words
from sim.fuzzers.catalogue import Fuzzed
from sim.report.page import asset, frame

_STYLES = """
.halves { display: grid; grid-template-columns: minmax(320px, 2fr) 3fr; gap: 0 24px; }
.halves p, .halves li { overflow-wrap: anywhere; }
.halves pre { white-space: pre-wrap; overflow-wrap: anywhere; }
#steps { max-height: calc(100vh - 150px); overflow: auto; border: 1px solid var(--line);
  border-radius: 4px; }
.step { margin: 0; padding: 3px 10px; border-bottom: 1px solid var(--line); color: var(--faint); }
.step b { color: var(--ink); }
.step.failed { border-left: 8px solid var(--error); background: var(--panel); color: var(--ink); }
.step em { color: var(--error); font-style: normal; font-weight: 700; }
"""
_SCRIPT = """
const root = document.documentElement, steps = document.getElementById("steps");
root.dataset.theme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
steps.scrollTop = steps.scrollHeight;
root.dataset.ready = "yes";
"""


def fuzzer_page(fuzzed: Fuzzed, bug: str = "") -> str:
    """Return the HTML file. It opens at the last step."""
    title = f"fuzzer {fuzzed.name}, seed {fuzzed.seed}"
    title += f" with planted bug {bug}" if bug else ""
    count = f"{len(fuzzed.taken)} step{'s' * (len(fuzzed.taken) != 1)}"
    count += "" if fuzzed.only is None else ", the others are left out"
    body = "".join((
        f"<header><h1>{escape(title)}: {'failed' if fuzzed.broken else 'clean'}</h1></header>",
        '<main class="halves"><div>',
        f'<section class="verdict{"" if fuzzed.broken else " clean"}" id="verdict-0">',
        f"<h2>{escape(fuzzed.broken or 'No errors')}</h2>",
        f'<p class="words">{escape(fuzzed.guarantee)}</p></section>',
        _block("Found in", "\n".join(map(str, fuzzed.places[::-1]))),
        _block("This run had", "\n".join(fuzzed.limits)),
        _block("Unusual odds", odds_words(fuzzed)),
        _block("Run it again", fuzz_command(fuzzed.name, fuzzed.seed, bug, fuzzed.only)),
        f'</div><div><h2>What happened: {count}</h2><div id="steps">{_steps(fuzzed)}</div></div>',
        "</main>",
    ))  # fmt: skip
    return frame(title, asset("run.css") + _STYLES, body, "null", _SCRIPT)


def _block(title: str, text: str) -> str:
    return f'<h2>{title}</h2><pre class="replay">{escape(text)}</pre>' if text else ""


def _steps(fuzzed: Fuzzed) -> str:
    """Return a block for each step, after one for what the fuzzer did to set up."""
    steps = [["<b>set-up</b>"]]
    for is_detail, lines in groupby(map(escape, fuzzed.lines()), lambda line: line[:1] == " "):
        if is_detail:
            steps[-1] += lines
        else:
            steps += ([f"<b>{line}</b>"] for line in lines)
    blocks = ['<pre class="step">' + "\n".join(each) + "</pre>" for each in steps]
    if fuzzed.broken:
        last = "\n".join((*steps[-1], f"  <em>✖ {escape(fuzzed.broken)}</em>"))
        blocks[-1] = f'<pre class="step failed" id="failed">{last}</pre>'
    return "".join(blocks)
