"""Reads the operator's keys from a file, or from the output of a command.

Rule: what was read is never quoted in a message, and reading is bounded in size and, for a command,
in time.
"""

import codecs
import os
import selectors
import shlex
import signal
import subprocess
import time
from contextlib import suppress
from typing import Final

import attrs

from net.encryption.keys import Key, KeysUnreadable, parse_keys

TEXT_BYTES_MAX: Final = 64 << 10
COMMAND_S_MAX: Final = 30.0
_COMPLAINT_CHARACTERS: Final = 300


@attrs.frozen
class KeySource:
    """A key file, or else a command line, which is split as by a shell and run without one."""

    file: str = ""
    command: str = attrs.field(default="", repr=False)
    timeout_s: float = COMMAND_S_MAX

    def read(self) -> list[Key]:
        """Return the keys, the current one first. Blocks. Raises KeysUnreadable."""
        origin = self.file or "the output of the key command"
        data = self._of_file() if self.file else self._of_command()
        if len(data) > TEXT_BYTES_MAX:
            raise KeysUnreadable(f"{origin} is longer than 64 KiB: it is not a list of keys")
        is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # From PowerShell.
        return parse_keys(data.decode("utf-16" if is_wide else "utf-8-sig", "replace"), origin)

    def _of_file(self) -> bytes:
        try:
            with open(self.file, "rb") as file:
                return file.read(TEXT_BYTES_MAX + 1)
        except OSError as error:
            reason = f"cannot read the key file {self.file}: {error.strerror}"
            raise KeysUnreadable(reason) from error

    def _of_command(self) -> bytes:
        deadline = time.monotonic() + self.timeout_s
        with self._started() as process:
            try:
                output, errors = _outputs(process, deadline)
                if len(output) > TEXT_BYTES_MAX:
                    return output
                code = process.wait(deadline - time.monotonic())
            except (TimeoutError, subprocess.TimeoutExpired):
                reason = f"the key command did not end within {self.timeout_s:g} s"
                raise KeysUnreadable(reason) from None
            finally:
                if process.returncode is None:
                    with suppress(ProcessLookupError, PermissionError):
                        os.killpg(process.pid, signal.SIGKILL)
        if code:
            said = errors.decode(errors="replace").strip().rpartition("\n")[2]
            complaint = f": {said[:_COMPLAINT_CHARACTERS]!r}" if said else ""
            raise KeysUnreadable(f"the key command ended with exit code {code}{complaint}")
        return output

    def _started(self) -> "subprocess.Popen[bytes]":
        try:
            words = shlex.split(self.command)
            if not words:
                raise KeysUnreadable("the key command is empty")
            return subprocess.Popen(
                words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            # A shell would take NAME=SECRET for a variable; here it is the missing program's name.
            is_variable = isinstance(error, OSError) and "=" in str(error.filename)
            reason = "it runs without a shell: write env NAME=VALUE ..." if is_variable else error
            raise KeysUnreadable(f"cannot run the key command: {reason}") from None


def _outputs(process: "subprocess.Popen[bytes]", deadline: float) -> tuple[bytes, bytes]:
    """Return standard output, up to just past the limit, and the end of standard error.

    Raises TimeoutError.
    """
    output = errors = b""
    with selectors.DefaultSelector() as selector:
        for pipe in filter(None, (process.stdout, process.stderr)):
            selector.register(pipe, selectors.EVENT_READ)
        while selector.get_map() and len(output) <= TEXT_BYTES_MAX:
            if (left_s := deadline - time.monotonic()) <= 0:
                raise TimeoutError
            for ready, _ in selector.select(left_s):
                data = os.read(ready.fd, TEXT_BYTES_MAX)
                if not data:
                    selector.unregister(ready.fileobj)
                elif ready.fileobj is process.stdout:
                    output += data
                else:
                    errors = (errors + data)[-TEXT_BYTES_MAX:]
    return output, errors
