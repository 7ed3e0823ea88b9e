"""Planted bugs: deliberate faults in the product that the checks must find.

They are never part of production code; `planted` enables one for the duration of a `with` block. A
check proves something only if it finds a bug of this catalogue.
"""

from collections.abc import Generator, Mapping
from contextlib import contextmanager
from typing import Final

from sim.planted.again import AGAIN
from sim.planted.bug import Bug
from sim.planted.compacting import COMPACTING
from sim.planted.converging import CONVERGING
from sim.planted.electing import ELECTING
from sim.planted.enduring import ENDURING
from sim.planted.fields import FIELDS
from sim.planted.forgetting import FORGETTING
from sim.planted.identifying import IDENTIFYING
from sim.planted.leasing import LEASING
from sim.planted.living import LIVING
from sim.planted.native import NATIVE
from sim.planted.ordering import ORDERING
from sim.planted.parts import PARTS
from sim.planted.permitting import PERMITTING
from sim.planted.reading import READING
from sim.planted.replicating import REPLICATING
from sim.planted.rotting import ROTTING
from sim.planted.sharing import SHARING
from sim.planted.stalling import STALLING
from sim.planted.telling import TELLING
from sim.planted.unseen import UNSEEN
from sim.planted.watching import WATCHING
from sim.planted.writing import WRITING

_GROUPS: Final = (
    READING, WRITING, NATIVE,
    COMPACTING, WATCHING, LEASING, CONVERGING, ORDERING, ENDURING, LIVING,
    ELECTING, REPLICATING, TELLING, AGAIN, FORGETTING, IDENTIFYING, FIELDS,
    PERMITTING, SHARING, UNSEEN, PARTS, STALLING, ROTTING,
)  # fmt: skip

BUGS: Final[Mapping[str, Bug]] = {
    name: bug for group in _GROUPS for name, bug in group.bugs.items()
}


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
