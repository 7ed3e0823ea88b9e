"""Runs a fuzzer by its name. The result depends on name and seed alone."""

import re
import traceback
from collections.abc import Sequence
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from random import Random
from typing import Final

from attrs import frozen

from core.model.codec import CodecError
from core.mvcc.loading import BrokenStateError
from net.journal import JournalDamaged, JournalFailed
from net.native.twins import chosen, is_native
from net.raft.messages import WireError
from sim.fuzzers.fuzzer import Fuzzer, Setting
from sim.runs.slices import sliced
from sim.runs.small_limits import small_limits

_FAULTS: Final = (
    ArithmeticError, AssertionError, AttributeError, LookupError, NameError, OSError, RuntimeError,
    TypeError, ValueError, BrokenStateError, CodecError, JournalDamaged, JournalFailed, WireError,
)  # fmt: skip
"""Each of these would end a member."""
_ADDRESS: Final = re.compile(r" at 0x[0-9a-f]+")


@frozen
class Fuzzed:
    """The result of one run."""

    guarantee: str
    broken: str
    """The rule that broke in the last step; "" if none did."""
    steps: Sequence[tuple[object, ...]]

    def lines(self, last: int = 0) -> list[str]:
        """Return the trace, or its last lines."""
        words = (" ".join(map(str, step)).split() for step in self.steps[-last:])
        return [_ADDRESS.sub("", " ".join(each))[:400] for each in words]


def fuzz(name: str, seed: int) -> Fuzzed:
    """Run the fuzzer with a name of `sim.plans.plan.FUZZERS`."""
    # Imported when needed: one of them takes SQLite and the shell.
    module = import_module(f"sim.fuzzers.{name}")
    kind: type[Fuzzer] = getattr(module, f"{name.title()}Fuzzer")
    guarantee = (module.__doc__ or "").partition("\n")[0]
    setting = Setting(Random(f"{seed}/fuzzer/{name}"), [], ExitStack())
    # Half of the runs take the Python twins of the native functions.
    wire = chosen(native=setting.chance.random() < 0.5 and is_native())
    with wire, small_limits(seed), sliced(setting.chance.choice((0, 2, 3, 8))), setting.cleanup:
        try:
            kind(setting).run()
        except _FAULTS as error:
            place = traceback.extract_tb(error.__traceback__)[-1]
            words = str(error)
            if not isinstance(error, AssertionError) or not words:
                words = f"{error!r} in {Path(place.filename).name}:{place.lineno} {place.name}"
            return Fuzzed(guarantee, _ADDRESS.sub("", words), setting.steps)
    return Fuzzed(guarantee, "", setting.steps)
