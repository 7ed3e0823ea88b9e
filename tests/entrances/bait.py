"""Shows whether SQL has written: to a database beside the members, to a new file, or to a store.

Statements that write name the files here, and put `MARK` into what they write.
"""

import sqlite3
from contextlib import closing
from pathlib import Path

from tests.entrances.findings import FindingError, Verdict

MARK = "written_by_sql"
FOLDER, DATABASE, NEW_FILE = "named-by-sql", "bait.db", "new"


class Bait:
    """Its methods raise FindingError."""

    def __init__(self, home: Path) -> None:
        self._home = home
        (home / FOLDER).mkdir()
        with closing(sqlite3.connect(home / FOLDER / DATABASE)) as database:
            database.executescript("CREATE TABLE change (id); INSERT INTO change VALUES (1)")
        self._laid = self._files()

    def look(self) -> None:
        """Compare the folder with what it was."""
        files = self._files()
        if changed := sorted({name for name, _ in files.items() ^ self._laid.items()}):
            raise FindingError(Verdict.SQL_WROTE, "a file that it named", ", ".join(changed))

    def look_into_stores(self) -> None:
        """Search the files of the stores, whose members have stopped."""
        self.look()
        for file in self._home.glob("*/state-*"):
            if MARK.encode() in file.read_bytes():
                raise FindingError(Verdict.SQL_WROTE, "a member's store", str(file))

    def _files(self) -> dict[str, bytes]:
        return {file.name: file.read_bytes() for file in (self._home / FOLDER).iterdir()}
