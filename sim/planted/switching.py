"""Planted bugs in the switch of a data directory."""

from collections.abc import Collection, Generator

from server.directory import layout, switch
from server.directory.opening import Directory
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

SWITCHING = Catalogue()


@found_by("switches", SWITCHING)
def switch_takes_the_operators_files() -> Generator[None]:
    """A switch moves every unknown file aside with the old data."""
    role_of = layout.role_of

    def greedy(name: str) -> layout.Role:
        return role_of(name) or layout.Role.DATA

    with swapped(layout, "role_of", greedy):
        yield


@found_by("switches", SWITCHING, budget=12)
def switch_forgets_its_step() -> Generator[None]:
    """A switch does not record that the old files are moved, and moves the new ones after them."""
    record = switch.record

    def only_first(where: Directory, now: switch.Switch) -> switch.Switch:
        return record(where, now) if now.step is switch.Step.MOVES_OLD else now

    with swapped(switch, "record", only_first):
        yield


@found_by("switches", SWITCHING, budget=5)
def switch_deletes_the_old_journal() -> Generator[None]:
    """A switch keeps only the old store, which lacks the last writes."""
    move_old = switch.move_old

    def careless(where: Directory, aside: str, spared: Collection[str | None]) -> None:
        for name in switch.segments_in(where.disk, where.journal):
            where.disk.unlink(f"{where.journal}/{name}")
        move_old(where, aside, spared)

    with swapped(switch, "move_old", careless):
        yield
