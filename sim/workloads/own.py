"""A user's workload and its check, from a Python file: docs/YOUR_OWN_TESTS.md.

The workload's name is the file's path. Whatever the file's code raises becomes a `WorkloadError`
with its line, and never a verdict on the product.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import cache, partial
from inspect import isgeneratorfunction
from runpy import run_path
from traceback import extract_tb
from typing import Final, NamedTuple, TypeVar, get_args

from sim.audit.raised import raised_by
from sim.check.verdict import OWN, Verdict
from sim.check.wording import side
from sim.histories.history import NEVER_US, Call, History
from sim.histories.ops import Op
from sim.histories.well_typed import is_well_typed
from sim.plans.plan import Item
from sim.workloads import verbs
from sim.workloads.clients import MISTAKE, Memory, Performance, Reply, Step, WorkloadError
from sim.workloads.draw import Intent, Workload, n

T = TypeVar("T")
_NAMES: Final = ("PREFIX", "GUARANTEE", "client", "check")


class _File(NamedTuple):
    prefix: str
    guarantee: str
    client: Callable[[int, int], Performance]
    check: Callable[[History], Iterable[tuple[str, Sequence[Call]]]]


def is_file(workload: str) -> bool:
    """Whether the name of a workload is that of a user's file."""
    return workload.endswith(".py")


def workload_of(path: str) -> Workload:
    """Run a file, once in a process, and return its workload. Raises WorkloadError."""
    return Workload(path, _loaded(path).prefix, (INTENT,))


def own_verdicts(workload: str, history: History) -> list[Verdict]:
    """Return the earliest verdict of a file's check; none for other workloads.

    Raises WorkloadError, also for a mistake of the file's clients during the run.
    """
    if not is_file(workload):
        return []
    if MISTAKE in history.facts:
        raise WorkloadError(history.facts[MISTAKE])
    file = _loaded(workload)
    found = _guarded(workload, lambda: [_verdict(file, each) for each in file.check(history)])
    return sorted(found, key=lambda each: each.time_us)[:1]


def require_file(history: History, given: str) -> None:
    """Raise ValueError if a history needs a file's check and none is given.

    A history is data, so the file that it names is not run unasked.
    """
    options = history.facts.get("options")
    name = str((options if isinstance(options, dict) else history.facts).get("workload", ""))
    if given and not is_file(given):
        raise ValueError(f"--workload takes a file whose name ends in .py, not {given!r}")
    if is_file(name) and not given:
        raise ValueError(f"the history's workload has a check of its own: add --workload {name}")


@cache
def _loaded(path: str) -> _File:
    names = _guarded(path, partial(run_path, path))
    for name in _NAMES:
        value = names.get(name)
        if name.isupper() and not (value and isinstance(value, str)):
            raise WorkloadError(f"{path}: it must define the string {name}")
        if name.islower() and not isgeneratorfunction(value):
            raise WorkloadError(f"{path}: it must define {name}, a function that yields")
    return _File(*(names[name] for name in _NAMES))


def _guarded(path: str, work: Callable[[], T]) -> T:
    results: list[T] = []
    error = raised_by(lambda: results.append(work()))
    if error is None:
        return results[0]
    lines = [f":{each.lineno}" for each in extract_tb(error.__traceback__) if each.filename == path]
    raise WorkloadError(f"{path}{''.join(lines[-1:])}: {type(error).__name__}: {error}") from error


def _verdict(file: _File, found: tuple[str, Sequence[Call]]) -> Verdict:
    if len(found) != 2 or any(type(each) is not Call for each in found[1]):
        raise TypeError("check must yield a sentence and a list of calls")
    why, calls = found
    times = [
        each.invoked_us if each.returned_us == NEVER_US else each.returned_us for each in calls
    ]
    sides = tuple(map(side, calls))
    return Verdict(OWN, f"{OWN}/broken", file.guarantee, str(why), sides, max(times, default=0))


def _perform(item: Item, memory: Memory) -> Performance:
    path, members = memory.options.workload, memory.options.members
    begin = partial(_loaded(path).client, verbs.integer(item, "n"), verbs.at(item, memory))
    client = _guarded(path, begin)
    reply: Reply = None
    while (step := _guarded(path, partial(_next_step, client, reply, members))) is not None:
        reply = yield step


def _next_step(client: Performance, reply: Reply, members: int) -> Step | None:
    """An invalid step is raised inside the client, so that the error has its line."""
    try:
        step = client.send(reply)
    except StopIteration:
        return None
    if type(step) not in get_args(Step) or not is_well_typed(step):
        steps, ops = (", ".join(each.__name__ for each in get_args(of)) for of in (Step, Op))
        client.throw(TypeError(f"wrong type in {step!r}; steps: {steps}; operations: {ops}"))
    if not 0 <= getattr(step, "member", 0) < members:
        client.throw(ValueError(f"this run has the members 0 to {members - 1}"))
    return step


INTENT: Final = Intent("own.client", 1, _perform, {"n": n})
