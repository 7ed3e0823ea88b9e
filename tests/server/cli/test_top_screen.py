"""The table of `trine top` for terminals of any size."""

import pytest
from rich.cells import cell_len

from server.cli.top_screen import KEYS, report, screen, sorted_rows
from server.doctor.activity import Activity, Limit, Row

MIB = 1 << 20
WIDGETS = Row(
    "/registry/example.com/widgets/", "widgets.example.com", "/registry/", 1200, 9 * MIB, 250_000,
    120 * MIB, 250, 5 * MIB, 3, 10 * MIB, ("widget-operator",),
)  # fmt: skip
PODS = Row("/a/pods/", "pods", "/a/", 30_000, 200 * MIB, 7, 0, 1, 900, 6, 0, ("kubelet", "kubectl"))
PLAIN = Row("/jobs/", keys=1, live_bytes=1000)
LIMITS = Limit(WIDGETS.prefix, 9 * MIB, 10 * MIB), Limit("/a/", 200 * MIB, 800 * MIB, 12)
ACTIVITY = Activity(
    "m1", 4321, 2048 * MIB, 330 * MIB, 5000,
    Row(keys=31_201, writes=251, written_bytes=5 * MIB, watchers=9),
    (PLAIN, PODS, WIDGETS), 3, LIMITS, members=3, members_asked=2,
)  # fmt: skip


def test_all_columns_fit_into_80_cells():
    assert [line.text for line in screen(ACTIVITY, "writes", 80, 11, "")] == [
        "m1 at revision 4,321: 31,201 keys, 330.0 MiB of 2.0 GiB (16 %)",
        "50 writes/s and 1.0 MiB/s in the last 5 s; 9 watchers on 2 of 3 members",
        "Limit of /registry/example.com/widgets/: 90 % of 10.0 MiB",
        "Limit of /a/: 25 % of 800.0 MiB, 12 refused",
        "",
        "RESOURCE            SIZE  KEYS  OLD WRITES/S* BYTES/S WATCH LIMIT WRITER",
        "widgets.example.com 129M  1200 250k        50    1.0M     3   90% widget-operat~",
        "pods in /a/         200M 30000    7       0.2    180B     6     - kubelet, kube~",
        "/jobs/              1.0K     1    0         0       0     0     - -",
        "",
        "Sort: n name  s size  k keys  o old  w writes  b bytes  a watch  l limit  q quit",
    ]


@pytest.mark.parametrize(
    ("order", "rows"),
    [
        ("name", [PLAIN, PODS, WIDGETS]),
        ("size", [PODS, WIDGETS, PLAIN]),
        ("limit", [WIDGETS, PODS, PLAIN]),
    ],
)
def test_rows_are_sorted(order, rows):
    assert sorted_rows(ACTIVITY, order) == rows


@pytest.mark.parametrize("width", [1, 20, 50, 79, 200])
def test_any_names_fit_any_terminal_and_stay_text(width):
    odd = PODS._replace(root="/\x1b[2J" + "漢" * 60, writers=("[bold]\n\u202e" * 9,))
    activity = ACTIVITY._replace(member="\x1b]0;", rows=(odd, *[PLAIN] * 30), resources=99)
    for height, order in zip((1, 2, 3, 5, 8, 24, 40, 99), KEYS.values(), strict=True):
        lines = [line.text for line in screen(activity, order, width, height, "no\nanswer")]
        assert len(lines) == height
        assert [line for line in lines if cell_len(line) > width or not line.isprintable()] == []


def test_a_narrow_terminal_keeps_resource_writer_and_the_sorted_column():
    lines = [line.text for line in screen(ACTIVITY._replace(resources=4), "watchers", 42, 9, "")]
    assert (lines[4].split(), lines[7]) == (["RESOURCE", "WATCH*", "WRITER"], "and 2 more")


def test_a_pipe_gets_whole_names():
    lines = report(ACTIVITY._replace(rows=(PODS._replace(writers=("x" * 128,)),)), "size", None)
    assert lines[-2].text.endswith("  " + "x" * 128)
