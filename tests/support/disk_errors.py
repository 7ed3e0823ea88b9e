"""A plugin that ignores repeated errors of a simulated disk that has lost its power.

A call of SQLite may go on after a file operation that raised, and ask again; apsw can raise one
exception a call and reports the others as unraisable. A database that was open at the power loss
is closed by a garbage collection, during any later test. Neither error says anything new.
"""

import sys

from sim.environment.disk import PowerLost


def pytest_sessionstart() -> None:
    """Wrap pytest's hook. pytest restores the one before it when it ends."""
    report = sys.unraisablehook

    def hook(unraisable: "sys.UnraisableHookArgs") -> None:
        if not isinstance(unraisable.exc_value, PowerLost):
            report(unraisable)

    sys.unraisablehook = hook
