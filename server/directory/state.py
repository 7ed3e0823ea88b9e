"""Says which state a data directory is in. It opens no store, and changes nothing.

                 a procedure fills its stage      it commits          the switch ends
    EMPTY      ------------> STAGED ------------> SWITCHING ----------> READY
    READY, FOREIGN   (the old data still counts) -----^

It also knows the marks that earlier releases left half way.
"""

from enum import Enum, auto
from typing import Final, NamedTuple

from net.disk import Disk
from server.directory import layout
from server.directory.layout import Procedure, Role
from server.directory.records import names_in
from server.remedies import (
    Action,
    Refusal,
    Step,
    When,
    do,
)

ETCD: Final = "etcd"
K8S_DQLITE: Final = "k8s-dqlite"
KINE: Final = "kine"
DQLITE_MARK: Final = "metadata1"
KINE_MARK: Final = "state.db"
TRACES: Final = (
    (layout.ETCD_SNAPSHOTS, ETCD),
    (layout.ETCD_LOG, ETCD),
    (DQLITE_MARK, K8S_DQLITE),
    (f"db/{KINE_MARK}", KINE),
)
"""The files by which other programs' data is known."""


class Condition(Enum):
    """What a data directory holds."""

    EMPTY = auto()
    """No data. It may have certificates, and the operator's files."""
    STAGED = auto()
    """No data, and a restore or move that has not committed. No member starts on it."""
    SWITCHING = auto()
    """New data counts, and is not in place yet. The next start or procedure finishes that."""
    READY = auto()
    """A member's data."""
    FOREIGN = auto()
    """Only another program's data."""


class State(NamedTuple):
    """The state of a data directory."""

    condition: Condition
    unfinished: Procedure | None = None
    """The procedure that an operator must finish before a member starts."""
    stranger: str = ""
    """The other program that has files there, also beside a member's data."""

    @property
    def has_data(self) -> bool:
        """Whether it is a member's directory, so that flags for a first start have no effect."""
        return self.condition in (Condition.READY, Condition.SWITCHING)

    def refusal(self, data: str) -> Refusal:
        """Return why `unfinished` keeps a member from starting, and what an operator must do."""
        if self.unfinished is Procedure.RECOVERY:
            finish = Step(Action.RECOVER, path=data, detail="with `--yes` to finish it")
            return Refusal("a recovery of it was interrupted", do(finish))
        if self.unfinished is Procedure.MOVE:
            return Refusal(
                "data is being moved into it, or was until that broke off",
                do(Step(Action.WAIT, detail="until `trine move` ends"))
                | do(Step(Action.ABORT_MOVE), when=When.CHOICE, case="take the move back"),
            )
        delete = Step(Action.DELETE, path=f"{data}/{Procedure.RESTORE.stage}")
        return Refusal(
            "a restore into it has not finished",
            do(Step(Action.REPEAT))
            | do(delete, when=When.CHOICE, case="start without data instead"),
        )


def inspect(disk: Disk, data: str) -> State:
    """Return the state of a directory, which need not exist."""

    def has(name: str) -> bool:
        return disk.exists(f"{data}/{name}")

    if has(layout.SWITCH):
        return State(Condition.SWITCHING)
    if has(layout.OLD_RECOVERY_READY):
        # It may have moved the operator's certificates, without which no start gets far enough.
        return State(Condition.SWITCHING, Procedure.RECOVERY)
    stranger = next((owner for trace, owner in TRACES if has(trace)), "")
    if has(layout.FORMAT):
        return State(Condition.READY, stranger=stranger)
    if has(layout.MOVING):
        return State(Condition.STAGED, Procedure.MOVE)
    if stranger:
        return State(Condition.FOREIGN, stranger=stranger)
    if has(Procedure.RESTORE.stage):
        return State(Condition.STAGED, Procedure.RESTORE)
    return State(Condition.EMPTY)


def was_restored_by_etcdutl(disk: Disk, data: str) -> bool:
    """Whether etcd's folder has a snapshot of term 1, which no running etcd writes."""
    names = names_in(disk, f"{data}/{layout.ETCD_SNAPSHOTS}")
    return any(each.startswith(f"{1:016x}-") for each in names)


def occupant(disk: Disk, data: str) -> str | None:
    """Return a name that keeps a directory from counting as new; None if there is none.

    Commands that only write new directories also refuse an operator's files, as etcdutl does: they
    suggest a wrong path.
    """
    has_journal = bool({*names_in(disk, f"{data}/{layout.JOURNAL}")} - {layout.LOST_AND_FOUND})
    for name in names_in(disk, data):
        is_harmless = layout.role_of(name) in (Role.FIXED, Role.SCRATCH)
        if not is_harmless or name == layout.SWITCH:
            return name
    return layout.JOURNAL if has_journal else None
