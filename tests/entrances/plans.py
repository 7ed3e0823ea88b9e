"""What a batch turns on, by its seed and number alone.

This is swarm testing: a batch has a few kinds of extreme and a few groups of entrances. A fault
that is easy to reach then ends some batches, not all, and rare combinations come often.
"""

from random import Random

from attrs import frozen

from tests.entrances.catalogue import ENTRANCES, Entrance
from tests.entrances.extremes import Kind

MEMBERS = 3
SERIES = 4
"""Batches that one cluster serves."""
STEPS = 300
"""Requests and sweeps of a batch."""

_USUAL_LIMIT = 1_572_864
_LIMITS = (8_192, 100_000, _USUAL_LIMIT, 5 << 20, 10 << 20, 20 << 20)
_GROUPS = sorted({each.group for each in ENTRANCES})
_SHARES = {"KV": 0.6, "Trust": 0.8, "Maintenance": 0.5, "Auth": 0.5, "Cluster": 0.5, "SQL": 0.5}


@frozen
class Plan:
    """One batch."""

    seed: int
    number: int
    kinds: tuple[Kind, ...]
    groups: tuple[str, ...]
    request_limits: tuple[int, ...]
    """Of each member."""
    flags: tuple[str, ...]
    has_jwt: bool
    is_stocked: bool
    """Whether it begins with thousands of keys and some large values."""
    steps: int = STEPS

    @classmethod
    def of(cls, seed: int, number: int, steps: int = STEPS) -> "Plan":
        """Return the plan of a batch."""
        chance = Random(f"{seed}/{number}")
        kinds = chance.sample(list(Kind), chance.choice((3, 4, 6)))
        groups = [each for each in _GROUPS if chance.random() < _SHARES.get(each, 0.35)]
        if len(groups) < 3:
            groups = sorted({*groups, "KV", "Lease"})
        limits = chance.choice(
            (
                [_USUAL_LIMIT] * MEMBERS,
                [_USUAL_LIMIT] * MEMBERS,
                [chance.choice(_LIMITS)] * MEMBERS,
                chance.sample(_LIMITS, MEMBERS),
            )
        )
        optional = {
            "--strict-reconfig-check=false": 0.7,
            "--max-txn-ops=2000": 0.2,
            "--wire=python": 0.2,
            "--log-level=debug": 0.2,
            "--metrics=extensive": 0.3,
            "--warning-unary-request-duration=1ms": 0.3,
            "--warning-apply-duration=1ms": 0.3,
            "--snapshot-catchup-entries=10": 0.2,
            "--raft-engine=pysyncobj": 0.1,
        }
        flags = [flag for flag, share in optional.items() if chance.random() < share]
        has_jwt, is_stocked = chance.random() < 0.5, chance.random() < 0.4
        flags += ["--client-cert-auth"] * (chance.random() < 0.5)
        return cls(seed, number, tuple(kinds), tuple(groups),
                   tuple(limits), tuple(flags), has_jwt, is_stocked, steps)  # fmt: skip

    def __str__(self) -> str:
        words = [" ".join(kind.name.lower() for kind in self.kinds), " ".join(self.groups)]
        words += ["JWT" if self.has_jwt else "users"] * self.has_users
        words += ["joined by tokens"] * self.has_tokens
        return f"batch {self.number}: {'; '.join(words)}"

    @property
    def has_users(self) -> bool:
        """Whether auth is enabled."""
        return self.number % 2 == 1

    @property
    def has_tokens(self) -> bool:
        """Whether members join by tokens, and so use TLS."""
        return self.number // SERIES % 3 == 1

    @property
    def has_tour(self) -> bool:
        """Whether it begins with an ordinary request to every entrance."""
        return self.number % SERIES == 0

    @property
    def is_last(self) -> bool:
        """Whether it is the last of its cluster, and so ends with the removal of a member."""
        return self.number % SERIES == SERIES - 1

    @property
    def entrances(self) -> list[Entrance]:
        """All that its cluster has."""
        return [each for each in ENTRANCES if self.has_tokens or not each.needs_tokens]
