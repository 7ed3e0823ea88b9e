"""A program that uses the functions and classes of an earlier release can go on to do so.

`names.py` describes the manifests. Fields that classes got since between older ones are `kw_only`,
so that the positions of the older ones stay.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from dis import get_instructions
from importlib import import_module
from inspect import Parameter, signature
from operator import attrgetter
from types import FunctionType
from typing import Any, Final, NewType

import pytest

from core.old_paths import MODULES, NAMES
from tests.released.checkout import COMMITS, FIRST
from tests.released.names import SIGNATURES, read

_HASH = "a hash goes by revision, as etcd's, and not by key: there is no next key and no sum so far"
_FLOOD = "a client that floods a connection is slowed down; its connection is not closed"
GONE: Final = {
    "core.hashing": {
        "HashJob(key)": _HASH,
        "HashJob(hash)": _HASH,
        "HashJob.key": _HASH,
        "HashJob.hash": _HASH,
    },
    "core.rounds": {
        "Rounds.begin(has_leader is new)": "it returns all rounds to send, which may be several",
    },
    "net.etcd.calls": {
        "WatchCall.finish": "a watch goes on after the client has half-closed it, as on etcd",
    },
    "net.etcd.maintenance": {
        "Maintenance.pump(now_ms is new)": "snapshots are sent at a limited rate, by the time",
    },
    "net.http2.budget": {"Budget(fault)": _FLOOD},
    "net.http2.wire": {
        "Fault.BUSY_WORK_FLOOD": _FLOOD,
        "Fault.RESET_FLOOD": _FLOOD,
        "Fault.SETTINGS_FLOOD": _FLOOD,
    },
}
"""For each module: what cannot be used as before, and why."""


@pytest.mark.parametrize("release", COMMITS)
def test_what_a_release_offers_can_be_used_as_before(release: str) -> None:
    lines = read(release, SIGNATURES)
    found = {(path, each) for path, line in lines for each in misfits(path, line)}
    gone = {(path, each) for path in GONE for each in GONE[path] if release == FIRST}
    assert found == gone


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
            return attribute_of(owner, new)
        return value
    functions = [
        each for base in owner.__mro__ for each in vars(base).values()
        if isinstance(each, FunctionType)
    ]  # fmt: skip
    if not any(
        each.opname == "STORE_ATTR" and each.argval == name
        for function in functions
        for each in get_instructions(function)
    ):
        raise AttributeError(name)
    return None


def unfit(released: str, function: Any, renamed: dict[str, str]) -> Iterator[str]:
    """Yield the parameters that are gone or elsewhere, and new ones without a default."""
    if isinstance(function, NewType):
        return  # Python 3.11 knows no signature of it.
    now = signature(function).parameters
    positions = [name for name, each in now.items() if each.kind is not Parameter.KEYWORD_ONLY]
    before = [each.rstrip("=") for each in released.strip("()").split(",") if each]
    has_default = [each.endswith("=") for each in released.strip("()").split(",")]
    names = [renamed.get(each, each).lstrip("/") for each in before]
    may_be_positional = True
    for position, name in enumerate(names):
        if name.startswith("*"):
            may_be_positional = False
            if name.strip("*") and name.strip("*") not in now:
                yield name
        elif name not in now:
            yield before[position]
        elif may_be_positional and positions[position : position + 1] != [name]:
            yield f"{name} is no longer at position {position}"
        elif has_default[position] and now[name].default is Parameter.empty:
            yield f"{name} has lost its default"
    for name, each in now.items():
        is_needed = each.default is Parameter.empty and "VAR" not in each.kind.name
        if is_needed and name not in names:
            yield f"{name} is new"
