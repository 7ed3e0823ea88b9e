"""What all tests share: the plugins, Hypothesis without a time limit, cheap memory."""

import ctypes
import gc
import os

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.support.disk_errors", "tests.support.programs", "tests.support.tiers"]

_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3

settings.register_profile(
    "any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("any machine")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write golden scripts as observed")


def pytest_configure() -> None:
    """Trade memory for CPU time in this process and in the peers. Members keep their defaults."""
    # etcd, Kubernetes and promtool are written in Go, and most runs of them last under a second.
    os.environ.setdefault("GOGC", "400")
    libc = ctypes.CDLL(None)
    if hasattr(libc, "gnu_get_libc_version"):
        # Else glibc returns each value of a megabyte to the kernel, and the next one faults again.
        libc.mallopt(_M_MMAP_THRESHOLD, 32 << 20)
        libc.mallopt(_M_TRIM_THRESHOLD, 256 << 20)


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
