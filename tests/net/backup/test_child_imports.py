"""A process that a member starts imports from no place that the member itself avoids."""

import subprocess
import sys

import pytest

from tests.support.sources import CHECKOUT

MEMBER = f"""
import subprocess, sys
sys.path.insert(0, {str(CHECKOUT)!r})
from net.store.children import python_environment
child = "import json, sys; print(sys.flags.no_user_site)"
subprocess.run([sys.executable, "-c", child], env=python_environment(), check=True)
"""


@pytest.mark.full
def test_the_child_of_an_isolated_member_is_isolated(tmp_path):
    (tmp_path / "json.py").write_text("raise SystemExit('a foreign module was imported')")
    done = subprocess.run(
        [sys.executable, "-I", "-c", MEMBER], cwd=tmp_path, env={"PYTHONPATH": str(tmp_path)},
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert (done.stdout, done.stderr) == ("1\n", "")
