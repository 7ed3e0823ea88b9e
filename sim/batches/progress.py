"""The progress of a batch: a live line on a terminal, otherwise a plain line every 10 s.

Progress goes to standard error and results to standard output, so that redirected results do not
contain it.
"""

import sys
import time
from collections.abc import Callable

import click
from attrs import define, field
from rich.console import Console
from rich.live import Live
from rich.text import Text

PLAIN_EVERY_S = 10.0


@define
class Totals:
    """Counts of a batch so far."""

    wanted: int = 0
    """Number of seeds to run; 0 if only the time limits the batch."""
    done: int = 0
    calls: int = 0
    oks: int = 0
    infos: int = 0
    faults: int = 0
    simulated_ms: int = 0
    marks_hit: int = 0
    marks_all: int = 0
    worst: str = "none"
    failed: int = 0
    fuzzer_runs: int = 0
    fuzzers_ms: int = 0
    """CPU time of the fuzzers."""
    clusters_ms: int = 0


def count(number: int) -> str:
    """Return a short form of a number: 831, 91k, 2.1M."""
    if number < 10_000:
        return str(number)
    if number < 1_000_000:
        return f"{number // 1000}k"
    return f"{number / 1e6:.1f}M"


def span(seconds: float) -> str:
    """Return a short form of a duration: 14s, 7m51, 72h."""
    whole = int(seconds)
    if whole < 60:
        return f"{whole}s"
    if whole < 3600:
        return f"{whole // 60}m{whole % 60:02}"
    return f"{whole // 3600}h" if whole >= 36_000 else f"{whole // 3600}h{whole % 3600 // 60:02}"


def progress_line(totals: Totals, *, elapsed_s: float, limit_s: float = 0.0) -> str:
    """Return the line that shows the progress."""
    rate = totals.done / elapsed_s if elapsed_s > 0 else 0.0
    part = totals.done / totals.wanted if totals.wanted else 0.0
    if limit_s:
        part = max(part, min(1.0, elapsed_s / limit_s))
    left = f"{span(elapsed_s / part - elapsed_s)}" if part and totals.done else "?"
    seeds = f"{totals.done}/{totals.wanted}" if totals.wanted else f"{totals.done}"
    calls = max(1, totals.calls)
    fuzzed = f"fuzzer runs {count(totals.fuzzer_runs)}  " if totals.fuzzer_runs else ""
    return (
        f"seeds {seeds}  {part:.0%}  {rate:.1f}/s  sim {span(totals.simulated_ms / 1000)}  "
        f"ops {count(totals.calls)} ({100 * totals.oks // calls}% ok "
        f"{100 * totals.infos // calls}% info)  faults {count(totals.faults)}  {fuzzed}"
        f"marks {totals.marks_hit}/{totals.marks_all}  worst: {totals.worst}   ETA {left}"
    )


@define
class Progress:
    """Shows the progress and prints results. Use it in a `with` block."""

    line: Callable[[], str]
    say: Callable[[str], None] = click.echo
    """Prints a result."""
    now: Callable[[], float] = time.monotonic
    every_s: float = PLAIN_EVERY_S
    _live: Live | None = None
    _told_at: float = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._told_at = self.now()

    def __enter__(self) -> "Progress":
        console = Console(stderr=True)
        if console.is_terminal:
            # Results that are redirected to a file must not go through the live display.
            self._live = Live(
                Text(self.line()),
                console=console,
                transient=True,
                auto_refresh=False,
                redirect_stdout=sys.stdout.isatty(),
                redirect_stderr=False,
            )
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._live is not None:
            self._live.stop()

    def show(self) -> None:
        """Update the live line, or print a plain one if it is time."""
        if self._live is not None:
            self._live.update(Text(self.line(), no_wrap=True, overflow="ellipsis"), refresh=True)
        elif self.now() - self._told_at >= self.every_s:
            self._told_at = self.now()
            click.echo(self.line(), err=True)
