"""Where the native module can be built, it must be. Without it, its tests are skipped."""

import shutil
import sysconfig
from pathlib import Path

import pytest

from net.native.twins import obstacle


@pytest.fixture(autouse=True)
def _built() -> None:
    if not obstacle():
        return
    compiler = sysconfig.get_config_var("CC").split()[0]
    if not shutil.which(compiler) or not Path(sysconfig.get_path("include"), "Python.h").exists():
        pytest.skip("the native module needs a C compiler and Python's headers")
    assert not obstacle(), "run .ci/setup dev"
