"""A record of everything that runs make on this machine, so that it can be removed later.

Each thing is recorded before it is made. Only recorded things are ended or removed, and only once
the run itself has ended. A process is identified by its id and its start time, so a process that
was given the same id later is left alone. There is one file per run, with one JSON line per thing.
"""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final, cast

from jepsen.environment.cluster import ClusterError
from jepsen.environment.disk import thaw

KINDS: Final = ("freeze", "process", "mount", "namespace")
"""In order of removal, so that processes can end, mounts are unused and namespaces are empty."""
ENDED_S: Final = 5.0


def directory() -> Path:
    """Return the directory with the files of all runs of this user."""
    return Path(tempfile.gettempdir()) / f"trine-jepsen-{os.getuid()}"


def started(pid: int) -> str:
    """Return when a process started, in ticks since boot; "" if there is none."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text(encoding="latin-1")
    except OSError:
        return ""
    state, *rest = text.rpartition(")")[2].split()
    return "" if state == "Z" else rest[18]


class Registry:
    """The file of one run. Each entry is flushed at once."""

    def __init__(self, run: str, folder: Path | None = None) -> None:
        folder = folder or directory()
        folder.mkdir(parents=True, exist_ok=True)
        self.run = run
        self._path = folder / f"{run}.jsonl"
        self._file = self._path.open("x", encoding="utf-8")
        self._write({"run": run, "pid": os.getpid(), "started": started(os.getpid())})

    def record(self, kind: str, name: str) -> None:
        """Record something that is about to be made.

        A process is recorded right after its start.
        """
        assert kind in KINDS, f"a {kind} cannot be removed"
        line: dict[str, object] = {"kind": kind, "name": name}
        if kind == "process":
            line["started"] = started(int(name))
        self._write(line)

    def close(self) -> list[str]:
        """Remove what is left, and the file. Return what could not be removed."""
        self._file.close()
        return remove_recorded(self._path)

    def _write(self, line: dict[str, object]) -> None:
        self._file.write(json.dumps(line) + "\n")
        self._file.flush()


def clean_up_ended_runs(folder: Path | None = None) -> Iterator[str]:
    """Remove what ended runs left behind; yield a sentence about each such run.

    Runs that are still under way are skipped.
    """
    for path in sorted((folder or directory()).glob("*.jsonl")):
        lines = _lines(path)
        run = path.stem
        if lines and started(_integer(lines[0], "pid")) == lines[0].get("started"):
            continue
        left = remove_recorded(path)
        yield f"run {run}: " + (f"could not remove: {'; '.join(left)}" if left else "cleaned up")


def remove_recorded(path: Path) -> list[str]:
    """Remove everything that a file lists, then the file. Return what could not be removed."""
    lines = _lines(path)[1:]
    left: list[str] = []
    for kind in KINDS:
        for line in reversed([each for each in lines if each.get("kind") == kind]):
            why = _remove(kind, str(line["name"]), str(line.get("started", "")))
            if why:
                left.append(why)
    if not left:
        path.unlink(missing_ok=True)
    return left


def _remove(kind: str, name: str, began: str) -> str:
    match kind:
        case "freeze":
            return _thaw(Path(name))
        case "process":
            return end(int(name), began)
        case "mount":
            return _run("umount", name) if os.path.ismount(name) else ""
        case _:
            return _remove_namespace(name) if Path("/run/netns", name).exists() else ""


def _thaw(mount: Path) -> str:
    try:
        thaw(mount)
    except ClusterError as error:
        return str(error)
    return ""


def _remove_namespace(name: str) -> str:
    """Remove a network namespace with the processes in it; return why it stays, or "".

    A run that was killed right after it started a member had not recorded that process yet.
    """
    listed = subprocess.run(("ip", "netns", "pids", name), capture_output=True, check=False)
    for pid in map(int, listed.stdout.split()):
        if why := end(pid, started(pid)):
            return why
    return _run("ip", "netns", "del", name)


def end(pid: int, began: str) -> str:
    """Kill a process if it is still the recorded one; return why it did not end, or ""."""
    if not began or started(pid) != began:
        return ""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)
    until = time.monotonic() + ENDED_S
    while started(pid) == began:
        if time.monotonic() > until:
            return f"process {pid} does not end"
        time.sleep(0.01)
    return ""


def _run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, check=False, text=True)
    return f"{' '.join(command)}: {done.stderr.strip()}" if done.returncode else ""


def _lines(path: Path) -> list[dict[str, object]]:
    """Return the lines of a file, without one that is incomplete because its run was killed.

    Two runs may clean up at once, so the file may be gone; then there are no lines.
    """
    found: list[dict[str, object]] = []
    try:
        whole = path.read_text(encoding="utf-8")
    except FileNotFoundError:
        return found
    for text in whole.splitlines():
        with contextlib.suppress(json.JSONDecodeError):
            found.append(cast(dict[str, object], json.loads(text)))
    return found


def _integer(line: dict[str, object], name: str) -> int:
    value = line.get(name)
    return value if isinstance(value, int) else 0
