"""Draws the body of a request: ordinary in most fields, and extreme in one.

A request that is odd everywhere fails the first check. So one path, the focus, gets the extreme,
and other fields get one only now and then.
"""

from collections.abc import Sequence
from random import Random

from attrs import define, field as attribute

from tests.entrances import decoys, extremes, statements, vocabulary
from tests.entrances.catalogue import Entrance, Protocol
from tests.entrances.extremes import Kind
from tests.entrances.scene import Scene
from tests.entrances.shapes import Field, Path, Type, cycles, paths
from tests.entrances.syntaxes import SERIAL, UNKNOWN, Json, Protobuf, Syntax

_STRINGS = (Type.BYTES, Type.TEXT)
_SUITED = {
    Kind.HUGE: _STRINGS,
    Kind.TEXT: _STRINGS,
    Kind.DIGITS: (Type.TEXT, Type.NUMBER, Type.ENUM),
    Kind.NUMBERS: (Type.NUMBER, Type.TEXT),
    Kind.ENUMS: (Type.ENUM,),
    Kind.WIDE: tuple(Type),
    Kind.DEEP: tuple(Type),
    Kind.MISTYPED: tuple(Type),
}
_DEPTH_MAX = 5
"""Of messages that are nested by chance."""


def body(
    seed: float,
    scene: Scene,
    entrance: Entrance,
    kind: Kind | None,
    magnitude: int = 0,
    noise: Sequence[Kind] = (),
) -> bytes:
    """Return one message. With one seed, messages differ in the magnitude alone.

    `noise`: the kinds that fields beside the focus may have.
    """
    syntax = Protobuf() if entrance.protocol is Protocol.GRPC else Json()

    def drawn(magnitude: int) -> bytes:
        return _Draw(Random(seed), scene, entrance, syntax, kind, magnitude, noise).whole()

    if kind is not Kind.HUGE:
        return drawn(magnitude)
    # Limits count the whole message, so the other fields are taken off the huge one.
    data = drawn(magnitude)
    excess = len(data) - magnitude
    is_exact = isinstance(syntax, Protobuf) and 0 < excess < magnitude
    return drawn(magnitude - excess) if is_exact else data


def suits(kind: Kind, entrance: Entrance) -> bool:
    """Whether an entrance has a field that is made for this kind."""
    if kind in (Kind.DEEP, Kind.BUSHY):
        return bool(cycles(entrance.fields)) or entrance.group == "SQL"
    if kind is Kind.WIDE:
        has_list = any(path[-1].is_repeated for path in paths(entrance.fields))
        return has_list or entrance.takes_stream
    return any(path[-1].type in _SUITED.get(kind, ()) for path in paths(entrance.fields))


@define
class _Draw:
    chance: Random
    scene: Scene
    entrance: Entrance
    syntax: Syntax
    kind: Kind | None
    magnitude: int
    noise: Sequence[Kind]
    _is_distinct: bool = False
    """Whether the keys and URLs drawn now differ in each copy."""
    _strings: dict[str, list[bytes]] = attribute(factory=dict)

    def whole(self) -> bytes:
        fields, chance = self.entrance.fields, self.chance
        loops = cycles(fields)
        if self.kind is Kind.DAMAGED:
            # Damage could turn an address or a path into another one.
            safe = [each for each in fields if each.name not in ("peerURLs", "statement")]
            return extremes.damaged(chance, self._message(safe))
        if loops and self.kind is Kind.BUSHY:
            made = self._bushy(chance.choice((loops[0], *loops)))
        elif loops and self.kind is Kind.DEEP and chance.random() < 0.85:
            made = self._deep(chance.choice((loops[0], *loops)))
        else:
            made = self._message(fields, self._focus())
        return self.syntax.numbered(made)

    def _focus(self) -> Path:
        if self.kind not in _SUITED:
            return ()
        every = list(paths(self.entrance.fields))
        suited = [path for path in every if path[-1].type in _SUITED[self.kind]]
        lists = [path for path in every if path[-1].is_repeated]
        if self.kind is Kind.WIDE and lists and self.chance.random() < 0.8:
            suited = lists
        if self.kind in extremes.SWEPT and (not suited or self.chance.random() < 0.1):
            return (UNKNOWN,)
        return self.chance.choice(suited) if suited else ()

    def _message(self, fields: list[Field], focus: Path = (), depth: int = 0) -> bytes:
        chance, syntax = self.chance, self.syntax
        first = focus[0] if focus else None
        choices = [each for each in fields if each.is_choice]
        chosen = first if first in choices else choices and chance.choice([choices[0], *choices])
        members = []
        for field in [*fields, UNKNOWN] if first is UNKNOWN else fields:
            if field is first and len(focus) > 1:
                inner = self._message(field.fields, focus[1:], depth + 1)
                members.append(syntax.member(field, [inner]))
            elif field is first:
                members.append(self._extreme(field, self.kind, depth))
            elif field is chosen or (not field.is_choice and self._is_present(field, depth)):
                members.append(self._ordinary(field, depth))
        return syntax.message(members)

    def _is_present(self, field: Field, depth: int) -> bool:
        if field.type is Type.MESSAGE and depth >= _DEPTH_MAX:
            return False
        share = 0.4 if field.name in ("range_end", "value", "database") else 0.15
        if field.name == "lease" and self.entrance.group in ("Lock", "Election"):
            share = 0.8
        return self.chance.random() < (0.97 if field.name in vocabulary.NEEDED else share)

    def _ordinary(self, field: Field, depth: int) -> bytes:
        odd = [kind for kind in self.noise if field.type in _SUITED.get(kind, ())]
        if odd and self.chance.random() < 0.15:
            return self._extreme(field, self.chance.choice(odd), depth)
        count = self.chance.choice((1, 1, 1, 2, 3)) if field.is_repeated else 1
        return self.syntax.member(field, [self._value(field, depth) for _ in range(count)])

    def _value(self, field: Field, depth: int) -> bytes:
        chance, scene, syntax = self.chance, self.scene, self.syntax
        match field.type:
            case Type.MESSAGE:
                return self._message(field.fields, (), depth + 1)
            case Type.BOOL:
                return syntax.truth(chance.random() < 0.8)
            case Type.ENUM:
                return syntax.number(chance.choice(field.known))
            case Type.NUMBER:
                return syntax.number(vocabulary.number(chance, scene, self.entrance, field))
        return self._written(field, self._string(field))

    def _string(self, field: Field) -> bytes:
        chance, scene, drawn = self.chance, self.scene, self._strings
        match field.name:
            case "peerURLs":
                return decoys.url(chance, scene, is_distinct=self._is_distinct)
            case "statement":
                return statements.statement(chance, scene.directory, is_extreme=False)
            case "signature":
                key, secret = (drawn.get(name, [b""])[0] for name in ("key", "secret"))
                return vocabulary.signature(key, secret, drawn.get("peerURLs", []))
            case "key" if self._is_distinct:
                return b"a/k" + SERIAL
        return vocabulary.string(chance, scene, self.entrance, field)

    def _written(self, field: Field, value: bytes) -> bytes:
        self._strings.setdefault(field.name, []).append(value)
        return self.syntax.string(field, value)

    def _extreme(self, field: Field, kind: Kind | None, depth: int) -> bytes:
        chance, syntax = self.chance, self.syntax
        if kind is Kind.MISTYPED:
            return syntax.mistyped(chance, field)
        if field.name == "statement":
            return syntax.member(field, [self._written(field, self._statement(kind))])
        if kind is Kind.DEEP:
            return syntax.nothing_nested(chance, field, self.magnitude)
        if kind is Kind.WIDE:
            values = self._elements(field, depth)
            return syntax.member(field, values, self._fitting(self.magnitude, values))
        if field.type in _STRINGS:
            return syntax.member(field, [self._written(field, self._odd_string(field, kind))])
        if kind is Kind.DIGITS and isinstance(syntax, Json):
            digits = chance.choice(extremes.DIGITS)
            return syntax.member(field, [chance.choice((b'"%s"', b'"%s"', b"%s")) % digits])
        numbers = extremes.ENUMS if field.type is Type.ENUM else extremes.NUMBERS
        return syntax.member(field, [syntax.number(chance.choice(numbers))])

    def _odd_string(self, field: Field, kind: Kind | None) -> bytes:
        chance = self.chance
        if kind is Kind.HUGE:
            odd = b"a" + extremes.filling(chance, self.magnitude - 1)
        elif (missed := vocabulary.near_miss(chance, field)) and chance.random() < 0.7:
            return missed
        elif kind is Kind.NUMBERS:
            odd = chance.choice((b"%d", b"%x")) % chance.choice(extremes.NUMBERS)
        else:
            odd = chance.choice(extremes.DIGITS if kind is Kind.DIGITS else extremes.TEXTS)
        if field.name == "peerURLs":
            return decoys.url(chance, self.scene, odd)
        return self._string(field) + odd if chance.random() < 0.3 else odd

    def _statement(self, kind: Kind | None) -> bytes:
        chance = self.chance
        match kind:
            case Kind.DEEP:
                return statements.deep(chance, self.magnitude)
            case Kind.WIDE:
                return statements.wide(chance, self.magnitude)
            case Kind.HUGE:
                return statements.quoting(chance, extremes.filling(chance, self.magnitude))
            case Kind.TEXT | Kind.DIGITS if chance.random() < 0.5:
                return statements.quoting(chance, chance.choice(extremes.TEXTS + extremes.DIGITS))
        return statements.statement(chance, self.scene.directory, is_extreme=True)

    def _elements(self, field: Field, depth: int) -> list[bytes]:
        """Return one element to repeat: an empty one, or one with the same or with its own keys."""
        if field.type is Type.MESSAGE and self.chance.random() < 0.1:
            return [self.syntax.message([])]
        self._is_distinct = self.chance.random() < 0.6
        # At the greatest depth an element holds no further lists, so it is small and mostly valid.
        value = self._value(field, max(depth, _DEPTH_MAX - 2))
        self._is_distinct = False
        return [value]

    def _fitting(self, count: int, values: Sequence[bytes]) -> int:
        """Return `count`, or as many copies as fit into a request."""
        room = self.chance.choice(self.scene.request_limits) - 200
        return min(count, max(2, room // (sum(map(len, values)) + 4)))

    def _deep(self, cycle: Path) -> bytes:
        beside = self._elements(cycle[0], 0) if self.chance.random() < 0.5 else []
        inner = self._message(self.entrance.fields, (), _DEPTH_MAX - 2)
        depth = self._fitting(self.magnitude, [*beside, b"level"])
        return self.syntax.nested(cycle, inner, depth, beside)

    def _bushy(self, cycle: Path) -> bytes:
        syntax, fan = self.syntax, self.magnitude
        leaves = self.chance.choice([each for each in self.entrance.fields if each.is_repeated])
        made = syntax.message([syntax.member(leaves, self._elements(leaves, 0), fan)])
        room = self.chance.choice(self.scene.request_limits)
        for _ in range(self.chance.choice((1, 2, 3, 20))):
            element = syntax.message([syntax.member(cycle[-1], [made])])
            times = min(fan, room // (len(element) + 5))
            if times < 2:
                break
            made = syntax.message([syntax.member(cycle[0], [element], times)])
        return made
