"""Converts a broken invariant to a verdict, and selects the trace lines to show before it."""

import re
from collections.abc import Mapping, Sequence
from itertools import takewhile
from pathlib import Path

from sim.batches.task import Found
from sim.fuzzers.catalogue import Fuzzed
from sim.fuzzers.fuzzer import LAST

TAIL_LINES = 20
_FUZZER_LINES = 8
_SHRUNK_LINES = 40
_PLACES = 3
INVARIANT = re.compile(r"INV-[A-Z]+(?:-[A-Z]+)*")
_NAMED = re.compile(r"\b(call|watcher|member) (\d+),")
_ONE_LOG = "One log: a committed index holds the same pack on every member, for ever."
_BUG = "A broken invariant is a bug of Trine, never of a client (docs/INVARIANTS.md)."
_CHECKS = {
    "INV-ONE-LEADER-PER-TERM": ("raft-safety", "A term has at most one leader."),
    "INV-LOG-MATCHES": ("raft-safety", _ONE_LOG),
    "INV-COMMIT-ON-MAJORITY": (
        "raft-safety", "A committed entry is durable on more than half of the voters."
    ),
    "INV-VOTE-ONCE": ("raft-safety", "A member votes for one candidate in a term."),
    "INV-VOTE-DURABLE": ("raft-safety", "A vote is on disk before the candidate gets it."),
    "INV-VOTE-UP-TO-DATE": ("raft-safety", "Only a log that is as up to date gets a vote."),
    "INV-COMMIT-OWN-TERM": ("raft-safety", "Leaders count copies of their own term's entries."),
    "INV-CHANGE-IN-TURN": ("raft-safety", "Members change one at a time, after a commit."),
    "INV-NEWEST-CONFIGURATION": (
        "raft-safety", "A member uses the newest configuration in its log."
    ),
    "INV-COMMIT-STAYS": ("raft-safety", _ONE_LOG),
    "INV-LEADER-COMPLETE": ("raft-safety", "A new leader has all committed entries."),
    "INV-ELECTED-BY-MAJORITY": ("raft-safety", "A leader has the votes of a majority."),
    "INV-SEND-AFTER-PERSIST": ("raft-safety", "A member sends only what its disk holds."),
    "INV-DURABLE-ON-DISK": ("raft-safety", "A member's disk keeps what it counts as durable."),
    "INV-NO-SECOND-HISTORY": (
        "raft-safety", "A cluster that lost a majority of its disks serves nothing."
    ),
    "INV-SOUND-DATA-KEPT": ("durability", "A sound member never gives up its data."),
    "INV-LOG-BOUNDED": ("liveness", "The log is cut when it has grown, whatever it holds."),
    "INV-ALL-CATCH-UP": ("liveness", "After a scenario all members run, agree and have a leader."),
    "INV-VOTERS-KEPT": ("liveness", "Shutting members down never lowers the number of voters."),
    "INV-READ-FRESH": ("linear", "A read index covers all that was committed before the read."),
    "INV-APPLY-AS-MODEL": ("linear", "A command changes what it would change in etcd."),
    "INV-NO-INTERNAL-ERROR": ("liveness", "No request meets an exception in a member."),
    "INV-QUOTA": ("liveness", "A write is refused for space if and only if there is none."),
    "INV-PREFIX-LIMIT": ("liveness", "A limit refuses new keys below a full prefix, and no more."),
    "INV-COUNTS-EXACT": ("convergence", "The counts by resource equal a full count."),
    "INV-SAME-TABLES": ("convergence", "A store holds the whole state at its index."),
    "INV-ACCOUNT-EXACT": ("convergence", "All members account the same size at an index."),
    "synced-and-gone": ("durability", "Durability: any completed operation is durable."),
    "INV-REPLY-AFTER-PERSIST": ("durability", "Durability: any completed operation is durable."),
    "INV-LOG-COVERS-STATE": ("durability", "Durability: any completed operation is durable."),
    "INV-SAME-INDEX-SAME-HASH": (
        "convergence", "Members that have applied the same log have the same state."
    ),
}  # fmt: skip
"""The check that each invariant belongs to, and its guarantee."""


def tail_before(lines: Sequence[str], time_us: int) -> tuple[str, ...]:
    """Return the last trace lines up to a time."""
    end = len(lines)
    if time_us > 0:
        while end and _time_of(lines[end - 1]) > time_us:
            end -= 1
    return tuple(lines[max(0, end - TAIL_LINES) : end])


def tail_of(lines: Sequence[str], found: Found) -> tuple[str, ...]:
    """Return the last trace lines up to a verdict that bear on it.

    For a conflict of calls or watchers: their own lines, faults, and what their members did.
    """
    named = set(_NAMED.findall(" ".join(each for each in found.lines if each.startswith("- "))))
    places = {"world", *(f"m{number}" for kind, number in named if kind == "member")}
    own = {f"{kind}={number}" for kind, number in named}

    if not named or found.check == "liveness":
        return tail_before(lines, found.time_us)
    of_sides: list[int] = []
    of_members: list[int] = []
    for at, line in enumerate(takewhile(lambda each: _time_of(each) <= found.time_us, lines)):
        _, place, kind, first, *_ = *line.split(" ", 4), ""
        if kind in ("client", "answer", "watch"):
            of_sides += [at] * (first in own)
        elif place in places and kind != "apply":
            of_members.append(at)
    of_sides = of_sides[-TAIL_LINES // 2 :]
    return tuple(lines[at] for at in sorted(of_sides + of_members[len(of_sides) - TAIL_LINES :]))


def _time_of(line: str) -> int:
    first = line.split(" ", 1)[0]
    return int(first) if first.isdigit() else 0


def diverged(divergences: Mapping[str, tuple[int, str]]) -> list[Found]:
    """Return what `sim.audit` found as verdicts, earliest first."""
    found: list[Found] = []
    for name, (time_us, why) in divergences.items():
        check, guarantee = _CHECKS[name]
        found.append(Found(check, f"{check}/{name}", guarantee, why, (), time_us))
    return sorted(found, key=lambda each: each.time_us)


def fuzzer_failed(name: str, seed: int, bug: str, fuzzed: Fuzzed) -> Found:
    """Return a fuzzer's failure as a verdict, with its last steps and the commands for more."""
    is_shrunk = fuzzed.only is not None
    steps = fuzzed.lines(_SHRUNK_LINES if is_shrunk else _FUZZER_LINES)
    earlier = len(fuzzed.steps) - len(steps)
    lines = [
        f"found in: {' < '.join(map(str, fuzzed.places[::-1][:_PLACES]))}",
        *([f"unusual odds: {odds_words(fuzzed)}"] if fuzzed.odds else []),
        *([f"… {earlier} earlier lines"] if earlier else []),
        *steps,
        f"shrunk to {len(fuzzed.taken)}: {fuzz_command(name, seed, bug, fuzzed.taken)}"
        if is_shrunk
        else f"shrink it: {fuzz_command(name, seed, bug).replace('--trace', '--seeds 1')}",
        f"all steps: {fuzz_command(name, seed, bug)}",
    ]
    klass, limits = f"fuzzer/{name}", "; ".join(fuzzed.limits)
    return Found("fuzzer", klass, fuzzed.guarantee, fuzzed.broken, tuple(lines), limits=limits)


def fuzz_command(name: str, seed: int, bug: str, only: Sequence[int] | None = None) -> str:
    """Return the command that prints a fuzzer's run; with `only`, that of these steps."""
    steps = "" if only is None else f" --steps {','.join(map(str, only)) or LAST}"
    return f"trine sim fuzz {name} --start {seed}{steps} --trace" + f" --bug {bug}" * bool(bug)


def odds_words(fuzzed: Fuzzed) -> str:
    """Return the flags whose odds a run has changed."""
    return ", ".join(f"{name} {share:.0%}" for name, share in fuzzed.odds)


def headline(found: Found) -> str:
    """Return the class of a verdict, its time and its reason. A fuzzer has no common clock."""
    when = "" if found.check == "fuzzer" else f" at {found.time_us / 1e6:.3f} s"
    return f"{found.klass}{when}  {found.why}"


def details(found: Found) -> list[str]:
    """Return the lines below the headline of a verdict."""
    limits = [f"this run had: {found.limits}"] if found.limits else []
    return [f"    {line}" for line in (f"guarantee: {found.words}", *limits, *found.lines)]


def broken(error: AssertionError, time_us: int = 0) -> Found:
    """Return a broken invariant as a verdict, with its message and the places in the code."""
    words = str(error) or "an assertion without a name"
    frame = error.__traceback__
    places: list[str] = []
    while frame is not None:
        code = frame.tb_frame.f_code
        places.append(f"{Path(code.co_filename).name}:{frame.tb_lineno} {code.co_name}")
        frame = frame.tb_next
    named = INVARIANT.search(words)
    name = named.group() if named else "assertion"
    if "had been synced" in words:
        # The journal refuses to start, because records are missing that it had synced.
        name = "synced-and-gone"
    check, guarantee = _CHECKS.get(name, ("invariant", _BUG))
    return Found(
        check,
        f"{check}/{name}",
        guarantee,
        words,
        tuple(places[-4:]),
        time_us,
    )
