"""A coverage-guided fuzzer for the readers of other programs' files, on atheris.

    python -m tests.files.fuzz --seconds 300 --out DIR      every target, five minutes each
    python -m tests.files.fuzz etcd_log --runs 5000         one target; a seed gives the same inputs
    python -m tests.files.fuzz etcd_log --replay FILE       one input, with its traceback

A finding is an exception that `targets` does not allow, or an input that needs too much CPU time,
memory or disk. A target goes on after a finding, and keeps one input for each place in the code.
DIR also keeps the inputs that reached new code, and the next run continues with them. The exit code
is 1 if there are findings.
"""

import argparse
import gc
import os
import re
import resource
import shutil
import signal
import sys
import tempfile
import traceback
from contextlib import ExitStack
from hashlib import sha256
from pathlib import Path
from random import Random
from types import FunctionType

from net.backup import dqlite_log, kine_rows
from tests.files.targets import TARGETS, WORDS

MEMORY_BYTES_MAX = 512 << 20
FILE_BYTES_MAX = 256 << 20
INPUT_BYTES_MAX = 8192
READERS = (
    "net.backup", "net.store.foreign", "net.observe.duration", "server.configuration",
    "server.configuration.schedule", "server.objects", "yaml.scanner",
)  # fmt: skip
"""The modules whose coverage guides the fuzzer."""
EXTREMES = (
    0,
    1,
    255,
    65535,
    (1 << 31) - 1,
    (1 << 32) - 1,
    10**12,
    1 << 62,
    (1 << 63) - 1,
    (1 << 64) - 1,
)
BUGS = {
    "unchecked_types": ("kine_rows", kine_rows, "_is_sound", lambda _row: True),
    "endless_gaps": ("kine_rows", kine_rows, "_GAPS_MAX", 1 << 63),
    "trusted_sizes": (
        "dqlite_log", dqlite_log, "_at", lambda file, at, size: os.pread(file.fileno(), size, at),
    ),
}  # fmt: skip
"""Planted bugs: the target that must find one, a module, a name in it, and its wrong value."""


class TooSlow(BaseException):
    """An input has used up its CPU time."""


def main() -> int:
    options = _options()
    if unknown := set(options.targets) - set(TARGETS):
        sys.exit(f"no target {min(unknown)}; there are: {', '.join(TARGETS)}")
    # Restores sync their files, which costs nothing in memory.
    memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="trine-fuzz-", dir=memory) as scratch:
        if options.replay:
            (name,) = options.targets
            is_accepted = TARGETS[name].read(options.replay.read_bytes(), Path(scratch))
            print("accepted" if is_accepted else "refused")
            return 0
        out = (options.out or Path(tempfile.mkdtemp(prefix="trine-fuzz-"))).absolute()
        _instrument()
        os.chdir(scratch)
        names = BUGS if options.planted else options.targets or TARGETS
        codes = [_fuzzed(name, options, out / name) for name in names]
    if not options.out and not any(codes):
        shutil.rmtree(out)
    return int(any(codes))


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("targets", nargs="*", help="default: all")
    parser.add_argument("--seconds", type=int, default=60, help="for each target")
    parser.add_argument("--runs", type=int, help="inputs for each target, in place of --seconds")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--limit-s", type=float, default=5.0, help="CPU time for one input")
    parser.add_argument("--out", type=Path, help="default: a temporary directory")
    parser.add_argument("--planted", action="store_true", help="fuzz each planted bug until found")
    parser.add_argument("--replay", type=Path, metavar="FILE")
    return parser.parse_args()


def _instrument() -> None:
    """Instrument the readers alone; atheris's import hook would take whole top-level packages."""
    import atheris

    functions = [
        each
        for each in gc.get_objects()
        if type(each) is FunctionType
        and each.__globals__.get("__name__", "").startswith(READERS)
        and each.__code__.co_filename == each.__globals__.get("__file__")
    ]
    functions.sort(key=lambda each: (each.__code__.co_filename, each.__code__.co_firstlineno))
    for each in functions:
        atheris.instrument_func(each)


def _fuzzed(name: str, options: argparse.Namespace, out: Path) -> bool:
    """Fuzz a target in a process of its own, which libFuzzer ends; return whether it found any."""
    (out / "corpus").mkdir(parents=True, exist_ok=True)
    for old in out.glob("finding-*"):
        old.unlink()
    sys.stdout.flush()
    if not (child := os.fork()):
        try:
            with open(out / "log", "w") as log:
                os.dup2(log.fileno(), sys.stderr.fileno())
            _fuzz(name, options, out)
        finally:
            traceback.print_exc()
            os._exit(1)
    _, status = os.waitpid(child, 0)
    lines = (out / "log").read_text(errors="replace").splitlines()
    done = [line.split() for line in lines if "DONE" in line]
    if done:
        print(f"{name}: {done[0][0][1:]} inputs, {done[0][3]} edges")
    elif not options.planted:
        print(f"{name}: ended early, see {out / 'log'}")
    return bool(status or any(out.glob("finding-*")))


def _fuzz(name: str, options: argparse.Namespace, out: Path) -> None:
    import atheris

    target, work = TARGETS[BUGS[name][0] if options.planted else name], Path(name)
    if options.planted:
        _, module, attribute, wrong = BUGS[name]
        assert hasattr(module, attribute)
        setattr(module, attribute, wrong)
    work.mkdir()
    made = target.seeds(work)
    seeds = [out / f"seed-{number}" for number in range(len(made))]
    for path, seed in zip(seeds, made, strict=True):
        path.write_bytes(seed)
    escaped = ("".join(f"\\x{byte:02x}" for byte in word) for word in WORDS)
    (out / "words").write_text("".join(f'"{word}"\n' for word in escaped))

    def one(data: bytes) -> None:
        shutil.rmtree(work)
        work.mkdir()
        try:
            with ExitStack() as timed:
                timed.callback(signal.setitimer, signal.ITIMER_PROF, 0)
                signal.setitimer(signal.ITIMER_PROF, options.limit_s)
                target.read(data, work)
        except (Exception, TooSlow) as fault:
            _keep(name, data, fault, out)
            if options.planted:
                os._exit(1)

    _limit()
    length = f"-runs={options.runs}" if options.runs else f"-max_total_time={options.seconds}"
    flags = (
        length, f"-seed={options.seed}", f"-max_len={INPUT_BYTES_MAX}", f"-dict={out / 'words'}",
        f"-seed_inputs={','.join(map(str, seeds))}", f"-artifact_prefix={out}/finding-",
        "-len_control=0", "-rss_limit_mb=0", "-entropic=0",
        "-timeout=120",  # For a loop in C, which no signal of Python ends.
        "-reload=0",  # It would make a run depend on the clock.
    )  # fmt: skip
    atheris.Setup([name, *flags, str(out / "corpus")], one, custom_mutator=_mutated)
    atheris.Fuzz()


def _mutated(data: bytes, size_max: int, seed: int) -> bytes:
    """Mutate as libFuzzer does, or write an extreme number: coverage does not lead to those."""
    import atheris

    chance = Random(seed)
    number, way = chance.choice(EXTREMES), chance.randrange(6)
    if way == 0 and (numbers := list(re.finditer(rb"\d+", data))):
        begin, end = chance.choice(numbers).span()
        return (data[:begin] + b"%d" % number + data[end:])[:size_max]
    if way == 1 and data:
        at, size = chance.randrange(len(data)), chance.choice((2, 4, 8))
        field = (number % (1 << 8 * size)).to_bytes(size, chance.choice(("little", "big")))
        return (data[:at] + field + data[at + size :])[:size_max]
    return atheris.Mutate(data, size_max)


def _limit() -> None:
    def too_slow(*_: object) -> None:
        raise TooSlow

    signal.signal(signal.SIGPROF, too_slow)
    now_bytes = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_AS, (now_bytes + MEMORY_BYTES_MAX,) * 2)
    resource.setrlimit(resource.RLIMIT_FSIZE, (FILE_BYTES_MAX,) * 2)


def _keep(name: str, data: bytes, fault: BaseException, out: Path) -> None:
    """Write and print a finding, unless its kind was found at its place before."""
    frame = traceback.extract_tb(fault.__traceback__)[-1]
    place = f"{type(fault).__name__} in {Path(frame.filename).name}:{frame.lineno}"
    path = out / f"finding-{sha256(place.encode()).hexdigest()[:8]}"
    if not path.exists():
        path.write_bytes(data)
        print(f"{name}: {place}: {str(fault)[:200]!a}; --replay {path}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
