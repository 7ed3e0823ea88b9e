"""Parses the arguments of `trine serve` like Go's flag package, so that etcd's manifests run.

Rule: this file knows the syntax of flags and not their meaning. It accepts `-name value`,
`--name=value`, a bare boolean and `--flag=false`; a boolean never takes the next argument; the last
of several values counts. `--` or the first argument that is not a flag ends the flags, and since
`serve` takes no other arguments that is an error. The error for an unknown flag names the nearest
known one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

import attrs

from server.configuration.flags import Flag, nearest

_JOIN_TOKEN = "trine1.e"
"""How every token of `server.trust.join_token` begins: its prefix, and zlib's header."""


SECRET_FLAGS = frozenset(
    {
        "backup-s3-proxy",
        "join",
        "encryption-key-command",
        "discovery-password",
        "discovery-proxy",
        "discovery-token",
    }
)
"""Their values may hold credentials, and appear in no message and not in /debug/vars."""


class ArgumentError(Exception):
    """An argument that cannot be parsed; the text says what to write instead."""


class ConfigFileError(Exception):
    """A configuration file that cannot be used; the text says why."""


@attrs.frozen
class Setting:
    """The text of a setting, and how it was written (for messages, so without secrets)."""

    text: str
    origin: str


def read_arguments(args: Sequence[str], flags: Mapping[str, Flag]) -> dict[str, Setting]:
    """Return the settings given on the command line, by the name they were given under.

    `flags` has every flag by every name. Raises ArgumentError.
    """
    settings: dict[str, Setting] = {}
    # A script with Windows line endings leaves a carriage return on the last argument of each line.
    rest = [arg.removesuffix("\r") for arg in args]
    while rest:
        arg = rest.pop(0)
        if not arg.startswith("-") or arg in ("-", "--"):
            stray = rest[0] if arg == "--" and rest else arg
            if arg == "--" and not rest:
                break
            if stray in ("grpc-proxy", "gateway"):
                raise ArgumentError(
                    f"Trine has no {stray}: keep etcd's program for it, and give it the members "
                    "as --endpoints."
                )
            if stray.startswith(_JOIN_TOKEN):
                # It is a secret, and this message goes to the log.
                raise ArgumentError("a join token needs its flag: write it as --join=TOKEN.")
            raise ArgumentError(
                f'unexpected argument "{stray}": trine serve takes flags only, as --name=value.'
            )
        name, has_value, value = _split(arg)
        flag = flags.get(name)
        if flag is None:
            raise ArgumentError(unknown(name, flags))
        if not has_value:
            value = _next_value(flag, rest, arg)
        settings[name] = Setting(value, f"--{name}={shown(name, value)}")
    return settings


def shown(name: str, value: str) -> str:
    """Return the value of a flag as others may see it."""
    return "REDACTED" if name in SECRET_FLAGS else value


def without_secrets(words: Sequence[str]) -> Iterator[str]:
    """Yield a command line as others may see it."""
    for before, word in pairwise(("", *words)):
        flag, has_value, value = word.partition("=")
        owner = before.lstrip("-").removesuffix("\r")
        if before.startswith("-") and owner in SECRET_FLAGS:
            yield shown(owner, word)
        elif has_value and flag.startswith("-"):
            yield f"{flag}={shown(flag.lstrip('-'), value)}"
        else:
            yield word


def unknown(name: str, flags: Mapping[str, Flag]) -> str:
    """Return the error message for an unknown flag."""
    near = nearest(name, flags)
    if near is not None:
        return f'no such flag: "--{name}". Did you mean "--{near}"? See: trine serve --help.'
    return f'no such flag: "--{name}". See: trine serve --help.'


def _split(arg: str) -> tuple[str, bool, str]:
    name, has_value, value = arg.removeprefix("-").removeprefix("-").partition("=")
    if not name or name.startswith("-"):
        raise ArgumentError(f'"{arg}" is not a flag: write it as --name=value.')
    return name, bool(has_value), value


def _next_value(flag: Flag, rest: list[str], arg: str) -> str:
    if flag.kind == "bool":
        return "true"
    if flag.kind == "level" and (not rest or rest[0] not in flag.choices):
        return "true"
    if not rest:
        raise ArgumentError(f"{arg} needs a value: write it as {arg}=VALUE.")
    return rest.pop(0)
