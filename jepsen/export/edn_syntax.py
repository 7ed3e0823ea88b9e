"""Reads and writes EDN, the format of Jepsen's tools, as far as histories need it.

Keywords are `Keyword`; maps, vectors, strings, integers, true, false and nil are Python's values.
`read` returns exactly what `written` was given.
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Final, NoReturn, TypeAlias, cast

from attrs import define

Edn: TypeAlias = "bool | int | str | Keyword | Sequence[Edn] | Mapping[Edn, Edn] | None"


class Keyword(str):
    """A keyword without its colon."""

    __slots__ = ()


def written(value: Edn) -> str:
    """Return a value as EDN on one line."""
    match value:
        case None:
            return "nil"
        case bool():
            return "true" if value else "false"
        case Keyword():
            return f":{value}"
        case int():
            return str(value)
        case str():
            # JSON's string escapes are valid in EDN, \uXXXX included.
            return json.dumps(value, ensure_ascii=True)
        case Mapping():
            inner = ", ".join(f"{written(key)} {written(each)}" for key, each in value.items())
            return f"{{{inner}}}"
        case Sequence():
            return f"[{' '.join(written(each) for each in value)}]"


_TOKEN: Final = re.compile(r'[\s,]*("(?:\\.|[^"\\])*"|[{}\[\]]|[^\s,{}\[\]"]+)')


def read(text: str) -> Edn:
    """Return the only value in a text.

    Raises ValueError for anything that `written` never writes.
    """
    tokens = _Tokens(text)
    value = tokens.value(tokens.take())
    if tokens.rest():
        _refuse(f"more than one value: {tokens.rest():.60}")
    return value


_FOREIGN: Final = re.compile(r'"(?:\\.|[^"\\])*"|#\{|[()]|;.*|[^\s,{}\[\]()";]+')


def read_foreign(text: str) -> Edn:
    """Return the only value in a line that another tool wrote; None for a line without one.

    Lists become vectors, tags and comments are dropped, and other atoms become keywords. Raises
    ValueError, also for a set.
    """
    plain = _FOREIGN.sub(_plain, text)
    try:
        return read(plain) if plain.strip() else None
    except TypeError:
        _refuse("a map has a collection as a key")


def _plain(match: re.Match[str]) -> str:
    token = match[0]
    if re.fullmatch(r'[":].*|-?\d+|nil|true|false|#\{', token):
        return token
    return {"(": "[", ")": "]", "#": "", ";": ""}.get(token[0], f":{token}")


@define
class _Tokens:
    text: str
    at: int = 0

    def take(self) -> str:
        match = _TOKEN.match(self.text, self.at)
        if match is None:
            _refuse(f"cut short: {self.text:.60}")
        self.at = match.end()
        return match[1]

    def rest(self) -> str:
        return self.text[self.at :].strip()

    def value(self, token: str) -> Edn:
        if token == "[":
            return self._until("]")
        if token == "{":
            items = self._until("}")
            if len(items) % 2:
                _refuse("a map with a key and no value")
            return dict(zip(items[::2], items[1::2], strict=True))
        if token.startswith('"'):
            return cast(str, json.loads(token))
        if token.startswith(":"):
            return Keyword(token[1:])
        if token in ("nil", "true", "false"):
            return {"nil": None, "true": True, "false": False}[token]
        if re.fullmatch(r"-?\d+", token):
            return int(token)
        return _refuse(f"not read here: {token:.60}")

    def _until(self, end: str) -> list[Edn]:
        items: list[Edn] = []
        while (token := self.take()) != end:
            items.append(self.value(token))
        return items


def _refuse(why: str) -> NoReturn:
    raise ValueError(f"EDN: {why}")
