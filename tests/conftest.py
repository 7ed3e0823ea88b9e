"""What all tests share: the plugins, Hypothesis without a time limit, a small heap to collect."""

import gc

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.support.disk_errors", "tests.support.programs", "tests.support.tiers"]

settings.register_profile(
    "any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("any machine")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write golden scripts as observed")


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Collecting makes millions of objects and frees few: garbage collections would only cost."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _frozen_heap() -> None:
    """Keep older objects out of garbage collections, of which simulations cause many."""
    gc.collect()
    gc.freeze()
