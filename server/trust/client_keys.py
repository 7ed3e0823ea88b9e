"""Which keys of clients the trust store keeps. Pure."""

from typing import Final

from core.management.commands import Edit, delete, replace
from core.management.database import Management
from core.management.tables import ROWS_MAX, TrustedKey

KEPT_ROWS: Final = ROWS_MAX // 2
"""Up to this size expired keys stay, so that they can be renewed. Members need rows to join."""


def certification(tables: Management, new: TrustedKey, now_s: int) -> list[Edit]:
    """Return the edits that store a client's key, and forget those that expired first."""
    others = [row for row in tables.rows(TrustedKey) if row.fingerprint != new.fingerprint]
    expired = sorted((row.expires, row) for row in others if 0 < row.expires < now_s)
    forgotten = [delete(row) for _, row in expired[: max(0, len(others) + 1 - KEPT_ROWS)]]
    return [*forgotten, replace(tables.get(TrustedKey, new.fingerprint), new)]
