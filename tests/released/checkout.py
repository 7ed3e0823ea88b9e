"""The sources of an earlier release, from the repository's own history.

The repository is only read. If its history lacks the commit, the error says what to do.
"""

import subprocess
from pathlib import Path

from tests.support.sources import CHECKOUT

COMMITS = {"0.1.0": "f827e0a", "0.1.1": "17d688f", "0.2.0": "b61a909"}
"""The commit of each earlier release, oldest first. Later builds stay compatible with all."""
FIRST, PREVIOUS = next(iter(COMMITS)), list(COMMITS)[-1]


class AbsentError(Exception):
    """The history is too short; the message says what to do."""


def lay_out(directory: Path, release: str = FIRST) -> Path:
    """Write all files of a release into a directory and return it. Raises AbsentError."""
    commit = COMMITS[release]
    git = ["git", "-C", str(CHECKOUT)]
    known = subprocess.run(
        [*git, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True, check=False
    )
    if known.returncode:
        raise AbsentError(f"commit {commit} is not in this clone: git fetch --unshallow")
    directory.mkdir(parents=True, exist_ok=True)
    packed = subprocess.run([*git, "archive", commit], capture_output=True, check=True)
    subprocess.run(["tar", "-x", "-C", str(directory)], input=packed.stdout, check=True)
    return directory
