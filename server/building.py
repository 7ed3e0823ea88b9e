"""The build command that gives a wheel its commit, for setuptools. Only pyproject.toml names it."""

from pathlib import Path
from runpy import run_path

from setuptools.command.build_py import build_py


class BuildWithCommit(build_py):
    """Copies the packages, and writes the file `server/commit` beside them."""

    def run(self) -> None:
        """Build. An editable install gets no file: it reads `.git`, and so follows its checkout."""
        super().run()
        if not self.editable_mode:
            # Trine's dependencies are not installed during a build, so `server` is not imported.
            commit = run_path("server/version.py")["commit_of"](".")
            Path(self.build_lib, "server", "commit").write_text(f"{commit}\n", encoding="ascii")
