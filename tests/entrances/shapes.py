"""The fields of requests, in one form for protobuf messages and for JSON documents."""

from collections.abc import Iterator
from enum import Enum, auto

from attrs import define, field
from google.protobuf.descriptor import Descriptor, FieldDescriptor


class Type(Enum):
    """What a field holds."""

    MESSAGE = auto()
    BYTES = auto()
    TEXT = auto()
    NUMBER = auto()
    ENUM = auto()
    BOOL = auto()


@define(eq=False)
class Field:
    """One field. `fields` are those of its message, which may contain this field again."""

    name: str
    type: Type
    number: int = 0
    is_repeated: bool = False
    is_choice: bool = False
    """Whether it belongs to the message's oneof."""
    known: tuple[int, ...] = ()
    """The values of its enum."""
    fields: list["Field"] = field(factory=list, repr=False)


Path = tuple[Field, ...]

_TYPES = {
    FieldDescriptor.TYPE_MESSAGE: Type.MESSAGE,
    FieldDescriptor.TYPE_BYTES: Type.BYTES,
    FieldDescriptor.TYPE_STRING: Type.TEXT,
    FieldDescriptor.TYPE_ENUM: Type.ENUM,
    FieldDescriptor.TYPE_BOOL: Type.BOOL,
}
_MADE: dict[str, list[Field]] = {}


def fields_of(message: Descriptor) -> list[Field]:
    """Return the fields of a message: the same list each time."""
    if message.full_name not in _MADE:
        made = _MADE[message.full_name] = []
        made.extend(
            Field(
                each.name,
                _TYPES.get(each.type, Type.NUMBER),
                each.number,
                each.is_repeated,
                each.containing_oneof is not None,
                tuple(each.enum_type.values_by_number) if each.enum_type else (),
                fields_of(each.message_type) if each.message_type else [],
            )
            for each in message.fields
        )
    return _MADE[message.full_name]


def paths(fields: list[Field], above: Path = ()) -> Iterator[Path]:
    """Yield the path to each field, three messages deep."""
    for each in fields:
        yield (*above, each)
        if len(above) < 2:
            yield from paths(each.fields, (*above, each))


def cycles(fields: list[Field]) -> list[Path]:
    """Return the paths by which a message contains itself."""
    return [path for path in paths(fields) if path[-1].fields is fields]
