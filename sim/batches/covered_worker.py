"""A worker process under coverage.py: `python -m sim.batches.covered_worker FOLDER`.

It imports the product only after the measurement has begun, so that lines of modules count.
"""

import gc
import sys
from pathlib import Path
from typing import Final

from coverage import Coverage

from sim.batches.task import Outcome, Task

PACKAGES: Final = (
    "core", "net",
    "server/archive", "server/backups", "server/destinations", "server/directory", "server/restore",
)  # fmt: skip
"""Of `server`, the folders whose faults can lose data."""
DATA_NAME: Final = "lines"


def measurement(folder: Path, *, is_own_file: bool) -> Coverage:
    """Return coverage.py for lines and branches, with its data in a folder."""
    root = Path(__file__).resolve().parents[2]
    return Coverage(
        data_file=folder / DATA_NAME,
        data_suffix=is_own_file or None,
        branch=True,
        config_file=False,
        include=[f"{root / package}/*" for package in PACKAGES],
    )


def main(folder: Path) -> None:
    """Run as a worker until standard input ends."""
    measured = measurement(folder, is_own_file=True)
    measured.start()
    from sim.batches import trial, worker

    def perform(task: Task) -> Outcome:
        outcome = trial.perform(task)
        measured.save()  # The pool ends its workers by a signal.
        return outcome

    gc.freeze()
    gc.disable()
    worker.serve_standard(perform)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
