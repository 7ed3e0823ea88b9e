"""The etcds that data moves from and to."""

from pathlib import Path

from tests.support import members
from tests.support.programs import Program

QUICK = ("--heartbeat-interval=10", "--election-timeout=50")


def etcd(binary: Path, directory: Path, *flags: str) -> members.Member:
    """An etcd on its own, which elects itself without the usual wait; not started yet."""
    return members.etcd(binary, directory, *QUICK, *flags)


def release(program: Program) -> str:
    """Its name in the name of a test, such as etcd35."""
    return program.variables[0].removeprefix("TRINE_").lower()
