"""The states that a cluster was in, by the events that its witnesses received."""

from collections.abc import Mapping, Sequence

from attrs import frozen

from jepsen.checkers.witnesses import is_witness, witnessed_histories
from sim.client_wire.words import raw
from sim.histories.history import Event, History

Contents = Mapping[bytes, tuple[bytes, int]]
"""Value and version of every key without a lease: leases expire in a restored cluster."""


@frozen
class WitnessedStates:
    """The contents of the store at each revision up to `last`."""

    events: Sequence[Event]
    """In the order of their revisions."""
    last: int
    """The revision up to which witnesses have seen every event."""

    @classmethod
    def of(cls, history: History) -> "WitnessedStates":
        """Join what all witnesses received."""
        last = 1
        for first, until in sorted(
            span for story in witnessed_histories(history).values() for span in story.covered
        ):
            last = max(last, until) if first <= last + 1 else last
        messages = (seen for one in filter(is_witness, history.watchers) for seen in one.seen)
        events = {(each.kv.mod, each.kv.key): each for seen in messages for each in seen.events}
        return cls([events[place] for place in sorted(events)], last)

    def has(self, held: Contents, first: int, last: int) -> bool:
        """Whether the store had these contents at a revision from `first` to `last`."""
        state: dict[bytes, tuple[bytes, int]] = {}
        revision = 1
        for event in self.events:
            kv = event.kv
            if kv.mod > last:
                break
            if kv.mod > max(revision, first) and state == held:
                return True
            revision = kv.mod
            if event.kind == "put" and not kv.lease:
                state[raw(kv.key)] = (raw(kv.value), kv.version)
            else:
                state.pop(raw(kv.key), None)
        return state == held
