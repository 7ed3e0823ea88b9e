"""How the tasks of a member read and change the management database.

    tables = attendance.tables                       # in `server.process.member`
    backups = tables.applied.rows(Backup)            # as this member has them; may be stale
    slot = (await tables.read()).get(Setting, "x")   # linearizable
    await tables.change(replace(slot, Setting("x", "1")), insert(backup), delete(backups[0]))

Rows are in `core.management.tables`, edits in `core.management.commands`. Any member may change
them. Rule: for trio tasks of the member's main thread only.
"""

from collections.abc import Callable
from typing import Final

import trio

from core.apply.management import ROW_CHANGED
from core.events.inputs import CommandReceived, Input, QueryReceived
from core.management.commands import MANAGEMENT_KIND, Edit, ManagementChange
from core.management.database import Management
from core.model.answers import Answer
from core.model.errors import FAILED_PRECONDITION, TIMED_OUT, Failure
from core.model.operations import Barrier
from core.node import Node
from net.etcd.calls import Call
from net.etcd.encode import Encoder
from net.transport.boundary import vital

ASK_S_MAX: Final = 10.0
NOT_UPGRADED: Final = Failure(
    FAILED_PRECONDITION,
    "trine: the management database needs this release on all members: upgrade and start them",
)


class ManagementError(Exception):
    """A request failed. After a timeout (`failure.code` UNAVAILABLE) it may still be applied."""

    def __init__(self, failure: Failure) -> None:
        super().__init__(failure.text.removeprefix("trine: "))
        self.failure = failure


class RowChangedError(ManagementError):
    """A row is not what an edit expected. Nothing was changed."""


class Tables:
    """The management database of a running member."""

    def __init__(self, node: Node, give: Callable[[Input], None], wake: Callable[[], None]) -> None:
        """`give` passes an input to the core's next turn, and `wake` causes that turn."""
        self._node = node
        self._give = give
        self._wake = wake

    @property
    def applied(self) -> Management:
        """The tables as far as this member has applied the log."""
        return self._node.state.management

    @property
    def is_writable(self) -> bool:
        """Whether all members that this one knows of read changes of these tables."""
        node = self._node
        return self.applied.is_used or node.membership.all_read(node.state, MANAGEMENT_KIND)

    async def read(self) -> Management:
        """Return the tables with every change that was acknowledged. Raises ManagementError."""
        await self.ask(lambda call: QueryReceived(call, Barrier()))
        return self.applied

    async def change(self, *edits: Edit) -> None:
        """Make all edits or none; `applied` then has them.

        Raises RowChangedError, and ManagementError.
        """
        if self.is_writable and not self.applied.is_used:
            # A member that is behind, or waits for its first snapshot, does not know all members.
            await self.read()
        if not self.is_writable:
            raise ManagementError(NOT_UPGRADED)
        size_bytes = sum(len(each.was) + len(each.now) for each in edits)
        await self.ask(lambda call: CommandReceived(call, ManagementChange(edits), size_bytes))

    async def ask(self, request: Callable[[Call], Input]) -> None:
        """Give the core a request, and wait for its success. Raises ManagementError."""
        call = _Awaited()
        self._give(request(call))
        self._wake()
        with trio.move_on_after(ASK_S_MAX):
            await call.answered.wait()
        if call.answer == ROW_CHANGED:
            raise RowChangedError(ROW_CHANGED)
        if isinstance(call.answer, Failure):
            raise ManagementError(call.answer)


class _Awaited(Call):
    """A request that a task waits for."""

    __slots__ = ("answer", "answered")

    def __init__(self) -> None:
        self.over = False
        self.answer: Answer = TIMED_OUT
        self.answered = trio.Event()

    @vital
    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Take the core's answer."""
        self.over = True
        self.answer = answer
        self.answered.set()
