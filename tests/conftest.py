"""Options of the whole suite: `--full` and `--slow` add tests; Hypothesis has no time limit."""

import gc
import os

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.support.programs"]

settings.register_profile(
    "any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("any machine")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write golden scripts as observed")
    parser.addoption("--full", action="store_true", help="run all tests of CI, not the quick ones")
    parser.addoption("--slow", action="store_true", help="run the minutes-long tests too")


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """The whole suite runs on up to four cores. Named tests run in one process, or in `-n`."""
    return 0 if config.option.file_or_dir else min(4, len(os.sched_getaffinity(0)))


@pytest.fixture(scope="module", autouse=True)
def _frozen_heap() -> None:
    """Keep older objects out of garbage collections, of which simulations cause many."""
    gc.collect()
    gc.freeze()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--slow"):
        return
    if not config.getoption("--full") and not config.option.file_or_dir:
        config.hook.pytest_deselected(items=[i for i in items if i.get_closest_marker("full")])
        items[:] = [item for item in items if not item.get_closest_marker("full")]
    skip = pytest.mark.skip(reason="minutes long: run with --slow")
    for item in items:
        if "slow" in item.keywords:
            item.add_marker(skip)
