"""The settings of an embedded member: the flags of `trine serve`, given as keywords.

Rule: environment variables do not count here. They are meant for the program that embeds a member,
which may run several.
"""

import os
import socket
from collections.abc import Sequence

import attrs

from server.configuration.arguments import ArgumentError, ConfigFileError, read_arguments
from server.configuration.config import Config, ConfigError, configure as read_config
from server.configuration.settings import ALL_FLAGS, Settings, gather
from server.configuration.text_file import read_text
from server.process.starting import uses_tokens

Value = str | int | float | bool | os.PathLike[str] | Sequence[str]


@attrs.frozen
class Configuration:
    """Checked settings of a member. `configure` makes them."""

    flags: tuple[str, ...] = attrs.field(repr=False)
    """The same as arguments of `trine serve`. They may have a join token."""
    name: str
    data_dir: str


def configure(**flags: Value) -> Configuration:
    """Check the settings of a member, named as the flags of `trine serve`, with `_` for `-`.

    Durations are text, as "5s"; a list is joined with commas. Nothing is written, and the machine
    is checked only when the member starts. Raises ConfigError, with every fault.
    """
    words = tuple(f"--{name.replace('_', '-')}={_text(name, each)}" for name, each in flags.items())
    config = config_of(settings_of(words))
    return Configuration(words, config.name, config.data_dir)


def settings_of(flags: Sequence[str]) -> Settings:
    """Return the settings of flags, or of the file that they name. Raises ConfigError."""
    try:
        return gather(read_arguments(flags, ALL_FLAGS), {}, read_text)
    except (ArgumentError, ConfigFileError) as fault:
        raise ConfigError([str(fault)]) from fault


def config_of(settings: Settings) -> Config:
    """Return the values of settings; no file changes. Raises ConfigError."""
    if uses_tokens(settings):
        from server.trust.settings import configure_with_tokens

        return configure_with_tokens(settings)
    return read_config(settings, host=socket.gethostname())


def _text(name: str, value: Value | None) -> str:
    if value is None:
        raise ConfigError([f"{name}=None: give a value, or leave the setting out."])
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, str | int | float):
        return str(value)
    return ",".join(value)
