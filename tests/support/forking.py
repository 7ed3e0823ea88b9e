"""Starts members by forking a process that has imported their code.

Imports take four fifths of the CPU time of a member's start, and the tests start hundreds of
members. A *template* is a process that imports what `trine serve` always imports, and then forks a
child for each start. The child runs `server.main` with its own arguments, log and process id; what
a member imports later, it still imports itself.

A start with another environment, umask or limit gets another template, so a member inherits the
same as from a new interpreter. The scripts of `tests/operators` and the harness always start new
interpreters.
"""

import atexit
import json
import os
import resource
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from importlib import import_module
from itertools import count
from pathlib import Path
from typing import IO

SERVE = [sys.executable, "-m", "server.main", "serve"]
TEMPLATES = 3
"""Members of one cluster come from different templates, so that their hash seeds differ."""
_IMPORTED = ("server.main", "server.cli.serve", "server.process.member")
_MESSAGE_BYTES_MAX = 1 << 17
_LIMITS = sorted({value for name, value in vars(resource).items() if name.startswith("RLIMIT_")})
_starts = count()


class Forked:
    """A child of a template, with the methods of `subprocess.Popen` that wait and signal."""

    def __init__(self, news: socket.socket) -> None:
        self._news = news
        told, descriptors, _, _ = socket.recv_fds(news, 16, 1, socket.MSG_CMSG_CLOEXEC)
        assert told, "the template process has ended: see its standard error"
        self.pid = int(told)
        self.returncode: int | None = None
        (self._pidfd,) = descriptors

    def poll(self) -> int | None:
        """Return the exit code; None while the process runs."""
        with suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Return the exit code, negative for a signal. Raises TimeoutExpired."""
        if self.returncode is None:
            poller = select.poll()
            poller.register(self._news, select.POLLIN)
            if not poller.poll(None if timeout is None else timeout * 1000):
                raise subprocess.TimeoutExpired(SERVE, timeout or 0)
            self.returncode = int(self._news.recv(16))
            self._news.close()
            os.close(self._pidfd)
        return self.returncode

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has ended."""
        if self.returncode is None:
            with suppress(ProcessLookupError):
                signal.pidfd_send_signal(self._pidfd, number)

    def kill(self) -> None:
        """Send SIGKILL."""
        self.send_signal(signal.SIGKILL)


Process = subprocess.Popen[bytes] | Forked


def start(command: Sequence[str], checkout: Path, log: IO[bytes], *, may_fork: bool) -> Process:
    """Start a program in a checkout, without input and with all output in the log."""
    if not may_fork or list(command[: len(SERVE)]) != SERVE or not _can_fork():
        return subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=checkout,
            env=_environment(checkout),
        )  # fmt: skip
    requests = _templates(checkout, _inherited())[next(_starts) % TEMPLATES]
    news, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        words = json.dumps(list(command[len(SERVE) - 1 :])).encode()
        socket.send_fds(requests, [words], [theirs.fileno(), log.fileno()])
    return Forked(news)


def _environment(checkout: Path) -> Mapping[str, str]:
    return {**os.environ, "PYTHONPATH": str(checkout)}


def _inherited() -> str:
    """Return what a new process would inherit from this one, and a test may have changed."""
    status = Path("/proc/thread-self/status").read_text().splitlines()
    names = ("Umask", "Uid", "Gid", "SigIgn", "SigBlk", "Cpus_allowed:")
    state = (
        sorted(each for each in os.environ.items() if not each[0].startswith("PYTEST_")),
        [line for line in status if line.startswith(names)],
        [resource.getrlimit(limit) for limit in _LIMITS],
        os.readlink("/proc/thread-self/ns/net"),
    )
    return repr(state)


@cache
def _can_fork() -> bool:
    """Whether the kernel has descriptors for processes (Linux 5.3)."""
    try:
        os.close(os.pidfd_open(os.getpid()))
    except OSError:
        return False
    return True


@cache
def _templates(checkout: Path, inherited: str) -> list[socket.socket]:
    """Start the templates for processes that inherit this, and wait until all can fork.

    Else the members of a cluster would start a second apart, and the last would be no founder.
    """
    started = [_template(checkout) for _ in range(TEMPLATES)]
    for requests in started:
        assert requests.recv(16), "a template process has ended: see its standard error"
    return started


def _template(checkout: Path) -> socket.socket:
    """Start a template, which ends with this process; return the socket for its requests."""
    requests, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        process = subprocess.Popen(
            [sys.executable, "-P", __file__, str(theirs.fileno())], cwd=checkout,
            env=_environment(checkout), pass_fds=[theirs.fileno()], stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
        )  # fmt: skip
    atexit.register(process.wait)
    atexit.register(requests.close)
    return requests


def _fork_on_request(requests: socket.socket) -> list[str]:
    """Return in each child, with its arguments. The template ends here, and kills those left."""
    children: dict[int, tuple[int, socket.socket]] = {}
    requests.send(b"ready")
    while True:
        ready = select.select([requests, *children], [], [])[0]
        for pidfd in children.keys() & set(ready):
            pid, news = children.pop(pidfd)
            code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
            os.close(pidfd)
            # The test may have dropped the process without waiting for it.
            with news, suppress(BrokenPipeError):
                news.send(str(code).encode())
        if requests not in ready:
            continue
        words, descriptors, _, _ = socket.recv_fds(requests, _MESSAGE_BYTES_MAX, 2)
        if not words:
            for pidfd in children:
                signal.pidfd_send_signal(pidfd, signal.SIGKILL)
            os._exit(0)
        news, log = socket.socket(fileno=descriptors[0]), descriptors[1]
        pid = os.fork()
        if not pid:
            os.dup2(log, 1)
            os.dup2(log, 2)
            for each in (requests, news, *(other for _, other in children.values())):
                each.close()
            for descriptor in (log, *children):
                os.close(descriptor)
            return json.loads(words)
        os.close(log)
        pidfd = os.pidfd_open(pid)
        children[pidfd] = pid, news
        socket.send_fds(news, [str(pid).encode()], [pidfd])


if __name__ == "__main__":
    main, *_ = map(import_module, _IMPORTED)
    sys.argv[:] = [main.__file__, *_fork_on_request(socket.socket(fileno=int(sys.argv[1])))]
    main.main()
