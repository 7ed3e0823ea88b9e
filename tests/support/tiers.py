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

from tests.support.lanes import LaneScheduling


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="run all tests of CI, not only the quick")
    parser.addoption("--slow", action="store_true", help="run the minutes-long tests too")
    parser.addoption("--guest", action="store_true", help="run the release check, in qemu")


@pytest.fixture(scope="session")
def slow(pytestconfig: pytest.Config) -> bool:
    """Whether --slow is given, for a test that sums up its repetitions and runs fewer in CI."""
    return bool(pytestconfig.getoption("--slow"))


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """The suite runs on up to four cores. Named tests run in one process, or in `-n`.

    The full run has up to two processes more: many of its tests wait for the timers of members.
    """
    if config.getoption("file_or_dir", None):
        return 0
    cores = min(4, len(os.sched_getaffinity(0)))
    return cores + min(2, cores) * config.getoption("--full")


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LaneScheduling | None:
    return LaneScheduling(config, log) if config.getoption("dist") == "loadfile" else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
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
