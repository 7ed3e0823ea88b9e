"""Runs `trine put`, `get`, `del` and `watch`: in this process, and as processes."""

import os
import select
import subprocess
import sys
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from typing import NamedTuple

from click.testing import CliRunner

from server.main import cli
from tests.support.sources import CHECKOUT
from tests.support.waiting import PATIENCE_S

TRINE = (sys.executable, "-m", "server.main")
PATIENT = {"ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "60s"}
"""For tests that are not about timeouts: the machine may be busy."""


class Ended(NamedTuple):
    code: int
    out: bytes
    err: str = ""


def call(*words: str | bytes, stdin: bytes = b"", env: Mapping[str, str] = PATIENT) -> Ended:
    """Call the command line in this process; its output is no terminal."""
    args = list(map(os.fsdecode, words))
    result = CliRunner().invoke(cli, args, input=stdin, env=env, prog_name="trine")
    if result.exception is not None and not isinstance(result.exception, SystemExit):
        raise result.exception
    return Ended(result.exit_code, result.stdout_bytes, result.stderr)


@contextmanager
def started(*words: str | bytes, **streams: object) -> Generator[subprocess.Popen[bytes]]:
    """Start a program with pipes for its output, and end it in any case."""
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams}
    env = {**os.environ, **PATIENT, "ETCDCTL_KEEPALIVE_TIMEOUT": "60s"}
    env.pop("PYTHONUNBUFFERED", None)
    with subprocess.Popen(words, cwd=CHECKOUT, env=env, bufsize=0, **streams) as process:
        try:
            yield process
        finally:
            process.kill()


def read_until(descriptor: int, ending: bytes) -> bytes:
    """Return what arrives until it ends with these bytes."""
    found = b""
    while not found.endswith(ending):
        assert select.select([descriptor], [], [], PATIENCE_S)[0], found
        more = os.read(descriptor, 1 << 16)
        assert more, found
        found += more
    return found
