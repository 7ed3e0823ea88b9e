"""Short texts for the values in a fuzzer's trace, and for the difference of two values."""

import re
from collections.abc import Iterator, Mapping, Sequence, Set
from enum import Enum
from functools import partial
from typing import Final, cast

from google.protobuf.message import Message

from core.model.records import Version

_BYTES_MAX: Final = 24
_ITEMS_MAX: Final = 6
_DEPTH_MAX: Final = 7
"""A stream and its watchers refer to each other."""
_SHORT: Final = 40
"""Values whose texts are no longer than this are shown whole in a difference."""
_ADDRESS: Final = re.compile(r" at 0x[0-9a-f]+")


def shown(value: object, depth: int = _DEPTH_MAX) -> str:
    """Return a value in one line, without fields that have their defaults. Long ones are cut."""
    inner = partial(shown, depth=depth - 1)
    if depth < 0:
        return "…"
    if isinstance(value, Version):
        what = " deleted" if value.is_tombstone else f"={shown(value.value)}"
        return f"{shown(value.key)}{what} @{value.mod}"
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, bytes) and len(value) > _BYTES_MAX:
        return f"{value[:8]!r}…({len(value)} bytes)"
    if (fields := _given_fields(value)) is not None:
        listed = ", ".join(f"{name}={inner(each)}" for name, each in fields)
        return f"{type(value).__name__}({listed})"
    if isinstance(value, Mapping):
        pairs = cast(Mapping[object, object], value).items()
        return "{" + _listed([f"{inner(key)}: {inner(each)}" for key, each in pairs]) + "}"
    if isinstance(value, Set):
        return "{" + _listed(sorted(map(inner, cast(Set[object], value)))) + "}"
    if (items := _items(value)) is not None:
        return "[" + _listed(list(map(inner, items))) + "]"
    return without_addresses(" ".join(repr(value).split()))


def without_addresses(text: str) -> str:
    """Return a text without the addresses of objects, which differ between processes."""
    return _ADDRESS.sub("", text)


def difference(what: str, found: object, due: object) -> str:
    """Say where two unequal values first differ, and how."""
    texts = shown(found), shown(due)
    if max(map(len, texts)) > _SHORT or texts[0] == texts[1]:
        for step, own, other in _parts(found, due):
            if own != other:
                return difference(what + step, own, other)
        if (odd := _odd_items(found, due)) is not None:
            return f"{what}: {odd}"
    return f"{what}: found {texts[0]:.400}, expected {texts[1]:.400}"


def _given_fields(value: object) -> list[tuple[str, object]] | None:
    """Return the fields of a record that differ from their defaults; None for other values."""
    if isinstance(value, Message):
        return [(field.name, each) for field, each in value.ListFields()]
    # A subclass of an attrs class has its own text.
    if declared := vars(type(value)).get("__attrs_attrs__"):
        fields = [each for each in declared if each.repr]
        values = [(each.name, getattr(value, each.name), each.default) for each in fields]
        return [(name, each) for name, each, default in values if each != default]
    if (names := getattr(value, "_fields", None)) is None:
        return None
    defaults: Mapping[str, object] = getattr(value, "_field_defaults", {})
    pairs: list[tuple[str, object]] = [(name, getattr(value, name)) for name in names]
    return [(name, each) for name, each in pairs if name not in defaults or each != defaults[name]]


def _field_names(value: object) -> Sequence[str]:
    if isinstance(value, Message):
        return [field.name for field in value.DESCRIPTOR.fields]
    if declared := getattr(value, "__attrs_attrs__", None):
        return [each.name for each in declared if each.eq]
    return getattr(value, "_fields", ())


def _items(value: object) -> Sequence[object] | None:
    if isinstance(value, Sequence) and not isinstance(value, str | bytes | range):
        return list(cast(Sequence[object], value))
    return None


def _listed(texts: Sequence[str]) -> str:
    more = [f"… {len(texts) - _ITEMS_MAX} more"] if len(texts) > _ITEMS_MAX else []
    return ", ".join((*texts[:_ITEMS_MAX], *more))


def _parts(found: object, due: object) -> Iterator[tuple[str, object, object]]:
    """Yield the parts that both values have, each with the way to it."""
    names, own, other = _field_names(found), _items(found), _items(due)
    if names and type(found) is type(due):
        yield from ((f".{name}", getattr(found, name), getattr(due, name)) for name in names)
    elif own is not None and other is not None and not (names and _field_names(due)):
        names = names or _field_names(due)
        if not names and len(own) != len(other) and _odd_items(found, due):
            return
        for at, pair in enumerate(zip(own, other, strict=False)):
            yield f".{names[at]}" if names else f"[{at}]", *pair
    elif isinstance(found, Mapping) and isinstance(due, Mapping):
        one, two = cast(Mapping[object, object], found), cast(Mapping[object, object], due)
        yield from ((f"[{shown(key)}]", one[key], two[key]) for key in one if key in two)


def _odd_items(found: object, due: object) -> str | None:
    """Name the items that only one of two collections has; None if there are none."""
    if isinstance(found, bytes) and isinstance(due, bytes):
        pairs = zip(found, due, strict=False)
        at = next((at for at, (a, b) in enumerate(pairs) if a != b), min(len(found), len(due)))
        return f"from byte {at} found {shown(found[at:])}, expected {shown(due[at:])}"
    own, other = _members(found), _members(due)
    if own is None or other is None:
        return None
    odd = (
        ("lacks", [each for each in other if each not in own]),
        ("should not have", [each for each in own if each not in other]),
    )
    return "; ".join(f"{verb} {shown(some)}" for verb, some in odd if some) or None


def _members(value: object) -> Sequence[object] | None:
    if isinstance(value, Mapping):
        return list(cast(Mapping[object, object], value).items())
    if isinstance(value, Set):
        return sorted(cast(Set[object], value), key=shown)
    return None if _field_names(value) else _items(value)
