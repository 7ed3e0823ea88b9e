"""Where the archive ends, as its writer tells all members: a row of the table `settings`.

Members keep what follows that end, report it in their metrics, and the next writer goes on from it
if its own destination lacks it. Rule: a hint only. A writer proves every end that it continues.
"""

import re
from typing import Final

from attrs import frozen

from core.management.database import Management
from core.management.tables import Setting
from server.archive.timeline import TIMELINE, Cut, Mark, Timeline, parse_timeline

ROW: Final = "archive.status"
_VALUE: Final = re.compile(rf"1 ({TIMELINE})((?: [0-9a-f]{{1,16}}){{8}})")


@frozen
class Status:
    """The newest stored segment of the archive."""

    timeline: Timeline
    end: Cut
    member_id: int
    restorable_from_ms: int
    """The oldest time from which the writer's destination is whole up to `end`; 0 for none."""

    @property
    def row(self) -> Setting:
        """As the table has it."""
        end = self.end
        numbers = (end.revision, end.chain, *end.mark, self.member_id, self.restorable_from_ms)
        return Setting(ROW, f"1 {self.timeline.text} {' '.join(f'{each:x}' for each in numbers)}")


def status_in(tables: Management, cluster_id: int, lineage: int) -> Status | None:
    """Return the status; None without one, or if it was copied from another cluster or lineage."""
    row = tables.get(Setting, ROW)
    found = None if row is None else _VALUE.fullmatch(row.value)
    if found is None or not (timeline := parse_timeline(found[1])):
        return None
    revision, chain, *mark, member_id, from_ms = (int(each, 16) for each in found[2].split())
    status = Status(timeline, Cut(revision, chain, Mark(*mark)), member_id, from_ms)
    return status if timeline[:2] == (cluster_id, lineage) else None
