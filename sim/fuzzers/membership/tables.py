"""The member table and the management database: any command of the log applies whole or not at all.

Commands come from leaders that saw other tables than those that the commands meet.
"""

from typing import Final

from core.apply import management
from core.management.commands import ManagementChange, delete, replace
from core.management.tables import TABLES, Backup, Row, Setting as SettingRow, Token, TrustedKey
from core.model import operations as ops
from core.model.errors import Failure
from sim.environment.swapping import swapped
from sim.fuzzers.core_fuzzer import CoreFuzzer
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.membership.member_table import MemberTable, drawn_change

_KEYS: Final = ("a", "b %\n", "ü")
_ROWS_MAX: Final = 2


class TablesFuzzer(CoreFuzzer):
    """The core's tables beside their models."""

    STEPS = 150

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(management, "ROWS_MAX", _ROWS_MAX))
        self._table = MemberTable()
        self._rows: dict[tuple[type, str], Row] = {}
        self._change(ops.MemberAdd(1, ("u1",)))

    def actions(self) -> Actions:
        return {self._change: 10, self._identify: 3, self._edit: 8, self.finish: 0.5}

    def finish(self) -> None:
        self.install()

    def _change(self, command: ops.MembersChange | None = None) -> None:
        command, table = command or drawn_change(self), self._table
        refusal = table.refusal(command)
        (answer,) = self.apply(command)
        index = self.state.applied_index
        if refusal is None:
            table.enter(command, index)
        same("answer", answer, refusal or (1, index, sorted(table.members.values())))
        same("members", (self.state.members, self.state.removed), (table.members, table.removed))
        self._rows = {at: row for at, row in self._rows.items() if not self._is_strangers(row)}
        self._compare_rows()

    def _identify(self) -> None:
        number = self.pick(7, *self._table.members)
        self._change(
            ops.MemberIdentify(number, self.pick(1, 2), self.pick(0, 1, 2), self.odds(0.5))
        )

    def _row(self) -> Row:
        key, text, number = self.pick(*_KEYS), self.pick("", *_KEYS), self.pick(0, -1, 2**63 - 1)
        rows: tuple[Row, ...] = (
            Token(key, text, 1, number, revoked=self.odds(0.5)), SettingRow(key, text),
            TrustedKey(key, text, self.pick("", "1", "2", "3"), number),
            Backup(key, text, 1, number, 3, "ff", "1", self.odds(0.5)),
        )  # fmt: skip
        return self.vary("table", *rows)

    def _is_strangers(self, row: Row) -> bool:
        known = ("", *map(str, self._table.members))
        return isinstance(row, TrustedKey) and row.member not in known

    def _edit(self) -> None:
        after, is_valid = dict(self._rows), True
        command = ManagementChange(())
        for row in [self._row() for _ in range(self.pick(1, 2, 3))]:
            known = after.pop((type(row), row[0]), None)
            was = self.pick(None, row) if self.flag("stale edit", 0.1) else known
            is_valid &= was == known
            if was is not None and self.flag("deletion", 0.4):
                edit = delete(was)
            else:
                edit, after[type(row), row[0]] = replace(was, row), row
                is_valid &= not self._is_strangers(row)
                if self.odds(0.05):
                    now = self.pick(edit.now + b"\n", edit.now[1:], edit.now + bytes(5_000))
                    edit, is_valid = edit._replace(now=now), False
            command = ManagementChange((*command.edits, edit))
        tables = [table for table, _ in after]
        is_valid &= all(tables.count(each) <= _ROWS_MAX for each in tables)
        same("it is refused", isinstance(self.apply(command)[0], Failure), not is_valid)
        if is_valid:
            self._rows = after
        self._compare_rows()

    def _compare_rows(self) -> None:
        rows = [row for table in TABLES.values() for row in self.state.management.rows(table)]
        same("rows", {(type(row), row[0]): row for row in rows}, self._rows)
