"""A program that uses the functions and classes of an earlier release can go on to do so.

`names.py` describes the manifests. Fields that classes got since between older ones are `kw_only`,
so that the positions of the older ones stay.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from dis import get_instructions
from functools import cache
from importlib import import_module
from inspect import Parameter, signature
from operator import attrgetter
from types import FunctionType
from typing import Any, Final, NewType

import pytest

from core.node import Node
from core.old_names import NAMES
from core.old_paths import MODULES
from net.etcd.services import Services
from net.observe.metrics import Metrics
from tests.released.checkout import COMMITS
from tests.released.names import SIGNATURES, read
from tests.support.long_packs import new_node

TOLD_BY_TYPE: Final = {("HashJob", "key"): "keys"}
"""Two releases have these parameters at one position. `test_adapters.py` passes both there."""


@pytest.mark.parametrize("release", COMMITS)
def test_what_a_release_offers_can_be_used_as_before(release: str) -> None:
    lines = read(release, SIGNATURES)
    assert [f"{path}.{each}" for path, line in lines for each in misfits(path, line)] == []


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("Budget(clock,rate,fault=) spend(self)", []),
        ("Budget(clock,rate,fault,limit)", ["Budget(limit)"]),
        ("Budget(clock)", ["Budget(rate is new)"]),
        ("Budget(clock,rate=)", ["Budget(rate has lost its default)"]),
        ("Budget(clock,fault,*,rate)", ["Budget(fault is no longer at position 1)"]),
        ("Budget refill(self) spend(self,count)", ["Budget.refill", "Budget.spend(count)"]),
    ],
)
def test_each_way_to_break_a_program_is_noticed(line: str, found: list[str]) -> None:
    assert list(misfits("net.http2.budget", line)) == found


def test_a_renamed_keyword_keeps_its_old_name() -> None:
    progress: Any = import_module("net.raft.followers").Follower
    assert progress(2, told=7, offered=9) == progress(2, commit_sent=7, forwarded=9)
    with pytest.raises(TypeError, match="got commit_sent twice: told is its old name"):
        progress(2, told=7, commit_sent=7)


def test_old_keywords_cost_nothing_until_an_old_path_is_imported() -> None:
    program = """
from net.raft.progress import Progress
direct = Progress.__init__
import net.raft.election
assert Progress.__init__ is direct and not hasattr(direct, "__wrapped__")
import net.raft.followers
assert Progress.__init__.__wrapped__ is direct
"""
    subprocess.run([sys.executable, "-c", program], check=True)


def misfits(path: str, line: str) -> Iterator[str]:
    """Yield what a program can no longer use of a function or class."""
    (name, parameters), *attributes = re.findall(r"(\w+)(\([^)]*\))?", line)
    now = getattr(import_module(path), name)
    if parameters:
        call = f"{getattr(now, '__name__', name)}("
        renamed = {
            old.removeprefix(call).removesuffix(")"): new
            for old, new in NAMES.get(MODULES.get(path, path), {}).items()
            if old.startswith(call)
        }
        yield from (f"{name}({each})" for each in unfit(parameters, now, renamed))
    for attribute, parameters in attributes:
        try:
            value = attribute_of(now, attribute)
        except AttributeError:
            yield f"{name}.{attribute}"
            continue
        if parameters:
            yield from (f"{name}.{attribute}({each})" for each in unfit(parameters, value, {}))


def attribute_of(owner: Any, name: str) -> Any:
    """Return an attribute of a class; None if only its instances have it. Raises AttributeError.

    For an old name, return what has the new one.
    """
    if hasattr(owner, name):
        value = getattr(owner, name)
        if isinstance(value, property) and isinstance(value.fget, attrgetter):
            (new,) = value.fget.__reduce__()[1]
            part, _, new = new.rpartition(".")
            return attribute_of(type(attrgetter(part)(example(owner))) if part else owner, new)
        return value
    if not any(name in stored_by(base) for base in owner.__mro__):
        raise AttributeError(name)
    return None


@cache
def example(owner: type) -> object:
    """Return an object of a class that has handed attributes to its parts."""
    if issubclass(owner, Services):
        return Services(Metrics(), None, txn_ops_max=1, watch_jitter_ms_max=0)
    assert owner is Node
    return new_node()


@cache
def stored_by(owner: type) -> set[str]:
    """Return the attributes that the methods of a class set."""
    functions = [each for each in vars(owner).values() if isinstance(each, FunctionType)]
    steps = (step for function in functions for step in get_instructions(function))
    return {step.argval for step in steps if step.opname == "STORE_ATTR"}


def unfit(released: str, function: Any, renamed: dict[str, str]) -> Iterator[str]:
    """Yield the parameters that are gone or elsewhere, and new ones without a default."""
    if isinstance(function, NewType):
        return  # Python 3.11 knows no signature of it.
    now = signature(function).parameters
    positions = [name for name, each in now.items() if each.kind is not Parameter.KEYWORD_ONLY]
    before = [each.rstrip("=") for each in released.strip("()").split(",") if each]
    has_default = [each.endswith("=") for each in released.strip("()").split(",")]
    names = [renamed.get(each, each).lstrip("/") for each in before]
    if names[:1] == ["self"]:
        names[:1] = positions[:1]  # An adapter may name its object otherwise.
    may_be_positional = True
    for position, name in enumerate(names):
        placed = TOLD_BY_TYPE.get((getattr(function, "__name__", ""), name), name)
        if name.startswith("*"):
            may_be_positional = False
            if name.strip("*") and name.strip("*") not in now:
                yield name
        elif name not in now:
            yield before[position]
        elif may_be_positional and positions[position : position + 1] != [placed]:
            yield f"{name} is no longer at position {position}"
        elif has_default[position] and now[name].default is Parameter.empty:
            yield f"{name} has lost its default"
    for name, each in now.items():
        is_needed = each.default is Parameter.empty and "VAR" not in each.kind.name
        if is_needed and name not in names:
            yield f"{name} is new"
