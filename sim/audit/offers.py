"""Finds the proposal of each client's command, in the steps of members' cores."""

from collections.abc import Iterator, Sequence

from core.events.effects import Effect, Propose, Reply
from core.events.inputs import CommandReceived


class Offers:
    """A command is proposed in its own step, or later if its user's rights were in doubt."""

    def __init__(self) -> None:
        self.open: dict[int, CommandReceived] = {}
        """Commands that are neither proposed nor refused, by `id`."""

    def proposed(
        self, given: object, effects: Sequence[Effect]
    ) -> Iterator[tuple[CommandReceived, Propose]]:
        """Yield the commands that a step proposed. Needs all steps while some are `open`."""
        if type(given) is CommandReceived:
            self.open[id(given.command)] = given
        for effect in effects:
            if type(effect) is Propose:
                if (offered := self.open.pop(id(effect.command), None)) is not None:
                    yield offered, effect
            elif type(effect) is Reply:
                self.open = {
                    at: each for at, each in self.open.items() if each.token is not effect.token
                }
