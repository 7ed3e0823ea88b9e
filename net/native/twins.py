"""Loads the native module, and puts its functions in the place of their Python twins.

The Python code never imports the module: the core stays pure, and runs as it is without it. A
process chooses once, before it serves. Both forms give the same bytes (INV-TWINS-EQUAL).
"""

import sys
from collections.abc import Generator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Final, NamedTuple

from net.native.sources import source_hash

MODULE: Final = "net.native._native"
HOMES: Final = {
    "take_requests": "net.etcd.shortcuts",
    "send_answers": "net.etcd.shortcuts",
    "send_events": "net.etcd.shortcuts",
    "encode": "core.model.codec",
    "make_pack": "net.event_loop.proposals",
    "decode_pack": "core.model.codec",
    "put_version": "core.model.records",
    "next_version": "core.model.records",
    "totals_of": "core.mvcc.totals",
    "sizes_of": "core.mvcc.totals",
    "crc32_of": "core.model.crc32",
    "versions_of": "core.mvcc.row_versions",
    "smallest_of": "core.mvcc.row_versions",
    "tombstones": "core.mvcc.tombstones",
    "delta_of": "core.mvcc.delta",
    "restored": "core.mvcc.delta",
    "shrink_each": "core.mvcc.superseded",
    "usual_puts": "core.apply.usual_puts",
    "usual_puts_of": "core.apply.usual_puts",
    "applied_puts": "core.apply.usual_puts",
    "rows_of": "net.event_loop.rows",
    "count_puts": "core.quotas.usual_counts",
    "prefetch": "core.model.prefetch",
    "sealed": "net.store.pages",
    "new": "core.model.tuples",
}
"""The module that defines the twin of each native function, under the same name."""


class Twins(NamedTuple):
    """The two forms of one function."""

    python: object
    native: object


@cache
def obstacle() -> str:
    """Return why the native module cannot be used; "" if it can. It is loaded then."""
    spec = find_spec(MODULE)
    if spec is None or spec.origin is None:
        return "the native module is not built: reinstall with a C compiler and Python's headers"
    try:
        if source_hash().encode() not in Path(spec.origin).read_bytes():
            return "the native module was built from other sources: reinstall"
        import_module(MODULE)
    except (ImportError, AttributeError, OSError) as error:
        return f"the native module cannot be loaded: {error}"
    return ""


@cache
def functions() -> dict[str, Twins]:
    """Return both forms of each function, by name; nothing if there is an `obstacle`."""
    if obstacle():
        return {}
    native = import_module(MODULE)
    return {
        name: Twins(getattr(import_module(home), name), getattr(native, name))
        for name, home in HOMES.items()
    }


def choose(*, native: bool) -> None:
    """Use the native functions from now on, unless there is an `obstacle`; or the Python ones."""
    if native == is_native():
        return
    pairs = functions()
    spaces = [
        vars(module)
        for name, module in list(sys.modules.items())
        if name.startswith(("core.", "net.", "server.")) and name != MODULE
    ]
    for name, pair in pairs.items():
        old, wanted = pair if native else reversed(pair)
        for space in spaces:
            if space.get(name) is old:
                space[name] = wanted


def is_native() -> bool:
    """Whether the native functions are in use."""
    return MODULE in sys.modules and sys.modules[HOMES["new"]].new is sys.modules[MODULE].new


def wire() -> str:
    """Return which code is in use, as `--wire` names it."""
    return "native" if is_native() else "python"


@contextmanager
def chosen(*, native: bool) -> Generator[None]:
    """`choose` for the duration of a `with` block."""
    before = is_native()
    choose(native=native)
    try:
        yield
    finally:
        choose(native=before)
