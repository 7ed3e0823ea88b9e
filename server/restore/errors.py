"""The errors of a restore."""

from typing import Final

from net.encryption.keys import KeyMissing, KeysUnreadable
from net.journal import JournalDamaged, JournalUnreadable
from net.store.errors import StoreError
from server.destinations.errors import BackupError
from server.directory.disaster_recovery import RebuildError
from server.directory.refusals import RefusedToStartError
from server.remedies import (
    RemediedError,
)
from server.trust.errors import TrustError


class RestoreError(RemediedError):
    """A restore is refused; the text says why and what to do."""


FAULTS: Final = (
    RestoreError, BackupError, RebuildError, RefusedToStartError, StoreError, JournalDamaged,
    JournalUnreadable, KeyMissing, KeysUnreadable, TrustError, OSError,
)  # fmt: skip
"""All that a restore or recovery raises for an operator to read."""
