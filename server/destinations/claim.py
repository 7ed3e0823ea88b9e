"""A claim lets one member at a time take a backup, or write the archive: a row of `settings`.

Its holder rewrites the row every few seconds, and gives up its backup if it cannot. Another member
takes over a row that it has seen unchanged for longer than that. Each measures by its own monotonic
clock, so wall clocks need not agree. A paused holder may overlap with the next one; that costs one
backup more, and harms none.
"""

from contextlib import suppress
from secrets import token_hex
from typing import Final

import trio

from core.management.commands import delete, replace
from core.management.tables import Setting
from server.management.tables import ManagementError, Tables

ROW: Final = "backup.claim"
RENEW_S: Final = 2.0
GIVE_UP_S: Final = 12.0
"""Longer than an election: a backup outlasts a change of the leader."""
TAKE_OVER_S: Final = 15.0


class Claim:
    """One member's view of the claim."""

    def __init__(
        self, tables: Tables, member_id: int, *, row: str = ROW, renew_s: float = RENEW_S
    ) -> None:
        self._row = row
        self._renew_s = renew_s
        self._tables = tables
        self._prefix = f"{member_id:x} "
        self._seen: Setting | None = None
        self._seen_s = self._written_s = 0.0

    def is_available(self) -> bool:
        """Whether no other member holds it. Call it often: it also watches the holder."""
        row = self._tables.applied.get(Setting, self._row)
        if row != self._seen:
            self._seen, self._seen_s = row, trio.current_time()
        return row == self._own() or trio.current_time() - self._seen_s >= TAKE_OVER_S

    async def acquire(self) -> bool:
        """Try to get it; return whether this member holds it now."""
        return self.is_available() and await self._write(self._seen)

    async def keep(self) -> None:
        """Renew it; return when it is lost, or about to be."""
        with trio.CancelScope(deadline=self._written_s + GIVE_UP_S) as held:
            await trio.sleep(self._renew_s)
            while (row := self._own()) is not None:
                await self._write(row)
                held.deadline = self._written_s + GIVE_UP_S
                await trio.sleep(self._renew_s)

    async def release(self) -> None:
        """Give it up, if this member holds it."""
        if (row := self._own()) is not None:
            with suppress(ManagementError):  # Then it expires.
                await self._tables.change(delete(row))

    def _own(self) -> Setting | None:
        row = self._tables.applied.get(Setting, self._row)
        return row if row is not None and row.value.startswith(self._prefix) else None

    async def _write(self, was: Setting | None) -> bool:
        began_s = trio.current_time()
        try:
            row = Setting(self._row, self._prefix + token_hex(8))
            await self._tables.change(replace(was, row))
        except ManagementError:
            return False
        self._written_s = began_s
        return True
