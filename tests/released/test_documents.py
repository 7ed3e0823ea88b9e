"""Documents and messages name releases; RELEASES alone says which commits those are."""

import re

from server.version import TRINE_VERSION
from tests.released.checkout import COMMITS
from tests.support.sources import CHECKOUT, FLOORS

RELEASES = CHECKOUT / "docs/RELEASES.md"
HASH = re.compile(r"(?<![\w.+-])(?!ed25519)(?=\d*[a-f])(?=[a-f]*\d)[0-9a-f]{7}(?:[0-9a-f]{33})?\b")
"""A commit, short or whole. Behind a `+` it is part of a build's name, as in an example."""
NEWEST_FIRST = [TRINE_VERSION, *reversed(COMMITS)]


def test_no_commit_stands_outside_the_page_of_releases() -> None:
    files = [*CHECKOUT.glob("*.md"), *CHECKOUT.glob("docs/**/*.md"), *CHECKOUT.glob("tests/*/*.md")]
    files += [file for floor in FLOORS for file in (CHECKOUT / floor).rglob("*.py")]
    assert [
        f"{file.relative_to(CHECKOUT)}: {found}"
        for file in files
        if file != RELEASES and "_pb2" not in file.name
        for found in HASH.findall(file.read_text(encoding="utf-8"))
    ] == []


def test_that_page_has_each_commit_once_and_the_formats_of_each_release() -> None:
    text = RELEASES.read_text(encoding="utf-8")
    assert HASH.findall(text) == list(reversed(COMMITS.values()))
    assert dict(re.findall(r"^\| ([\d.]+) \| (\w+) \|", text, re.MULTILINE)) == COMMITS
    first = NEWEST_FIRST.index("0.2.0")
    assert f"| format | {' | '.join(reversed(NEWEST_FIRST[first:]))} |" in text
    assert re.findall(r"^### New in (.*)", text, re.MULTILINE) == NEWEST_FIRST[:first]


def test_the_changelog_has_every_release() -> None:
    text = (CHECKOUT / "CHANGELOG.md").read_text(encoding="utf-8")
    assert re.findall(r"^## (.+)$", text, re.MULTILINE) == NEWEST_FIRST
