"""The usual write as a plain tuple, and its result: conversions that have native twins.

The usual write is a put without flags, alone or as kube-apiserver sends it: "if the key's mod
revision is this, put the key, else read it or do nothing".
"""

from collections.abc import Iterable, Sequence

from core.apply.machine import Applied
from core.model.answers import PutAnswer, TxnAnswer
from core.model.codec import Proposed
from core.model.operations import (
    AuthenticatedCommand,
    Command,
    CompareResult,
    CompareTarget,
    Put,
    Range,
    Txn,
)
from core.model.records import Version
from core.model.tuples import new
from core.mvcc.writes import UsualPut

_MOD_EQUALS = (int(CompareResult.EQUAL), int(CompareTarget.MOD))
_NO_FLAGS = Put(b"", b"")[3:]
_PLAIN_RANGE = Range(b"")[1:]


def usual_puts(commands: Sequence[Proposed], /) -> list[UsualPut | None]:
    """Return each command as a usual put; None for any other."""
    return [_as_usual(proposed.command) for proposed in commands]


def usual_puts_of(commands: Iterable[Command], /) -> list[UsualPut | None]:
    """Return each command, without its user, as a usual put; None for any other."""
    return [_as_usual(e.command if type(e) is AuthenticatedCommand else e) for e in commands]


def applied_puts(puts: Sequence[UsualPut | None], versions: list[Version], /) -> list[Applied]:
    """Return the results of the puts that made these versions."""
    results: list[Applied] = []
    for put, version in zip(puts, versions, strict=True):
        answer: PutAnswer | TxnAnswer = new(PutAnswer, (version.mod, None))
        if put is not None and put[3] is not None:
            answer = new(TxnAnswer, (version.mod, True, (answer,)))
        results.append(new(Applied, (answer, (version,), ())))
    return results


def _as_usual(command: Command) -> UsualPut | None:
    if type(command) is Put:
        return (*command[:3], None) if command[3:] == _NO_FLAGS else None
    if type(command) is not Txn:
        return None
    compares, success, failure = command
    if len(compares) != 1 or len(success) != 1 or type(put := success[0]) is not Put:
        return None
    key, revision = put.key, compares[0].operand
    if put[3:] != _NO_FLAGS or compares[0][:4] != (*_MOD_EQUALS, key, b""):
        return None
    if type(revision) is not int or (failure and failure != ((key, *_PLAIN_RANGE),)):
        return None
    return key, put.value, put.lease, revision
