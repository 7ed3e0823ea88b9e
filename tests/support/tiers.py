"""The plugin of pytest that chooses which tests run, and in which order.

    pytest            the quick run: no test with the marker `full`
    pytest --full     all that CI runs; so does naming a file or a folder
    pytest --slow     also the tests that take minutes

The quick run needs no program but Python: its tests cannot start another one.
"""

import errno
import os
import shutil
import subprocess
import sys
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

FIRST = (
    "tests/operators/", "tests/sim/test_bugs_quick.py", "tests/native/test_digests.py",
    "tests/bugs/", "tests/crash/test_power_loss.py", "tests/sim/check/", "tests/sim/runs/",
    "tests/core/", "tests/net/journal/", "tests/sim/fuzzers/",
    "tests/kube/", "tests/entrances/", "tests/etcdctl/", "tests/mutation/", "tests/crash/",
    "tests/cluster/", "tests/released/", "tests/jepsen/", "tests/server/", "tests/outside/",
    "tests/moving/", "tests/differential/", "tests/sim/",
)  # fmt: skip
"""A file runs in one process. Long files start first, so that all processes end together.

The operators' cases take the whole machine, so files without time limits run beside them."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="run all tests of CI, not only the quick")
    parser.addoption("--slow", action="store_true", help="run the minutes-long tests too")
    parser.addoption("--guest", action="store_true", help="run the release check, in qemu")


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """The suite runs on up to four cores. Named tests run in one process, or in `-n`.

    The full run has one process more: many of its tests wait for the timers of real members.
    """
    if config.getoption("file_or_dir", None):
        return 0
    return min(4, len(os.sched_getaffinity(0))) + config.getoption("--full")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.option.file_or_dir:
        items.sort(key=_rank)
    if config.getoption("--slow"):
        return
    if not config.getoption("--full") and not config.option.file_or_dir:
        config.hook.pytest_deselected(items=[item for item in items if not _is_quick(item)])
        items[:] = filter(_is_quick, items)
    for item in items:
        if item.get_closest_marker("slow"):
            item.add_marker(pytest.mark.skip(reason="minutes long: run with --slow"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Refuse other programs to a quick test and its fixtures."""
    start = subprocess.Popen.__init__

    def start_python(process: subprocess.Popen[Any], args: Any, *more: Any, **options: Any) -> None:
        program = os.fsdecode(args if isinstance(args, str | bytes | Path) else args[0])
        found = shutil.which(program)
        if found and Path(found).absolute().parent != Path(sys.executable).parent:
            raise FileNotFoundError(errno.ENOENT, "only for tests with the marker full", program)
        start(process, args, *more, **options)

    with pytest.MonkeyPatch.context() as patch:
        if _is_quick(item):
            patch.setattr(subprocess.Popen, "__init__", start_python)
        return (yield)


def _is_quick(item: pytest.Item) -> bool:
    return not (item.get_closest_marker("full") or item.get_closest_marker("slow"))


def _rank(item: pytest.Item) -> int:
    return next((at for at, path in enumerate(FIRST) if item.nodeid.startswith(path)), len(FIRST))
