"""Commands that messages tell users to run exist, in Trine and in etcd.

Read are all strings of the source: messages, help, docstrings. tests/test_docs.py does so for the
documents.
"""

import ast
import re
import subprocess
from collections.abc import Iterator

import click
import pytest

from server.main import cli
from tests.support.programs import ETCDCTL, ETCDUTL
from tests.support.sources import sources

NAMED = re.compile(
    r"(?:[:;,(`] ?|\b(?:see|use|with|by|or|and|run|write) )"
    r"(trine|etcdctl|etcdutl)((?: [a-z][a-z-]*)+)"
)
"""A program after a word or a mark that leads to a command. Else "trine" is the product."""

Words = tuple[str, ...]


def named(text: str) -> Iterator[tuple[str, Words]]:
    """Yield each program that a text says to run, with the words after it."""
    for found in NAMED.finditer(" ".join(text.split())):
        yield found[1], tuple(found[2].split())


def texts() -> Iterator[tuple[str, str]]:
    """Yield (path, string) for every string of the product; the parts of an f-string as one."""
    for source in sources():
        within: set[int] = set()
        for node in source.nodes:
            if isinstance(node, ast.JoinedStr):
                within |= {id(part) for part in node.values}
                parts = [part.value for part in node.values if isinstance(part, ast.Constant)]
                yield source.path, "{}".join(map(str, parts))
            elif isinstance(node, ast.Constant) and id(node) not in within:
                yield source.path, str(node.value)


def is_trines(words: Words) -> bool:
    """Whether the first words are a command of Trine; what follows a command is its arguments."""
    command: click.Command | None = cli
    for word in words:
        if not isinstance(command, click.Group):
            return True
        command = command.get_command(click.Context(command), word)
        if command is None:
            return False
    return True


def is_etcds(program: str, words: Words) -> bool:
    binary = {"etcdctl": ETCDCTL, "etcdutl": ETCDUTL}[program].path()
    asked = subprocess.run([binary, words[0], "--help"], capture_output=True, check=False)
    return asked.returncode == 0


@pytest.mark.peer
def test_every_command_that_a_text_names_exists() -> None:
    found = {(*command, path) for path, text in texts() for command in named(text)}
    wrong = {
        (path, program, words)
        for program, words, path in found
        if program == "trine" and not is_trines(words)
    }
    etcds = {(program, words[:1]) for program, words, _ in found if program != "trine"}
    wrong |= {("", *each) for each in etcds if not is_etcds(*each)}
    assert (wrong, len(found) > 40, len(etcds) > 3) == (set(), True, True)


@pytest.mark.parametrize(
    ("text", "exists"),
    [
        ("a read-only view; use: trine vacuum", False),
        ("see trine check, restore a snapshot", True),
        ("save it with `trine snapshot store FILE`", False),
        pytest.param("first tell it: etcdctl members add", False, marks=pytest.mark.peer),
        pytest.param("clear the alarm with: etcdctl alarm disarm", True, marks=pytest.mark.peer),
    ],
)
def test_a_command_that_is_not_there_is_noticed(text: str, exists: bool) -> None:
    ((program, words),) = named(text)
    assert (is_trines(words) if program == "trine" else is_etcds(program, words)) == exists
