"""docs/API.md lists the names of the `api` modules, and its examples print what it says."""

import os
import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from tests.support.sources import CHECKOUT, FLOORS

_, *PARTS = re.split(r"^## (.+)$", (CHECKOUT / "docs/API.md").read_text(), flags=re.MULTILINE)
SECTIONS = dict(zip(PARTS[::2], PARTS[1::2], strict=True))


def test_the_page_lists_the_declared_names_and_no_others() -> None:
    modules = [f"{floor}.api" for floor in FLOORS if (CHECKOUT / floor / "api.py").exists()]
    declared = {path: sorted(import_module(path).__all__) for path in modules}
    listed = {path: sorted(re.findall(r"\n\| `(\w+)", text)) for path, text in SECTIONS.items()}
    assert listed == declared
    assert all(hasattr(import_module(path), name) for path in listed for name in listed[path])


@pytest.mark.parametrize(
    "path",
    [pytest.param(path, marks=() if path == "core.api" else pytest.mark.full) for path in SECTIONS],
)
def test_an_example_prints_what_the_page_says(path: str, tmp_path: Path) -> None:
    program, output = re.findall(r"```(?:python|text)\n(.*?)```", SECTIONS[path], re.DOTALL)
    imported = re.findall(rf"(?:from|import) ((?:{'|'.join(FLOORS)})\.\S+)", program)
    assert imported == [path]
    programs = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", program],
        cwd=tmp_path,
        env={**os.environ, "PATH": programs, "PYTHONPATH": str(CHECKOUT)},
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert (done.returncode, done.stderr, done.stdout) == (0, "", output)
