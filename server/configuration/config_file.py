"""Reads the file of `--config-file`: settings by name in YAML or JSON, in etcd's format.

Rule: this file finds the text and the line of each setting, and does not interpret it. Every scalar
is read as the text in the file (`no` is not converted to false, nor `1e3` to a number). An unknown
key with a value, or a key with two values, is an error that names its line.

As in etcd, the blocks `client-transport-security` and `peer-transport-security` contain the TLS
settings for clients and for peers, and `socket-options` and `discovery-config` the flags with these
prefixes. Durations are whole nanoseconds, as in etcd, or Go's text.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import yaml
from attrs import define, field

from net.observe.excerpts import excerpt
from server.configuration.arguments import ConfigFileError, Setting, shown
from server.configuration.flags import Flag, nearest
from server.configuration.text_file import TextFileError
from server.configuration.yaml_file import document

_BLOCKS: Final[Mapping[str, Mapping[str, str]]] = {
    "client-transport-security": {
        "cert-file": "cert-file",
        "key-file": "key-file",
        "client-cert-file": "client-cert-file",
        "client-key-file": "client-key-file",
        "client-cert-auth": "client-cert-auth",
        "trusted-ca-file": "trusted-ca-file",
        "auto-tls": "auto-tls",
        "crl-file": "client-crl-file",
        "allowed-hostname": "client-cert-allowed-hostname",
        "allowed-hostnames": "client-cert-allowed-hostname",
    },
    "peer-transport-security": {
        "cert-file": "peer-cert-file",
        "key-file": "peer-key-file",
        "client-cert-file": "peer-client-cert-file",
        "client-key-file": "peer-client-key-file",
        "client-cert-auth": "peer-client-cert-auth",
        "trusted-ca-file": "peer-trusted-ca-file",
        "auto-tls": "peer-auto-tls",
        "crl-file": "peer-crl-file",
        "allowed-cn": "peer-cert-allowed-cn",
        "allowed-hostname": "peer-cert-allowed-hostname",
        "skip-client-san-verification": "peer-skip-client-san-verification",
    },
    "socket-options": {
        "reuse-port": "socket-reuse-port",
        "reuse-address": "socket-reuse-address",
    },
    "discovery-config": {"token": "discovery-token", "endpoints": "discovery-endpoints"},
}
_DROPPED: Final = frozenset(
    {"ca-file", "log-output", "log-package-levels", "peer-client-cert-auth"}
)
"""Keys of etcd 3.3's sample that etcd ignores today, at least where Trine does not know them."""
_FAULTS_MAX: Final = 20
_UNSET: Final = ("", "~", "null")
_ORIGIN_CHARACTERS_MAX: Final = 400


def read_config_file(
    text: str, path: str, flags: Mapping[str, Flag], *, skipped: list[str] | None = None
) -> dict[str, Setting]:
    """Return the settings a configuration file gives, by name.

    `skipped` gets the name and line of each key that has no effect. Raises ConfigFileError, with a
    line for each fault.
    """
    try:
        root = document(text, path)
    except TextFileError as fault:
        raise ConfigFileError(str(fault)) from fault
    if root is None:
        return {}
    if not isinstance(root, yaml.MappingNode):
        raise ConfigFileError(f"{path} contains no settings: write one a line, as name: value.")
    reading = _Reading(path, flags, [] if skipped is None else skipped)
    reading.read(root, {name: name for name in flags if name != "config-file"}, is_top=True)
    if reading.faults:
        raise ConfigFileError("\n".join(reading.faults[:_FAULTS_MAX]))
    return reading.settings


@define
class _Reading:
    """The settings and the faults of one file."""

    path: str
    flags: Mapping[str, Flag]
    skipped: list[str]
    settings: dict[str, Setting] = field(factory=dict[str, Setting])
    faults: list[str] = field(factory=list[str])

    def read(self, mapping: yaml.MappingNode, names: Mapping[str, str], *, is_top: bool) -> None:
        """Read the file or one block, whose keys stand for the flags in `names`."""
        seen: dict[str, yaml.Node] = {}
        for key, node in mapping.value:
            if len(self.faults) >= _FAULTS_MAX:
                return
            place = _place(self.path, key)
            if not isinstance(key, yaml.ScalarNode):
                self.faults.append(f"{place}: the name of a setting must be text.")
            elif key.value not in seen:
                seen[key.value] = node
                try:
                    self._read_entry(key.value, node, names, is_top=is_top)
                except ConfigFileError as fault:
                    self.faults.append(str(fault))
            elif not isinstance(node, yaml.ScalarNode) or node.value != seen[key.value].value:
                self.faults.append(f"{place}: {excerpt(key.value)} is given twice.")

    def _read_entry(
        self, name: str, node: yaml.Node, names: Mapping[str, str], *, is_top: bool
    ) -> None:
        if is_top and name in _BLOCKS:
            if isinstance(node, yaml.MappingNode):
                self.read(node, _BLOCKS[name], is_top=False)
            elif not _is_unset(node):
                raise ConfigFileError(f"{_place(self.path, node)}: {name} needs settings below it.")
        elif name in names:
            _add(self.settings, names[name], node, self.path, flag=self.flags[names[name]])
        elif name in _DROPPED or _is_unset(node):
            self.skipped.append(f"{excerpt(name)} ({_place(self.path, node)})")
        else:
            raise ConfigFileError(_unknown(name, self.flags if is_top else names, self.path, node))


def _is_unset(node: yaml.Node) -> bool:
    is_plain = isinstance(node, yaml.ScalarNode) and node.style is None
    return is_plain and node.value.lower() in _UNSET


def _add(
    settings: dict[str, Setting],
    name: str,
    node: yaml.Node,
    path: str,
    *,
    flag: Flag,
) -> None:
    if isinstance(node, yaml.SequenceNode):
        items = [item for item in node.value if isinstance(item, yaml.ScalarNode)]
        if len(items) != len(node.value):
            raise ConfigFileError(f"{_place(path, node)}: {name} must be a list of plain values.")
        text = ",".join(item.value for item in items)
    elif isinstance(node, yaml.ScalarNode):
        if _is_unset(node):
            return
        text = _as_flag_text(node.value, flag)
    else:
        raise ConfigFileError(f"{_place(path, node)}: {name} takes one value, not settings.")
    quoted = excerpt(shown(name, text), _ORIGIN_CHARACTERS_MAX)
    settings[name] = Setting(text, f"{name}: {quoted} ({_place(path, node)})")


def _as_flag_text(text: str, flag: Flag) -> str:
    if flag.kind == "duration" and text.isdecimal():
        return f"{text}ns"
    if flag.kind == "bool":
        return {"yes": "true", "on": "true", "no": "false", "off": "false"}.get(text.lower(), text)
    return text


def _unknown(name: str, known: Mapping[str, object], path: str, node: yaml.Node) -> str:
    name = excerpt(name)
    near = nearest(name, known)
    hint = f' Did you mean "{near}"?' if near is not None and near != name else ""
    return f'{_place(path, node)}: no such setting: "{name}".{hint}'


def _place(path: str, node: yaml.Node) -> str:
    return f"{path} line {node.start_mark.line + 1}"
