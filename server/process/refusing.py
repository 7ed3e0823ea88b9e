"""The last log line of a member that cannot go on: why, and the remedy as data.

Rule: errors of `server` carry their remedy. Those of `net` know nothing of clusters and commands,
so their kind decides here, and the line has that remedy's text in `remedy`.
"""

from typing import Final

from net.disk import DiskFull, DiskLocked
from net.encryption.keys import KeyMissing, KeysUnreadable
from net.journal import JournalDamaged, JournalFailed, JournalUnreadable
from net.observe.telemetry import Logger
from net.store.errors import FileHeld, StoreDamaged, StoreError, StoreMissing
from net.transport.listen import ListenError
from net.transport.tls import TlsConfigError
from server.configuration.config import Config
from server.remedies import (
    AFTER_DAMAGE,
    Action,
    Joining,
    RemediedError,
    Remedy,
    Step,
    When,
    by_hand,
    do,
    mounting,
)

_MEND: Final = do(by_hand("mend what the reason names"))
_OR_CORRECT: Final = do(Step(Action.CORRECT_SETTING), when=When.OTHERWISE)
_BY_KIND: Final[tuple[tuple[tuple[type[Exception], ...], Remedy], ...]] = (
    ((KeyMissing, KeysUnreadable), do(Step(Action.SUPPLY_KEY))),
    ((TlsConfigError,), do(Step(Action.SUPPLY_CERTIFICATE)) | _OR_CORRECT),
    ((ListenError,), do(by_hand("end the program that has the address")) | _OR_CORRECT),
    ((DiskLocked, FileHeld), do(by_hand("end the program that holds the lock")) | _OR_CORRECT),
    ((DiskFull,), do(Step(Action.FREE_SPACE))),
    ((JournalUnreadable,), do(Step(Action.UPGRADE, detail="to the version that wrote it"))),
    ((StoreMissing,), mounting() | AFTER_DAMAGE),
    ((JournalDamaged, StoreDamaged), AFTER_DAMAGE),
    ((StoreError,), _MEND | AFTER_DAMAGE),
    ((JournalFailed, OSError), do(by_hand("check the disk, and the rights on the file"))),
)


def log_refusal(log: Logger, config: Config, fault: Exception, reason: str = "") -> None:
    """Log that the member cannot start. `reason` replaces the text of an error without a remedy."""
    if isinstance(fault, RemediedError) and fault.remedy is not None:
        remedy = fault.remedy.fitted(joining_of(config))
        log.fatal("cannot start", reason=remedy.after(fault.problem), ways=remedy.to_json())
    else:
        reason, remedy = reason or str(fault), remedy_of(fault).fitted(joining_of(config))
        log.fatal("cannot start", reason=reason, remedy=remedy.text, ways=remedy.to_json())


def joining_of(config: Config) -> Joining:
    """Return how members join the cluster of this one."""
    if config.trust is not None:
        return Joining.TOKENS
    return Joining.DQLITE if config.is_dqlites else Joining.FLAGS


def remedy_of(fault: BaseException) -> Remedy:
    """Return the remedy for a kind of error. The texts of the kinds without one have the advice."""
    return next((remedy for kinds, remedy in _BY_KIND if isinstance(fault, kinds)), _MEND)
