"""Text from a file, as a message may quote it: short, on one line, without control characters."""

from typing import Final

from net.store.escaping import escaped

_CHARACTERS_MAX: Final = 80


def excerpt(text: str | bytes, characters_max: int = _CHARACTERS_MAX) -> str:
    """Return a text with escapes; of a longer one only both ends, with dots between them."""
    if len(text) <= characters_max:
        return escaped(text)
    half = characters_max // 2
    return f"{escaped(text[:half])}...{escaped(text[-half:])}"
