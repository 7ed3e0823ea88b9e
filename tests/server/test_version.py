"""A build names its release, and its commit where that is known."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from server.version import TRINE_VERSION, build_of
from tests.support.sources import CHECKOUT

COMMIT, OTHER = "1a2b3c4" + "d" * 33, "f" * 40
ON_MAIN = {".git/HEAD": "ref: refs/heads/main"}
PACKED = f"# pack-refs with: peeled\n{OTHER} refs/heads/a/main\n{COMMIT} refs/heads/main\n^{OTHER}"


def build_with(root: Path, files: dict[str, str]) -> str:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n", encoding="latin-1")
    return build_of(str(root))


@pytest.mark.parametrize(
    "files",
    [
        {"server/commit": COMMIT, ".git/HEAD": OTHER},
        {".git/HEAD": COMMIT},
        {**ON_MAIN, ".git/packed-refs": PACKED},
        {**ON_MAIN, ".git/refs/heads/main": COMMIT, ".git/packed-refs": f"{OTHER} refs/heads/main"},
        {
            ".git": "gitdir: first/worktrees/second",
            "first/worktrees/second/HEAD": "ref: refs/heads/main",
            "first/worktrees/second/commondir": "../..",
            "first/refs/heads/main": COMMIT,
        },
    ],
    ids=["package", "detached", "packed branch", "branch", "worktree"],
)
def test_a_build_names_its_commit(files: dict[str, str], tmp_path: Path) -> None:
    assert build_with(tmp_path, files) == f"{TRINE_VERSION}+1a2b3c4"


@pytest.mark.parametrize(
    "files",
    [{}, {"server/commit": ""}, ON_MAIN, {".git/HEAD": '"\xff'}, {".git": "gitdir: \0"}],
    ids=["no history", "package of such sources", "no commit yet", "damaged", "damaged path"],
)
def test_without_a_commit_it_names_its_release(files: dict[str, str], tmp_path: Path) -> None:
    assert build_with(tmp_path, files) == TRINE_VERSION


@pytest.mark.full
def test_pip_installs_the_commit_of_a_checkout(tmp_path: Path) -> None:
    build_with(tmp_path, {".git/HEAD": COMMIT, "build/server/commit": OTHER, "README.md": ""})
    for name in ("server/__init__.py", "server/version.py", "server/building.py",
                 "net/native/building.py", "pyproject.toml"):  # fmt: skip
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(CHECKOUT / name, tmp_path / name)
    setup = [sys.executable, "-c", "import setuptools; setuptools.setup()"]
    subprocess.run([*setup, "build_py", "--build-lib=build"], cwd=tmp_path, check=True)
    assert build_of(str(tmp_path / "build")) == f"{TRINE_VERSION}+1a2b3c4"
