"""A build names its release, and its commit where that is known."""

from pathlib import Path

import pytest

from server.version import TRINE_VERSION, build_of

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
