"""Divides the seeds of a batch between machines."""

import re
from typing import NamedTuple


class Shard(NamedTuple):
    """One of `total` parts of a batch. `place` counts from 0, as Kubernetes' Indexed Jobs do."""

    place: int = 0
    total: int = 1

    def __str__(self) -> str:
        return f"{self.place}/{self.total}"

    def has(self, number: int) -> bool:
        """Whether the shard runs a batch's seed, by its number in the batch."""
        return place_of(number, self.total) == self.place


def place_of(number: int, total: int) -> int:
    """Return the shard of a batch's seed, by its number in the batch."""
    # Tier and scenario depend on remainders of the seed. The shift after each `total` seeds keeps
    # the expensive ones from falling to one shard.
    return (number + number // total) % total


def shard_of(text: str) -> Shard:
    """Parse "I/N". Raises ValueError."""
    found = re.fullmatch(r"([0-9]{1,6})/([0-9]{1,6})", text)
    if found is None or int(found[1]) >= int(found[2]):
        raise ValueError(f"{text!r:.40} is not I/N with I from 0 to N-1, such as 0/4")
    return Shard(int(found[1]), int(found[2]))
