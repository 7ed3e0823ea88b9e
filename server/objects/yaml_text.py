"""Writes a tree as YAML, in the style of kubectl.

Rule: pure. Text is read back as the same text by readers of YAML 1.1 and 1.2, and the output has no
control character but newline.
"""

import re
from typing import TYPE_CHECKING, Final

import yaml

from server.objects.nodes import Node

if TYPE_CHECKING or not yaml.__with_libyaml__:
    from yaml import SafeDumper as _SafeDumper
else:
    from yaml import CSafeDumper as _SafeDumper

_UNFOLDED: Final = 1 << 30
_NOT_TEXT: Final = re.compile(
    r"(?i)|~|null|y|n|yes|no|on|off|true|false|=|<<|[-+]?\.(?:inf|nan)"
    r"|[-+]?(?:0[box][0-9a-f_]+|[0-9.][0-9_.:]*(?:e[-+]?[0-9]+)?)"
    r"|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:[t ].*)?"
)
"""What some reader of YAML takes for another type, unless it is quoted."""
_DOTTED: Final = re.compile(r"[0-9]*(?:\.[0-9]*){2,}|\.")
"""Addresses and versions, which none takes for a number."""


def as_yaml(node: "Node | bytes") -> str:
    """Return one document, with sorted keys, and a newline at its end. Bytes become `!!binary`."""
    text = _dumped(node, allow_unicode=True)
    # YAML lets characters pass that change the direction of text, or that a terminal hides.
    if not text.replace("\n", "").isprintable():
        text = _dumped(node, allow_unicode=False)
    return text.removesuffix("...\n") if text.endswith("\n...\n") else text


def _dumped(node: object, *, allow_unicode: bool) -> str:
    return yaml.dump(node, Dumper=_Dumper, allow_unicode=allow_unicode, width=_UNFOLDED)


class _Dumper(_SafeDumper):
    def ignore_aliases(self, data: object) -> bool:
        return True


def _text(_dumper: _Dumper, text: str) -> yaml.ScalarNode:
    style = None
    if "\n" in text:
        style = "|"
    elif _NOT_TEXT.fullmatch(text) and not _DOTTED.fullmatch(text):
        style = '"'
    return yaml.ScalarNode("tag:yaml.org,2002:str", text, style=style)


_Dumper.add_representer(str, _text)
