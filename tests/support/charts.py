"""Builds Trine's chart, and runs Helm."""

import os
import subprocess
import sys
from pathlib import Path

from tests.support.programs import HELM

TOP = Path(__file__).parents[2]


def build_chart(directory: Path) -> str:
    environment = {**os.environ, "PACKAGE_OUT": str(directory), "PYTHON": sys.executable}
    built = subprocess.check_output([TOP / ".ci/package", "chart"], env=environment, text=True)
    return built.strip()


def helm(home: Path, kubeconfig: Path, *args: str) -> subprocess.CompletedProcess[str]:
    """Run Helm with this kubeconfig, and nothing of the caller's environment."""
    return subprocess.run(
        [HELM.path(), *args], env={"HOME": str(home), "KUBECONFIG": str(kubeconfig)},
        capture_output=True, text=True, timeout=700, check=False,
    )  # fmt: skip
