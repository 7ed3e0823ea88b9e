"""COMPATIBILITY lists the flags that do something on etcd and nothing on Trine."""

import re

from server.configuration.ignored_flags import INERT_SECTIONS, REFUSED
from tests.support.sources import CHECKOUT


def listed(*, is_refused: bool) -> list[str]:
    page = (CHECKOUT / "docs/COMPATIBILITY.md").read_text()
    section = page.partition("## etcd's flags without effect\n")[2].partition("\n## ")[0]
    rows = [row for row in section.splitlines() if row.startswith("| `")]
    cells = [row.split("|")[1] for row in rows if ("**refused**" in row) == is_refused]
    return sorted(re.findall(r"`--([a-z0-9-]+)`", "".join(cells)))


def test_the_page_has_each_refused_flag() -> None:
    assert listed(is_refused=True) == sorted(REFUSED)


def test_the_page_has_each_flag_that_only_trine_ignores() -> None:
    names = {
        each.name for each in INERT_SECTIONS[0].flags if each.inert != "etcd itself ignores it"
    }
    older_spellings = {f"experimental-{name}" for name in names}
    assert listed(is_refused=False) == sorted(names - older_spellings)
