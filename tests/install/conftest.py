"""Builds what `.ci/package` makes once, and makes a network for machines that install it.

With PACKAGE_OUT and PACKAGE_ROOT of an earlier build, the tests use its results.
"""

import os
import shutil
import subprocess
from pathlib import Path
from secrets import token_hex
from typing import NamedTuple

import pytest

from jepsen.environment.network import Namespaces, why_no_namespaces
from jepsen.environment.registry import Registry
from tests.support.sources import CHECKOUT


class Built(NamedTuple):
    out: Path
    clean_root: Path


@pytest.fixture(scope="session")
def places(tmp_path_factory):
    if why_not := why_no_namespaces():
        pytest.skip(why_not)
    if not all(map(shutil.which, ("debootstrap", "umoci"))):
        pytest.skip("apt-get install debootstrap umoci")
    directory = tmp_path_factory.mktemp("built")
    given = {"PACKAGE_OUT": directory / "dist", "PACKAGE_ROOT": directory / "root", **os.environ}
    return Built(Path(given["PACKAGE_OUT"]).absolute(), Path(given["PACKAGE_ROOT"]).absolute())


def build(places, kind, result):
    if not (places.out / result).exists():
        given = {**os.environ, "PACKAGE_OUT": places.out, "PACKAGE_ROOT": places.clean_root}
        subprocess.run([CHECKOUT / ".ci/package", kind], env=given, check=True)
    return places.out / result


@pytest.fixture(scope="session")
def built(places):
    build(places, "image", "trine-image.tar")
    return places


@pytest.fixture(scope="session")
def archive(places):
    if shutil.which("micromamba") is None:
        pytest.skip("the archive's Python is fetched by micromamba")
    return build(places, "archive", f"trine-linux-{os.uname().machine}.tar.gz")


@pytest.fixture
def network(places):
    registry = Registry(token_hex(3))
    try:
        yield Namespaces(registry, 3)
    finally:
        registry.close()
