"""The outputs of log lines: standard error, standard output, and files with rotation.

Rule: this file owns the outputs of `net/observe/telemetry.py`. A line that cannot be written (a
full disk, a closed pipe) is dropped and counted; logging never ends a member. Each line is written
by one
`write` call, so lines of several processes do not mix.
"""

from __future__ import annotations

import json
import os
import re
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from threading import Thread
from typing import Final

import attrs

from net.observe import telemetry
from net.observe.telemetry import Format, Logger, Sink
from server.configuration.parsing import Reader

_LEVELS: Final = {
    "debug": telemetry.DEBUG,
    "info": telemetry.INFO,
    "warn": telemetry.WARN,
    "error": telemetry.ERROR,
    "panic": telemetry.FATAL,
    "fatal": telemetry.FATAL,
}
_STREAMS: Final = {"default": 2, "stderr": 2, "stdout": 1, "systemd/journal": 2}
_ROTATION_KEYS: Final = ("maxsize", "maxage", "maxbackups", "localtime", "compress")
_APPEND: Final = os.O_WRONLY | os.O_CREAT | os.O_APPEND
_MEGABYTE: Final = 1 << 20
_STAMP: Final = r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}"
_DAY_S: Final = 86_400


@attrs.frozen
class Rotation:
    """When to rotate a log file, and which old ones to keep; 0 keeps all."""

    size_bytes: int
    age_days_max: int
    backups_max: int
    is_local_time: bool
    is_compressed: bool = False


@attrs.frozen
class LogSettings:
    """What is logged, how and where; `outputs` are stream names or paths."""

    level: int
    format: Format
    outputs: tuple[str, ...]
    rotation: Rotation | None


def read_log_settings(read: Reader) -> LogSettings:
    """Read the settings of the log."""
    outputs = read.items("log-outputs") or ("default",)
    if "default" in outputs and len(outputs) > 1:
        read.wrong(
            "log-outputs", '"default" cannot be combined with other outputs; write stderr instead'
        )
    files = [output for output in outputs if output not in _STREAMS]
    rotation = None
    if read.truth("enable-log-rotation"):
        if len(outputs) != 1 or not files:
            read.wrong("log-outputs", "--enable-log-rotation rotates one file: give one path")
        rotation = _read_rotation(read)
    level = telemetry.DEBUG if read.truth("debug") else _LEVELS[read.text("log-level")]
    format_: Format = "console" if read.text("log-format") == "console" else "json"
    return LogSettings(level=level, format=format_, outputs=outputs, rotation=rotation)


def _read_rotation(read: Reader) -> Rotation | None:
    text = read.text("log-rotation-config-json")
    advice = 'give JSON such as {"maxsize": 100, "maxage": 7, "maxbackups": 5}'
    try:
        given: object = json.loads(text)
    except (ValueError, RecursionError):  # Also thousands of digits, or of brackets.
        given = None
    if not isinstance(given, dict):
        read.wrong("log-rotation-config-json", advice)
        return None
    fields: dict[str, object] = {str(key): value for key, value in given.items()}  # pyright: ignore[reportUnknownVariableType, reportUnknownArgumentType]
    strange = sorted(set(fields) - set(_ROTATION_KEYS))
    if strange:
        read.wrong("log-rotation-config-json", f'"{strange[0]}" is not a field of it; {advice}')
    numbers = [fields.get(key, 0) for key in ("maxsize", "maxage", "maxbackups")]
    size_mb, age_days_max, backups_max = (n if type(n) is int and n >= 0 else -1 for n in numbers)
    if -1 in (size_mb, age_days_max, backups_max):
        read.wrong("log-rotation-config-json", f"sizes and ages are whole numbers; {advice}")
    return Rotation(
        size_bytes=(size_mb or 100) * _MEGABYTE,
        age_days_max=age_days_max,
        backups_max=backups_max,
        is_local_time=bool(fields.get("localtime", False)),
        is_compressed=bool(fields.get("compress", False)),
    )


@attrs.define(eq=False, repr=False)
class Outputs:
    """The open outputs of a log; `lines_lost` counts lines that some output did not take."""

    streams: list[int] = attrs.field(factory=list[int])
    files: list[LogFile] = attrs.field(factory=list["LogFile"])
    lines_lost: int = 0

    def write(self, line: str) -> None:
        """Write a line to every output; never raises."""
        data = line.encode("utf-8", "backslashreplace")
        for descriptor in self.streams:
            self._lost_unless(_write_all(descriptor, data))
        for file in self.files:
            self._lost_unless(file.write(data))

    def reopen(self) -> list[OSError]:
        """Open the files again by their paths; return the errors of those that stay as they are."""
        errors: list[OSError] = []
        for file in self.files:
            try:
                file.reopen()
            except OSError as error:
                errors.append(error)
        return errors

    def close(self) -> None:
        """Close the files; the standard streams stay open."""
        for file in self.files:
            file.close()
        self.files.clear()

    def _lost_unless(self, is_written: bool) -> None:
        if not is_written:
            self.lines_lost += 1


@attrs.define(eq=False, repr=False)
class LogFile:
    """One log file, opened to append, rotated by size if asked for."""

    path: str
    rotation: Rotation | None
    clock_s: Callable[[], float]
    _descriptor: int = attrs.field(init=False)
    _size_bytes: int = attrs.field(init=False)
    _compressor: Thread | None = attrs.field(init=False, default=None)

    def __attrs_post_init__(self) -> None:
        self._open()

    def write(self, data: bytes) -> bool:
        """Append a line; say whether it is in the file."""
        if self.rotation is not None and self._size_bytes + len(data) > self.rotation.size_bytes:
            try:
                self._rotate(self.rotation)
            except OSError:
                # The old file still takes lines; a log that grows beats a log that stops.
                self._size_bytes = 0
        self._size_bytes += len(data)
        return _write_all(self._descriptor, data)

    def reopen(self) -> None:
        """Write to what the path names now, as after logrotate. Raises OSError."""
        # Opening a named pipe without a reader would block the member.
        new = os.open(self.path, _APPEND | os.O_NONBLOCK, 0o600)
        try:
            os.set_blocking(new, True)
            self._size_bytes = os.fstat(new).st_size
            os.dup2(new, self._descriptor, inheritable=False)  # Other threads may be logging.
        finally:
            os.close(new)

    def close(self) -> None:
        """Close the file, once the old ones are compressed."""
        if self._compressor is not None:
            self._compressor.join()
        os.close(self._descriptor)

    def _open(self) -> None:
        self._descriptor = os.open(self.path, _APPEND, 0o600)
        self._size_bytes = os.fstat(self._descriptor).st_size

    def _rotate(self, rotation: Rotation) -> None:
        now_s = self.clock_s()
        moment = time.localtime(now_s) if rotation.is_local_time else time.gmtime(now_s)
        millisecond = int(now_s * 1_000) % 1_000
        stem, suffix = os.path.splitext(self.path)
        stamp = time.strftime("%Y-%m-%dT%H-%M-%S", moment)
        os.rename(self.path, f"{stem}-{stamp}.{millisecond:03d}{suffix}")
        old = self._descriptor
        self._open()
        os.close(old)
        if not rotation.is_compressed:
            self._prune(rotation, now_s)
            return
        arguments = (self._compressor, rotation, now_s)
        thread = Thread(target=self._compress_old, args=arguments, name="trine-logs", daemon=True)
        try:
            thread.start()
        except RuntimeError as error:
            raise OSError(str(error)) from error
        self._compressor = thread

    def _compress_old(self, earlier: Thread | None, rotation: Rotation, now_s: float) -> None:
        if earlier is not None:
            earlier.join()
        try:
            self._prune(rotation, now_s)
            for path in self._old_files():
                if not path.endswith(".gz"):
                    _compress(path)
        except OSError as error:
            early_log().warn(
                "an old log file stays as it is until the next rotation", error=str(error)
            )

    def _old_files(self) -> list[str]:
        """Return the files that rotation has made, and no other file with a similar name."""
        directory, base = os.path.split(self.path)
        stem, suffix = map(re.escape, os.path.splitext(base))
        is_old = re.compile(rf"{stem}-{_STAMP}{suffix}(\.gz)?").fullmatch
        names = filter(is_old, os.listdir(directory or "."))
        return [os.path.join(directory, name) for name in names]

    def _prune(self, rotation: Rotation, now_s: float) -> None:
        old = sorted((os.stat(path).st_mtime, path) for path in self._old_files())
        surplus = len(old) - rotation.backups_max if rotation.backups_max else 0
        for position, (changed_s, path) in enumerate(old):
            is_aged = rotation.age_days_max and changed_s < now_s - rotation.age_days_max * _DAY_S
            if position < surplus or is_aged:
                os.unlink(path)


def _compress(path: str) -> None:
    """Replace a file by PATH.gz of the same age. It stays until that is whole. Raises OSError."""
    import gzip  # Most members never need it.

    unfinished, status = f"{path}.gz.part", os.stat(path)
    try:
        with open(path, "rb") as plain, open(unfinished, "wb") as file:
            os.fchmod(file.fileno(), status.st_mode)
            with gzip.GzipFile(path, "wb", compresslevel=3, fileobj=file) as packed:
                while piece := plain.read(_MEGABYTE):
                    packed.write(piece)
            file.flush()
            os.fsync(file.fileno())
        os.utime(unfinished, ns=(status.st_atime_ns, status.st_mtime_ns))
        os.rename(unfinished, f"{path}.gz")
    finally:
        with suppress(FileNotFoundError):
            os.unlink(unfinished)
    os.unlink(path)


def open_outputs(settings: LogSettings) -> Outputs:
    """Open what the settings name. Raises OSError if a file cannot be opened."""
    outputs = Outputs()
    for name in settings.outputs:
        stream = _STREAMS.get(name)
        if stream is None:
            outputs.files.append(LogFile(name, settings.rotation, time.time))
        elif stream not in outputs.streams:
            outputs.streams.append(stream)
    return outputs


def unwritable_files(settings: LogSettings) -> list[str]:
    """Return the files that `open_outputs` could not open. Nothing is created."""
    return [name for name in settings.outputs if name not in _STREAMS and not _is_writable(name)]


def _is_writable(path: str) -> bool:
    if os.path.exists(path):
        return not os.path.isdir(path) and os.access(path, os.W_OK)
    folder = os.path.dirname(os.path.realpath(path))
    return os.path.isdir(folder) and os.access(folder, os.W_OK | os.X_OK)


def open_log(settings: LogSettings, outputs: Outputs) -> Logger:
    """Return the logger of a member that writes to `outputs`."""
    sink = Sink(
        write=outputs.write, now_ns=time.time_ns, level=settings.level, format=settings.format
    )
    return Logger(sink)


def early_log() -> Logger:
    """Return a logger on standard error, for what goes wrong before the settings are known."""

    def write(line: str) -> None:
        sys.stderr.write(line)

    return Logger(Sink(write=write, now_ns=time.time_ns))


def _write_all(descriptor: int, data: bytes) -> bool:
    try:
        while data:
            data = data[os.write(descriptor, data) :]
    except OSError:
        return False
    return True
