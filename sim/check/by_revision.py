"""Lists with an item for each revision, also where a history begins at revision 10^9."""

from typing import Any, TypeVar

T = TypeVar("T")


class _Offset(list[T]):
    """A list whose first `offset` items equal the next one, and take no memory."""

    def __init__(self, offset: int, first: T) -> None:
        super().__init__([first])
        self._offset = offset

    def __len__(self) -> int:
        return self._offset + super().__len__()

    def __getitem__(self, rev: Any) -> Any:  # The overloads of a list include slices.
        return super().__getitem__(max(0, int(rev) - self._offset))

    def __setitem__(self, rev: Any, item: Any) -> None:
        super().__setitem__(max(0, int(rev) - self._offset), item)


def up_to(rev: int, item: T) -> list[T]:
    """Return a list with this item for the revisions from 0 to `rev`.

    For a revision above 1, use only indexes, `len`, `append`, `extend` and `pop`.
    """
    return [item, item] if rev == 1 else _Offset(rev, item)
