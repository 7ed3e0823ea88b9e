"""`trine sim fuzz`: runs fuzzers without a cluster, in one process, and shrinks their failures."""

from collections.abc import Callable, Sequence
from pathlib import Path

from sim.batches.findings import fuzz_command, fuzzer_failed
from sim.batches.progress import Progress
from sim.batches.trial import product_with
from sim.fuzzers.catalogue import fuzz
from sim.fuzzers.shrinking import shrunk
from sim.report.fuzzed import fuzzer_page
from sim.report.replay import told_lines


def run_fuzzers(
    names: Sequence[str],
    seeds: range,
    *,
    bug: str,
    trace: bool,
    say: Callable[[str], None],
    only: Sequence[int] | None = None,
    html: str | None = None,
) -> bool:
    """Run each fuzzer until its first failure. Returns whether all seeds passed.

    `only`: the steps to take. `html`: the file for the first failure, or else for the last run.
    """
    done, is_clean, drawn = 0, True, None
    with product_with(bug), Progress(lambda: f"runs {done}/{len(names) * len(seeds)}") as progress:
        for name in names:
            for seed in seeds:
                fuzzed = fuzz(name, seed, only)
                done += 1
                progress.show()
                if trace:
                    say("\n".join(fuzzed.lines()))
                if fuzzed.broken and only is None:
                    say(f"{name}: seed {seed} fails: {fuzzed.broken}")
                    say(f"  shrinking it; all steps: {fuzz_command(name, seed, bug)}")
                    fuzzed = shrunk(fuzzed)
                drawn = fuzzed if is_clean else drawn
                if fuzzed.broken:
                    say("\n".join(told_lines(fuzzer_failed(name, seed, bug, fuzzed))))
                    is_clean = False
                    break
            else:
                say(f"{name}: seeds {seeds[0]} to {seeds[-1]} pass")
    if html is not None and drawn is not None:
        Path(html).write_text(fuzzer_page(drawn, bug), encoding="utf-8")
        say(f"report: {html}")
    return is_clean
