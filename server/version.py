"""The versions of Trine, and of the etcd API that it implements.

Rule: the two are never mixed. Clients choose their behaviour by version, so they get etcd's; people
and logs get Trine's. No member decides anything by another's version: members tell each other which
formats they read.
"""

from __future__ import annotations

import os
import re
from typing import Final

TRINE_VERSION: Final = "0.3.0"
"""The release. `pyproject.toml` and `.ci/package` read it here."""
# RangeStream is served, which is what 3.7 means to kube-apiserver.
ETCD_VERSION: Final = "3.7.0"

_COMMIT_DIGITS: Final = 7


def build_of(root: str) -> str:
    """Return the release, then `+` and the commit of the packages below `root`, if it is known."""
    commit = commit_of(root)
    return f"{TRINE_VERSION}+{commit[:_COMMIT_DIGITS]}" if commit else TRINE_VERSION


def commit_of(root: str) -> str:
    """Return the commit of the packages below `root`; "" if it is unknown.

    A wheel has it in the file `server/commit`; a checkout has it in `.git`. Changes that are not
    committed do not show. This reads a few small files and starts no process.
    """
    commit = _text(root, "server", "commit") or _checked_out(root)
    return commit if re.fullmatch("[0-9a-f]{40,64}", commit) else ""


def _checked_out(root: str) -> str:
    """Return the commit that Git's HEAD names; "" if there is none."""
    # In a worktree `.git` is a file that names its directory, and the branches are elsewhere.
    git = os.path.join(root, _text(root, ".git").removeprefix("gitdir: ") or ".git")
    head = _text(git, "HEAD")
    if not head.startswith("ref: "):
        return head
    branch, shared = head.removeprefix("ref: "), os.path.join(git, _text(git, "commondir"))
    if commit := _text(shared, branch):
        return commit
    packed = (line.partition(" ") for line in _text(shared, "packed-refs").splitlines())
    return next((commit for commit, _, name in packed if name == branch), "")


def _text(*path: str) -> str:
    """Return the text of a file; "" if it cannot be read, since a member starts without it too."""
    try:
        with open(os.path.join(*path), encoding="utf-8", errors="surrogateescape") as file:
            return file.read().strip()
    except (OSError, ValueError):
        return ""


TRINE_BUILD: Final = build_of(os.path.dirname(os.path.dirname(__file__)))
"""What people, logs and metrics get, as `0.3.0+1a2b3c4`. Read once: a checkout may move on."""
