"""A life as data: how a cluster is founded, and the steps that its operator takes.

    found way=flags members=3 tls backups
    lose_volume member=1 hurried
    outage how=leader

Rule: every sequence of steps is valid. `member` counts around the members of that moment, and a
step that does not fit the cluster is skipped. So any step can be left out, which shrinking needs.
"""

from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import Final

from attrs import frozen


class Way(StrEnum):
    """How a cluster is founded."""

    FLAGS = "flags"
    """All members start at once, with the same `--initial-cluster`."""
    GROWN = "grown"
    """One member starts alone and the others are added, as kubeadm does it."""
    TOKENS = "tokens"
    DQLITE = "dqlite"


USUAL: Final = "usual"
"""The variant of a step that follows the manual."""

VARIANTS: Final[Mapping[str, tuple[str, ...]]] = {
    "grow": (USUAL, "learner", "add_left_out", "add_repeated", "replicas"),
    "shrink": (USUAL, "while_down", "restarted_afterwards"),
    "replace": (USUAL, "same_address"),
    "readdress": (USUAL, "update_left_out"),
    "roll": (USUAL, "killed", "volumes_lost"),
    "outage": (USUAL, "leader", "all"),
    "lose_volume": (USUAL, "unmounted", "majority", "majority_unmounted"),
    "exchange_volumes": (USUAL,),
    "copy_volumes": (USUAL, "started_early"),
    "damage": ("zeroed", "cut", "journal_deleted"),
    "put_back": (USUAL, "all"),
    "back_up": (USUAL,),
    "prune": (USUAL,),
    "restore": (
        USUAL, "latest", "repeated", "interrupted", "left_out", "at_start", "volumes_lost",
        "tls_forgotten",
    ),
    "recover": (USUAL, "interrupted", "repeated", "force_new_cluster"),
    "take_over": (USUAL,),
    "rotate": ("keys", "certificates"),
    "undo": (USUAL,),
    "upgrade": (USUAL,),
}  # fmt: skip
"""Each kind of step with its variants; the first is the default."""

MEMBERS_MAX: Final = 5
_SWITCHES: Final = ("tls", "encrypted", "backups", "old_release")


class LifeError(ValueError):
    """A mistake in the text of a life; the message has its line and the valid choices."""


@frozen
class Founding:
    """The cluster at its beginning."""

    way: Way = Way.FLAGS
    members: int = 3
    tls: bool = False
    """Whether clients need a certificate. With tokens they always do."""
    encrypted: bool = False
    backups: bool = False
    """Whether backups and an archive of changes go to a directory that all members share."""
    old_release: bool = False
    """Whether members run the last release until the step `upgrade`, at a site that has it."""

    def __str__(self) -> str:
        switches = (name for name in _SWITCHES if getattr(self, name))
        return " ".join((f"found way={self.way} members={self.members}", *switches))


@frozen
class Step:
    """One procedure or mishap."""

    kind: str
    how: str = USUAL
    member: int = 0
    is_hurried: bool = False
    """Whether the next step begins as soon as all members pass /readyz, without asking doctor."""

    def __str__(self) -> str:
        words = [self.kind]
        words += [f"how={self.how}"] * (self.how != USUAL)
        words += [f"member={self.member}"] * bool(self.member)
        return " ".join(words + ["hurried"] * self.is_hurried)


@frozen
class Life:
    """A founding and its steps. In the simulator `seed` decides all timing."""

    seed: int
    founding: Founding
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        return "".join(f"{each}\n" for each in (f"seed {self.seed}", self.founding, *self.steps))


def parse(text: str) -> Life:
    """Read what `str` makes of a life. `#` begins a comment. Raises LifeError."""
    seed, founding, steps = 0, Founding(), list[Step]()
    for number, line in enumerate(text.removeprefix("\ufeff").splitlines(), 1):
        kind, *words = line.partition("#")[0].split() or ("",)
        try:
            if kind == "seed":
                seed = _number("seed", " ".join(words))
            elif kind == "found" and steps:
                raise LifeError("found must stand before the first step")
            elif kind == "found":
                founding = _founding(words)
            elif kind:
                steps.append(_step(_one_of("step", kind, VARIANTS), words))
        except LifeError as fault:
            raise LifeError(f"line {number}: {fault}") from None
    return Life(seed, founding, tuple(steps))


def _founding(words: list[str]) -> Founding:
    given = _settings(words, ("way", "members"), _SWITCHES)
    members = _number("members", given.get("members", "3"))
    if not 1 <= members <= MEMBERS_MAX:
        raise LifeError(f"members must be from 1 to {MEMBERS_MAX}, not {members}")
    way = Way(_one_of("way", given.get("way", Way.FLAGS), tuple(Way)))
    return Founding(way, members, *(name in given for name in _SWITCHES))


def _step(kind: str, words: list[str]) -> Step:
    given = _settings(words, ("how", "member"), ("hurried",))
    how = _one_of(f"variant of {kind}", given.get("how", VARIANTS[kind][0]), VARIANTS[kind])
    return Step(kind, how, _number("member", given.get("member", "0")), "hurried" in given)


def _settings(words: list[str], valued: Collection[str], bare: Collection[str]) -> dict[str, str]:
    given: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        _one_of("word", name + equals, (*(f"{each}=" for each in valued), *bare))
        if name in given:
            raise LifeError(f"{name} is given twice")
        given[name] = value
    return given


def _one_of(what: str, word: str, choices: Collection[str]) -> str:
    if word not in choices:
        raise LifeError(f"unknown {what} {word!r}; choose one of: {', '.join(choices)}")
    return word


def _number(name: str, text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 20):
        raise LifeError(f"{name} must be a whole number, not {text!r}")
    return int(text)
