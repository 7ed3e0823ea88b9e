"""One table names the files of a data directory, and one function tells its state."""

import re
from random import Random

import pytest

from server.directory.layout import ROLES, Procedure, role_of
from server.directory.state import Condition, State, inspect, occupant
from sim.environment.disk import SimDisk
from tests.support.sources import CHECKOUT


def disk_with(*names: str) -> SimDisk:
    return SimDisk(Random(1)).holding({f"/d/{name}": b"" for name in names})


def test_each_file_name_is_spelled_in_one_module() -> None:
    """Docstrings may name files. A name that is also a word counts as part of a path."""
    texts = {
        str(path.relative_to(CHECKOUT)): re.sub(r"(?s)\"{3}.*?\"{3}", "", path.read_text())
        for floor in ("net", "server")
        for path in (CHECKOUT / floor).rglob("*.py")
    }
    tables = [texts.pop(each) for each in ("server/directory/layout.py", "net/file_names.py")]
    for name in ROLES:
        assert sum(f'"{name}"' in text for text in tables) == 1, name
        word = re.escape(name)
        before = (
            r'(\}/|(join|Path|replace_file)\([\w.]+, "|/ ")'
            if re.fullmatch("[a-z]+", name)
            else '["/]'
        )
        pattern = re.compile(f'{before}{word}["/]')
        assert [path for path, text in texts.items() if name in text and pattern.search(text)] == []


@pytest.mark.parametrize("name", ["pki", "backups", "state-1.db.bak", "journal.new", "member.old"])
def test_a_like_name_is_the_operators(name: str) -> None:
    assert role_of(name) is None


@pytest.mark.parametrize(
    ("names", "state"),
    [
        (("trine-certs/ca.crt", "pki/key"), State(Condition.EMPTY)),
        (("restoring/state-1.db",), State(Condition.STAGED, Procedure.RESTORE)),
        (("moving", "state-1.db"), State(Condition.STAGED, Procedure.MOVE)),
        (("format", "restoring/state-1.db"), State(Condition.READY)),
        (("switch", "member/snap/db"), State(Condition.SWITCHING)),
        (("recovering/ready",), State(Condition.SWITCHING, Procedure.RECOVERY)),
        (("member/snap/db", "state-1.db"), State(Condition.FOREIGN, stranger="etcd")),
        (("format", "metadata1"), State(Condition.READY, stranger="k8s-dqlite")),
    ],
)
def test_the_files_tell_the_state(names, state: State) -> None:
    assert inspect(disk_with(*names), "/d") == state


def test_a_new_volume_with_certificates_counts_as_new() -> None:
    assert occupant(disk_with("lost+found/1", "trine-certs/ca.crt"), "/d") is None
    assert occupant(disk_with("journal/1.seg"), "/d") == "journal"
    assert occupant(disk_with("notes"), "/d") == "notes"
