"""Gives each step of the release check its guest, and tells what goes on."""

import os
import shutil
import time

import pytest

from tests.install.guest import disk
from tests.install.guest.machine import Guest
from tests.install.guest.steps import Series
from tests.released.checkout import PREVIOUS, lay_out

NEEDED = ("qemu-system-x86_64", "qemu-img", "debootstrap", "umoci", "mke2fs", "micromamba")


@pytest.fixture(scope="session")
def say(pytestconfig):
    began_s = time.monotonic()
    plugins = pytestconfig.pluginmanager

    def write(text):
        minutes, seconds = divmod(int(time.monotonic() - began_s), 60)
        with plugins.get_plugin("capturemanager").global_and_fixture_disabled():
            print(f"{minutes:3}:{seconds:02} {text[:110]}", flush=True)

    return write


@pytest.fixture(scope="session")
def base(say):
    if os.geteuid() != 0 or not all(map(shutil.which, NEEDED)):
        pytest.fail(f"the release check needs root, and {', '.join(NEEDED)}", pytrace=False)
    return disk.base(say)


@pytest.fixture(scope="session")
def previous_package(say):
    """The Debian package of the last release, as that release builds it."""
    directory = disk.cache() / f"release-{PREVIOUS}"
    if not directory.exists():
        say(f"building the package of {PREVIOUS}")
        with disk.making(directory) as work:
            sources = lay_out(work / "sources", PREVIOUS)
            disk.run(sources / ".ci/package", "deb", env={**os.environ, "PACKAGE_OUT": str(work)})
            shutil.rmtree(sources)
    return directory / "trine.deb"


@pytest.fixture(scope="module")
def series(request, base, say):
    directory = base.disk.with_name(request.path.stem.removeprefix("test_"))
    say(f"the guest's commands.log and console.log are in {directory}")
    steps = Series(Guest(base, directory, say), request.module)
    yield steps
    steps.end()


@pytest.fixture
def guest(request, series, say):
    say(f"== {request.node.name}")
    series.begin(**request.node.get_closest_marker("step").kwargs)
    return series.guest


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Save the state after a step that has passed; after any other, log what the guest knows."""
    series = item.funcargs["series"]
    try:
        result = yield
    except AssertionError:
        series.guest.log_journals()
        raise
    series.has_passed(item.get_closest_marker("step").kwargs["leaves"])
    return result
