"""Selects the source of each setting: command line, environment, default, or configuration file.

Rule: this file only decides between sources. A flag overrides its environment variable, as in etcd.
If a configuration file is named (by flag or ETCD_CONFIG_FILE), only the file counts, as in etcd; a
notice names each setting that is ignored because of it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Final

import attrs

from net.observe.excerpts import excerpt
from server.configuration.arguments import ConfigFileError, Setting, shown
from server.configuration.flags import SECTIONS, Flag, by_name, nearest, variable
from server.configuration.ignored_flags import INERT_SECTIONS, REFUSED_SECTION
from server.configuration.text_file import TextFileError

ALL_SECTIONS: Final = (*SECTIONS, *INERT_SECTIONS, REFUSED_SECTION)
ALL_FLAGS: Final = by_name(flag for section in ALL_SECTIONS for flag in section.flags)
_SKIPPED_CHARACTERS_MAX: Final = 2_000


@attrs.frozen
class Notice:
    """A log line from before the log was opened."""

    message: str
    fields: Mapping[str, str]


@attrs.frozen
class Settings:
    """The text of every setting that was given, by the name that was used."""

    given: Mapping[str, Setting]
    notices: tuple[Notice, ...] = ()

    def differences(self, other: Settings) -> list[str]:
        """Return the names of the settings that `other` adds, lacks, or gives another text."""
        own, others = (
            {(name, setting.text) for name, setting in each.given.items()} for each in (self, other)
        )
        return sorted({name for name, _ in own ^ others})


def gather(
    arguments: Mapping[str, Setting],
    environment: Mapping[str, str],
    read_file: Callable[[str], str],
) -> Settings:
    """Return the effective settings. `read_file` raises OSError or TextFileError.

    Raises ConfigFileError.
    """
    from_environment = _read_environment(environment)
    file = arguments.get("config-file", from_environment.get("config-file"))
    if file is None or not file.text:
        return _merged(arguments, from_environment, environment)
    try:
        text = read_file(file.text)
    except OSError as fault:
        raise ConfigFileError(f"{file.origin}: cannot read it: {fault.strerror}.") from fault
    except TextFileError as fault:
        raise ConfigFileError(f"{file.origin}: {fault}") from fault
    # Imported here, so that a start without a configuration file does not wait for PyYAML.
    from server.configuration.config_file import read_config_file

    skipped: list[str] = []
    settings = read_config_file(text, file.text, ALL_FLAGS, skipped=skipped)
    beside = {**from_environment, **arguments}
    # These are given for one start. A member that ignored its token would found its own cluster.
    once = [name for name in ("join", "restore", "allow-weaker-protection") if name in beside]
    settings = {**settings, **{name: beside.pop(name) for name in once}}
    ignored = sorted(beside.items())
    notices = tuple(
        Notice(
            "setting ignored: a configuration file is given, and it replaces flags and "
            "environment variables",
            {"setting": setting.origin, "config_file": file.text},
        )
        for name, setting in ignored
        if name != "config-file"
    )
    if skipped:
        keys = {"settings": excerpt(", ".join(skipped), _SKIPPED_CHARACTERS_MAX)}
        notices += (Notice("settings without effect, as in etcd: remove them", keys),)
    if not settings:
        fields = {"config_file": file.text}
        notices += (Notice("the configuration file is empty: using all defaults", fields),)
    return Settings(settings, notices)


def _merged(
    arguments: Mapping[str, Setting],
    from_environment: Mapping[str, Setting],
    environment: Mapping[str, str],
) -> Settings:
    on_command_line = {ALL_FLAGS[name] for name in arguments}
    kept = {
        name: setting
        for name, setting in from_environment.items()
        if ALL_FLAGS[name] not in on_command_line
    }
    shadowed = tuple(
        Notice(
            "environment variable ignored: the command line sets the same option",
            {"setting": setting.origin, "flag": f"--{name}"},
        )
        for name, setting in sorted(from_environment.items())
        if name not in kept
    )
    given = {**kept, **arguments}
    return Settings(given, (*shadowed, *_unknown_variables(environment)))


def _read_environment(environment: Mapping[str, str]) -> dict[str, Setting]:
    """Return the settings in the environment; an empty variable sets nothing, as in etcd."""
    settings: dict[str, Setting] = {}
    for name, flag in ALL_FLAGS.items():
        key = variable(flag, name)
        # `docker --env-file` keeps the carriage returns of Windows line endings.
        value = environment.get(key, "").removesuffix("\r")
        if value:
            settings[name] = Setting(value, f"{key}={shown(name, value)}")
    return settings


def _unknown_variables(environment: Mapping[str, str]) -> Iterator[Notice]:
    known = {variable(flag, name) for name, flag in ALL_FLAGS.items()}
    for key in sorted(environment):
        if key.startswith(("ETCD_", "TRINE_")) and key not in known:
            near = nearest(key.partition("_")[2], ALL_FLAGS)
            hint = {"nearest": f"--{near}"} if near is not None else {}
            yield Notice("unrecognized environment variable", {"variable": key, **hint})


def flag_of(name: str) -> Flag:
    """Return the flag that answers to `name`."""
    return ALL_FLAGS[name]
