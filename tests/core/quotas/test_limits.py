"""Sizes as operators write them, and which limit wins."""

import pytest

from core.management.database import Management
from core.management.tables import Setting
from core.model.settings import NodeConfig
from core.quotas.limits import Limit, Limits, bytes_of, limits_in_force, size_fault, size_text


@pytest.mark.parametrize(
    ("size", "size_bytes"),
    [
        ("1", 1), ("500MiB", 500 << 20), ("500Mi", 500 << 20), ("500 mib", 500 << 20),
        ("1.5GiB", 3 << 29), ("2GB", 2 * 10**9), ("4k", 4_000), ("40%", 400), ("0.5%", 5),
        ("100%", 1_000), ("0.001%", 1),
    ],
)  # fmt: skip
def test_sizes_are_read(size, size_bytes) -> None:
    assert (size_fault(size), bytes_of(size, 1_000)) == ("", size_bytes)


@pytest.mark.parametrize(
    "size",
    ["", "0", "0%", "0.1", "101%", "-1", "1e3", "MiB", ".5GiB", "1.2.3", "1 2", "²", "9" * 5_000,
     "9999999TiB", "5 parsecs"],
)  # fmt: skip
def test_other_texts_are_no_sizes(size) -> None:
    assert size_fault(size).startswith("give a s")


def test_sizes_are_written_for_people() -> None:
    sizes = (1, 1_023, 1_024, 500 << 20, 3 << 29, (2 << 30) * 40 // 100)
    assert [*map(size_text, sizes)] == ["1 B", "1023 B", "1 KiB", "500 MiB", "1.5 GiB", "819.2 MiB"]


def test_a_row_wins_over_a_flag_and_an_unreadable_one_is_left_out() -> None:
    flags = (("", "10%"), ("/a/", "1"), ("/b/", "2"))
    rows = {"quota.prefix:/a/": "50%", "quota.prefix:/b/": "7 keys", "other": "1", "": "1"}
    management = Management({"settings": {name: Setting(name, v) for name, v in rows.items()}})
    assert limits_in_force(NodeConfig(1, 7, 1_000, 1, 1, 1, limits=flags), management) == Limits(
        {b"/a/": Limit("50%", 500, True), b"/b/": Limit("2", 2, False)}, Limit("10%", 100, False)
    )
