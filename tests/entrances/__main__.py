"""Sends hostile and extreme requests to every entrance of three real members.

    python -m tests.entrances --minutes 30 --seed 1

The exit code is 1 if there is a finding. Ctrl-C ends the run with its summary.
"""

import argparse
import secrets
import signal
import sys
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path

from tests.entrances.plans import STEPS
from tests.entrances.report import Tally
from tests.entrances.run import BATCH_FACTOR, REQUESTS_S, WRITE_S_MAX, Options, run


def main() -> int:
    """Run the command; return its exit code."""
    parser = argparse.ArgumentParser(
        "python -m tests.entrances",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--seed", type=int, default=secrets.randbelow(1 << 20), help="default: a new one")
    add("--minutes", type=float, help="begin no batch after this time; default: 5")
    add("--first", type=int, default=0, help="the number of the first batch")
    add("--batches", type=int, default=inf, help="run so many batches")
    add("--steps", type=int, default=STEPS, help="requests and sweeps in a batch")
    add("--write-limit", type=float, default=WRITE_S_MAX, metavar="SECONDS",
        help="how long an honest write may wait; default: %(default)s")  # fmt: skip
    add("--batch-seconds", type=float, default=REQUESTS_S, metavar="SECONDS",
        help=f"how long a batch begins requests; one that takes {BATCH_FACTOR} times as long is a "
             "finding; default: %(default)s")  # fmt: skip
    add("--trine", type=lambda text: Path(text).absolute(), metavar="PATH",
        help="the program to test; default: this checkout")  # fmt: skip
    add("--out", type=Path, metavar="DIR", help="keep the request and the logs of each finding")
    given = parser.parse_args()
    if given.minutes is None:
        given.minutes = 5 if given.batches == inf else inf
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Members must not outlive the run.
    tally = Tally()
    print(f"seed {given.seed}")
    with suppress(KeyboardInterrupt):
        run(Options(**vars(given)), tally, partial(print, flush=True))
    print("", *tally.summary(), sep="\n")
    return 1 if tally.findings else 0


if __name__ == "__main__":
    sys.exit(main())
