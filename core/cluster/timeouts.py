"""How the time limits between members follow from the election timeout.

An operator raises `--election-timeout` because machines stall for nearly that long. Then no other
limit may take such a machine for dead. Intervals, such as that of pings, do not grow: the other
member may have a shorter limit, or run a release with fixed ones.
"""

from typing import Final

DEFAULT_ELECTION_MS: Final = 1_000
_GROWTH: Final = 3
"""A follower waits up to two election timeouts for its leader. Its link must outlast that."""


def stretched_ms(default_ms: int, election_ms: int) -> int:
    """Return the limit that is `default_ms` at the default election timeout, and never less."""
    return default_ms + _GROWTH * max(0, election_ms - DEFAULT_ELECTION_MS)
