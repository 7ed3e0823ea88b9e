"""Structured log lines. Only this module knows their format.

A line is a constant message plus fields that vary (`log.info("opened journal", segments=3)`), so
that lines can be counted by message. There is no global logger: each object receives its own, with
the clock and the output, so a simulated member logs simulated time. A line below the level costs
one comparison. A logger never raises, and blocks only for the write itself. The owner of the
output (`server/configuration/logs.py`) counts lines that cannot be written.

JSON lines have the format of etcd's, so that existing log tools can read them:

    {"level":"info","ts":"2026-11-21T11:29:45.451947Z","caller":"net/disk.py:63","msg":"...",...}

`console` prints the same parts separated by tabs. A field `a_b` is printed as `a-b`, as in etcd.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Final, Literal

import attrs

from net.store.escaping import escaped_json

DEBUG: Final = 10
INFO: Final = 20
WARN: Final = 30
ERROR: Final = 40
FATAL: Final = 50
OFF: Final = 60

LEVEL_NAMES: Final[Mapping[int, str]] = {
    DEBUG: "debug",
    INFO: "info",
    WARN: "warn",
    ERROR: "error",
    FATAL: "fatal",
}

Format = Literal["json", "console"]

DEBUG_LINES_PER_S: Final = 200
"""journald drops all lines of a service, warnings too, beyond 10,000 in 30 s."""

_NS_PER_MS: Final = 1_000_000
_NS_PER_S: Final = 1_000_000_000


@attrs.define(eq=False, repr=False)
class _Held:
    """When a rate-limited message was last written, and how many were suppressed since."""

    printed_ns: int
    count: int = 0


@attrs.define(eq=False, repr=False)
class Sink:
    """Where one member's lines go: a level, a format, a clock and a function that takes a line.

    `write` gets one whole line with its newline; it must not raise. `now_ns` is the wall clock for
    the lines' `ts`, in nanoseconds since 1970.
    """

    write: Callable[[str], None]
    now_ns: Callable[[], int]
    level: int = INFO
    format: Format = "json"
    _held: dict[str, _Held] = attrs.field(factory=dict[str, _Held], init=False)
    _debug_second: int = attrs.field(default=0, init=False)
    _debug_lines: int = attrs.field(default=0, init=False)
    """How many debug lines were written in that second."""
    _debug_left_out: int = attrs.field(default=0, init=False)

    def emit(self, level: int, msg: str, fields: Mapping[str, object], depth: int) -> None:
        """Write one line, whatever the level. `depth` is the caller's distance in stack frames."""
        frame = sys._getframe(depth + 1)  # pyright: ignore[reportPrivateUsage]  # as logging does
        caller = f"{_short(frame.f_code.co_filename)}:{frame.f_lineno}"
        stamp = timestamp(self.now_ns())
        plain = {name.replace("_", "-"): value for name, value in fields.items()}
        if self.format == "json":
            head = {"level": LEVEL_NAMES[level], "ts": stamp, "caller": caller, "msg": msg}
            self.write(_json({**plain, **head} if head.keys() & plain else head | plain) + "\n")
            return
        tail = f"\t{_json(plain, spaced=True)}" if plain else ""
        text = msg if msg.isprintable() else _json(msg)
        self.write(f"{stamp}\t{LEVEL_NAMES[level]}\t{caller}\t{text}{tail}\n")

    def admit_debug(self) -> bool:
        """Count a debug line; return false if this second has had its share."""
        second = self.now_ns() // _NS_PER_S
        if second != self._debug_second:
            self._debug_second, self._debug_lines = second, 0
            self.report_left_out()
        if self._debug_lines >= DEBUG_LINES_PER_S:
            self._debug_left_out += 1
            return False
        self._debug_lines += 1
        return True

    def report_left_out(self) -> None:
        """Write how many debug lines were left out since the last such report, if any."""
        count, self._debug_left_out = self._debug_left_out, 0
        if count:
            fields = {"lines": count, "limit_per_second": DEBUG_LINES_PER_S}
            self.emit(DEBUG, "left out debug lines", fields, 0)

    def admit(self, msg: str, interval_ms: int | None) -> int | None:
        """Return how many of `msg` were suppressed since the last one, None to suppress this one.

        `interval_ms` None means once in the life of the sink. Messages are constants of the
        program, so the table of messages stays small.
        """
        held = self._held.get(msg)
        now_ns = self.now_ns()
        if held is None:
            self._held[msg] = _Held(now_ns)
            return 0
        # If the wall clock went back, a warning must not stay suppressed until it has caught up.
        if interval_ms is None or 0 <= now_ns - held.printed_ns < interval_ms * _NS_PER_MS:
            held.count += 1
            return None
        count, held.count, held.printed_ns = held.count, 0, now_ns
        return count


@attrs.frozen(eq=False, repr=False)
class Logger:
    """Writes lines to a sink and adds its own fields to each.

    Fields must be cheap to pass: text, bytes, numbers, bools, None, paths, exceptions, and lists
    or mappings of those. Compute expensive ones only if `log.enabled(DEBUG)`.
    """

    sink: Sink
    fields: Mapping[str, object] = attrs.field(factory=dict[str, object])

    def enabled(self, level: int) -> bool:
        """Whether a line of `level` would be written."""
        return level >= self.sink.level

    def bind(self, **fields: object) -> Logger:
        """Return a logger that adds `fields` to every line."""
        return Logger(self.sink, {**self.fields, **fields})

    def debug(self, msg: str, **fields: object) -> None:
        """Log details that help to find a bug, up to `DEBUG_LINES_PER_S`."""
        if self.sink.level <= DEBUG and self.sink.admit_debug():
            self.sink.emit(DEBUG, msg, {**self.fields, **fields}, 1)

    def debug_lazily(self, msg: str, fields: Callable[[], Mapping[str, object]]) -> None:
        """Like `debug`, but compute the fields only for a line that is written."""
        if self.sink.level <= DEBUG and self.sink.admit_debug():
            self.sink.emit(DEBUG, msg, {**self.fields, **fields()}, 1)

    def report_left_out(self) -> None:
        """Say how many debug lines were left out, without waiting for the next one."""
        self.sink.report_left_out()

    def info(self, msg: str, **fields: object) -> None:
        """Log what an operator may want to know: a step of start, stop or change."""
        if self.sink.level <= INFO:
            self.sink.emit(INFO, msg, {**self.fields, **fields}, 1)

    def warn(self, msg: str, **fields: object) -> None:
        """Log what an operator should look at, although the member continues."""
        if self.sink.level <= WARN:
            self.sink.emit(WARN, msg, {**self.fields, **fields}, 1)

    def error(self, msg: str, **fields: object) -> None:
        """Log that a requested action failed."""
        if self.sink.level <= ERROR:
            self.sink.emit(ERROR, msg, {**self.fields, **fields}, 1)

    def fatal(self, msg: str, **fields: object) -> None:
        """Log why the member ends. This only writes the line; the caller ends the member."""
        if self.sink.level <= FATAL:
            self.sink.emit(FATAL, msg, {**self.fields, **fields}, 1)

    def warn_every(self, interval_ms: int, msg: str, **fields: object) -> None:
        """Warn at most once per interval; the next line has the number of suppressed ones."""
        if self.sink.level <= WARN:
            held_back = self.sink.admit(msg, interval_ms)
            if held_back is not None:
                extra = {"held-back": held_back} if held_back else {}
                self.sink.emit(WARN, msg, {**self.fields, **fields, **extra}, 1)

    def once(self, msg: str, **fields: object) -> None:
        """Log at info level, the first time only."""
        if self.sink.level <= INFO and self.sink.admit(msg, None) is not None:
            self.sink.emit(INFO, msg, {**self.fields, **fields}, 1)


def _nothing(_line: str) -> None:
    return None


# For tests and for code that runs without a member.
SILENT: Final = Logger(Sink(write=_nothing, now_ns=lambda: 0, level=OFF))


def timestamp(now_ns: int) -> str:
    """Return an RFC 3339 time in UTC with microseconds, always six digits."""
    seconds, rest_ns = divmod(now_ns, _NS_PER_S)
    stamp = datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%S")
    return f"{stamp}.{rest_ns // 1_000:06d}Z"


def _short(filename: str) -> str:
    """Return the last two parts of a path, as zap's short caller does."""
    cut = filename.rfind("/", 0, max(filename.rfind("/"), 0))
    return filename[cut + 1 :]


def _json(value: object, *, spaced: bool = False) -> str:
    separators = (", ", ": ") if spaced else (",", ":")
    try:
        text = json.dumps(value, ensure_ascii=False, separators=separators, default=_plain)
    except (TypeError, ValueError, RecursionError):
        # A key that is not text, or a cycle: write the line in another form rather than lose it.
        text = json.dumps({"msg": repr(value)}, ensure_ascii=False)
    return escaped_json(text)


def _plain(value: object) -> object:
    """Convert a value that JSON does not support."""
    if isinstance(value, bytes | bytearray):
        return value.decode("utf-8", "backslashreplace")
    if isinstance(value, BaseException):
        text = str(value)
        return f"{type(value).__name__}: {text}" if text else type(value).__name__
    return str(value)
