"""Planted bugs: deliberate faults in the product that the checks must find.

They are never part of production code; `planted` enables one for the duration of a `with` block. A
check proves something only if it finds a bug of this catalogue.
"""

from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from sim.planted.archiving import ARCHIVING
from sim.planted.audit import AUDIT
from sim.planted.batching import BATCHING
from sim.planted.bug import Bug
from sim.planted.compacting import COMPACTING
from sim.planted.converging import CONVERGING
from sim.planted.durability import DURABILITY
from sim.planted.electing import ELECTING
from sim.planted.fields import FIELDS
from sim.planted.forgetting import FORGETTING
from sim.planted.identifying import IDENTIFYING
from sim.planted.leasing import LEASING
from sim.planted.limiting import LIMITING
from sim.planted.liveness import LIVENESS
from sim.planted.native import NATIVE
from sim.planted.parts import PARTS
from sim.planted.permitting import PERMITTING
from sim.planted.raft_rules import RAFT_RULES
from sim.planted.reading import READING
from sim.planted.replicating import REPLICATING
from sim.planted.responses import RESPONSES
from sim.planted.rotting import ROTTING
from sim.planted.safekeeping import SAFEKEEPING
from sim.planted.sharing import SHARING
from sim.planted.small_parts import SMALL_PARTS
from sim.planted.stalling import STALLING
from sim.planted.switching import SWITCHING
from sim.planted.undoing import UNDOING
from sim.planted.watching import WATCHING
from sim.planted.writing import WRITING

_GROUPS: Final = (
    READING, WRITING, NATIVE,
    COMPACTING, WATCHING, LEASING, CONVERGING, DURABILITY, LIVENESS,
    ELECTING, REPLICATING, RESPONSES, FORGETTING, IDENTIFYING, FIELDS,
    PERMITTING, SHARING, AUDIT, PARTS, STALLING, ROTTING, RAFT_RULES, SMALL_PARTS,
    ARCHIVING, BATCHING, LIMITING, UNDOING, SWITCHING, SAFEKEEPING,
)  # fmt: skip

_TWICE: Final = (
    "leader_reads_alone", "any_member_answers_reads", "answers_before_commit",
    "pack_applied_twice_after_a_snapshot", "install_skips_what_is_compacted",
    "watchers_stay_behind_after_install", "deposed_leader_confirms_keepalive",
    "leader_trusts_its_last_round",
)  # fmt: skip
_EARLIER_NAMES: Final = {
    "acknowledged_before_synced": "raft_acknowledges_before_synced",
    **{f"{name}_by_raft": name for name in _TWICE},
}
"""Releases had these bugs once for each of two engines."""


class _Bugs(Mapping[str, Bug]):
    """The bugs by name, in order. Earlier names find their bug too, but are not listed."""

    def __init__(self) -> None:
        self._bugs = {name: bug for group in _GROUPS for name, bug in group.bugs.items()}

    def __getitem__(self, name: str) -> Bug:
        return self._bugs[_EARLIER_NAMES.get(name, name)]

    def __iter__(self) -> Iterator[str]:
        return iter(self._bugs)

    def __len__(self) -> int:
        return len(self._bugs)


BUGS: Final[Mapping[str, Bug]] = _Bugs()


@contextmanager
def planted(name: str) -> Generator[None]:
    """Enable a bug within the `with` block; "" enables none.

    Raises KeyError for an unknown name.
    """
    if not name:
        yield
        return
    with BUGS[name].plant():
        yield
