"""The command `lives` of both tools: plays drawn lives or one from a file, and tells failures."""

import sys
import time
from collections.abc import Callable, Iterable
from itertools import count
from pathlib import Path
from typing import Any, Final, NoReturn, TypeVar

import click
from attrs import evolve, frozen

from sim.lives.drawing import draw
from sim.lives.life import Life, LifeError, parse
from sim.lives.playing import Played, shrink

Tell = Callable[[str], None]
Play = Callable[[Life, Tell], Played]
"""Plays a life at a new site."""
F = TypeVar("F", bound=Callable[..., Any])

_SEEDS: Final = 10
_LINES_SHOWN: Final = 40


@frozen(kw_only=True)
class Wanted:
    """The options of `life_options`."""

    file: Path | None
    seeds: int | None
    start: int | None
    minutes: float | None
    is_traced: bool
    shrinks: bool


def life_options(command: F) -> F:
    """Add the options that `Wanted` takes."""
    for option in (
        click.option("--shrink/--no-shrink", "shrinks", default=True, show_default=True,
                     help="Look for a shorter life that fails in the same way."),
        click.option("--trace", "is_traced", is_flag=True, help="Print what the operator does."),
        click.option("--minutes", type=click.FloatRange(0, min_open=True),
                     help="Begin lives for this long."),
        click.option("--start", type=click.IntRange(0), help="The first seed.  [default: 0]"),
        click.option("--seeds", type=click.IntRange(1),
                     help=f"How many lives.  [default: {_SEEDS}; 1 with a file]"),
        click.argument("file", required=False,
                       type=click.Path(exists=True, dir_okay=False, path_type=Path)),
    ):  # fmt: skip
        command = option(command)
    return command


def run_lives(wanted: Wanted, play: Play, *, has_old_release: bool = False) -> NoReturn:
    """Play the wanted lives, and exit with 1 if one broke a promise."""
    began_s, played = time.monotonic(), list[Played]()
    for life in _lives(wanted, has_old_release):
        if wanted.minutes and time.monotonic() - began_s > 60 * wanted.minutes:
            break
        done = play(life, click.echo if wanted.is_traced else _ignore)
        played.append(done)
        outcome = done.seen or f"{done.taken} steps, {done.remedies} remedies"
        click.echo(f"seed {life.seed}: {outcome}")
        if done.broken is not None:
            click.echo(f"  broken promise: {done.broken.value}")
            _explain(done, play, wanted)
    failed = sum(each.broken is not None for each in played)
    steps, remedies = sum(e.taken for e in played), sum(e.remedies for e in played)
    verdict = f"{failed} broke a promise" if failed else "clean"
    click.echo(f"{len(played)} lives, {steps} steps, {remedies} remedies followed: {verdict}")
    sys.exit(1 if failed else 0)


def _lives(wanted: Wanted, has_old_release: bool) -> Iterable[Life]:
    given = None if wanted.file is None else _read(wanted.file)
    first = wanted.start if wanted.start is not None else 0 if given is None else given.seed
    number = wanted.seeds or (None if wanted.minutes else _SEEDS if given is None else 1)
    for seed in count(first) if number is None else range(first, first + number):
        yield evolve(given, seed=seed) if given else draw(seed, has_old_release=has_old_release)


def _read(file: Path) -> Life:
    try:
        data = file.read_bytes()
        return parse(data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8"))
    except (LifeError, UnicodeDecodeError) as fault:
        raise click.UsageError(f"{file}: {fault}.") from fault


def _explain(failed: Played, play: Play, wanted: Wanted) -> None:
    if wanted.shrinks:
        click.echo("  shrinking ...")
        failed = shrink(failed, lambda life: play(life, _ignore))
    life = evolve(failed.life, steps=failed.life.steps[: failed.taken])
    click.echo("\n  Save this life to a file, and give that to the same command:\n")
    click.echo("".join(f"    {line}\n" for line in str(life).splitlines()))
    for line in (*failed.lines[-_LINES_SHOWN:], f"{'':8}{failed.seen}\n"):
        click.echo(f"  {line}")


def _ignore(_line: str) -> None:
    """Drop a line of the trace."""
