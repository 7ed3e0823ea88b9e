"""The names of two modules of earlier releases, whose bugs now run on Raft with the others.

`core.old_paths` leads here.
"""

from contextlib import AbstractContextManager

from sim.consensus.ledger import Ledger
from sim.environment.swapping import swapped
from sim.planted import BUGS
from sim.planted.bug import Catalogue
from sim.planted.converging import (
    revision_reused_after_an_install as revision_reused_after_an_install,
)
from sim.planted.reading import removed_member_answers_reads as removed_member_answers_reads
from sim.planted.replicating import (
    one_member_is_a_majority as one_member_is_a_majority,
    raft_acknowledges_before_synced,
)

acknowledged_before_synced = raft_acknowledges_before_synced

AGAIN, ORDERING = Catalogue(), Catalogue()
for _name in ("revision_reused_after_an_install", "removed_member_answers_reads"):
    AGAIN.bugs[_name] = BUGS[_name]
for _name in ("one_member_is_a_majority", "acknowledged_before_synced"):
    ORDERING.bugs[_name] = BUGS[_name]


def unnoticed() -> AbstractContextManager[None]:
    """Let a leader of the perfect log that is cut off lead until it hears of another."""
    overdue = Ledger.is_leader_overdue

    def patient(self: Ledger, member: int) -> bool:
        engine = self.engines.get(member)
        return not (engine is not None and engine.is_leader) and overdue(self, member)

    return swapped(Ledger, "is_leader_overdue", patient)
