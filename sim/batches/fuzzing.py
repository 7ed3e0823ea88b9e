"""`trine sim fuzz`: runs fuzzers without a cluster, in one process."""

from collections.abc import Callable, Sequence

from sim.batches.findings import fuzzer_failed
from sim.batches.progress import Progress
from sim.batches.trial import product_with
from sim.fuzzers.catalogue import fuzz
from sim.report.replay import told_lines


def run_fuzzers(
    names: Sequence[str], seeds: range, *, bug: str, trace: bool, say: Callable[[str], None]
) -> bool:
    """Run each fuzzer until its first failure. Returns whether all seeds passed."""
    done, is_clean = 0, True
    with product_with(bug), Progress(lambda: f"runs {done}/{len(names) * len(seeds)}") as progress:
        for name in names:
            for seed in seeds:
                fuzzed = fuzz(name, seed)
                done += 1
                progress.show()
                if trace:
                    say("\n".join(fuzzed.lines()))
                if fuzzed.broken:
                    say("\n".join(told_lines(fuzzer_failed(name, seed, bug, fuzzed))))
                    is_clean = False
                    break
            else:
                say(f"{name}: seeds {seeds[0]} to {seeds[-1]} pass")
    return is_clean
