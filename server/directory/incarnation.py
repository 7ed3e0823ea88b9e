"""Checks that the journal and the store of a data directory name the same incarnation.

    journal    the incarnation, and the starts of this directory: written at each start, before any
               other member is contacted
    store      the same incarnation, in its notes; the lineage of its cluster

Rule: files that name different incarnations come from two directories, and no member starts on
them. Releases without incarnations leave both as they are, or drop the one of the journal.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from struct import Struct, error as StructError

from attrs import evolve

from core.cluster.incarnations import kept_lives
from core.model.members import ChangeKind, Member
from core.model.settings import NodeConfig
from net.disk import DiskFull
from net.journal import Journal
from net.peers.greeter import Incarnation
from net.peers.known_members import KnownMembers
from net.raft.changes import change_of
from net.store import meta
from net.store.batch import Batch, Note
from net.store.store import Store
from server.directory.refusals import RefusedToStartError
from server.remedies import (
    START_EMPTY,
    Action,
    Step,
    by_hand,
    do,
    mounting,
)

FOUNDERS_MAX = 1_000
FIRST_RELEASE_LIFE = 1
"""The id of all starts under release 0.1.0, which gave starts no ids."""
_OWNER = Struct(">Q")
_LIFE = Struct(">Q")


def identify(
    journal: Journal,
    store: Store,
    bits: Callable[[int], int],
    known: KnownMembers | None = None,
    successor: int = 0,
) -> Incarnation:
    """Return the incarnation of the directory, including this start; a new one if it has none.

    `known` says which starts other members remember. A new directory gets the incarnation
    `successor`, or a random one if that is 0.
    Raises RefusedToStartError if the files come from two directories.
    """
    number, lives = _owner(journal.owner)
    noted = meta.noted_id(store.meta, meta.INCARNATION_NOTE)
    is_restored = store.meta.notes.get(meta.JOURNAL_NOTE) == meta.JOURNAL_BEGINS
    if number not in (0, noted) or (is_restored and not number and journal.last_index):
        raise RefusedToStartError(
            f"{store.path} and the journal belong to different data directories: the journal is "
            f"{'from before the restore' if is_restored else 'that of another one'}",
            mounting()
            | do(
                by_hand(
                    "move it away (`--wal-dir`, or the folder journal), or put back the store "
                    "that it belongs to"
                )
            )
            | START_EMPTY,
        )
    number = noted or number or successor or bits(64) or 1
    if not noted:
        # The store first, durably: if the journal names an owner, so does the store.
        write_notes(store, {meta.INCARNATION_NOTE: meta.hexadecimal(number)})
        store.checkpoint()
    # Releases without incarnations drop the journal's owner and keep the store's notes. A member
    # that was downgraded and upgraded again must not be mistaken for an old copy of itself.
    before = lives or (_noted_lives(store) if noted else ())
    if not noted and journal.last_index:
        before = (FIRST_RELEASE_LIFE,)
    life = bits(64) or 1
    lives = tuple(kept_lives((*before, life), _remembered(known, before)))
    with suppress(DiskFull):
        write_notes(store, {meta.LIVES_NOTE: " ".join(map(meta.hexadecimal, lives))})
    try:
        journal.own(_OWNER.pack(number) + b"".join(map(_LIFE.pack, lives)))
    except DiskFull:
        lives = lives[:-1] or lives  # This start reuses the id of the previous one.
    lineage = meta.noted_id(store.meta, meta.LINEAGE_NOTE)
    return Incarnation(number, lives, lineage, successor=life)


def _remembered(known: KnownMembers | None, before: Sequence[int]) -> set[int]:
    """Return the starts of this directory that other members may remember."""
    if known is None:
        return set()
    # Release 0.1.1 did not record which start a member saw: assume one of the last two.
    for member in known.record.met.keys() - known.record.shown.keys() if before else ():
        known.show(member, (before[-2:][0], before[-1]))
    return {life for lives in known.record.shown.values() for life in lives}


def configured_for(config: NodeConfig, incarnation: Incarnation) -> NodeConfig:
    """Return the core's settings with the facts about this directory."""
    is_upgraded = FIRST_RELEASE_LIFE in incarnation.lives
    return evolve(config, incarnation=incarnation.number, is_upgraded=is_upgraded)


def began_alone(store: Store, founders: Sequence[Member]) -> bool:
    """Whether this directory creates, or has created, a new cluster of one member."""
    facts = store.meta
    if len(founders) == 1 and not store.members() and not facts.index:
        write_notes(store, {meta.ALONE_NOTE: "1"})
    return bool(store.meta.notes.get(meta.ALONE_NOTE))


def founding_index(journal: Journal) -> int:
    """Return the last index if the log only contains the founders of its cluster; else 0."""
    count = journal.last_index - journal.first_index + 1
    if not 0 < count <= FOUNDERS_MAX:
        return 0
    for _, _, payload in journal.read(journal.first_index, journal.last_index):
        change = change_of(payload)
        if change is None or change.kind not in (ChangeKind.ADD_VOTER, ChangeKind.ADD_LEARNER):
            return 0
    return journal.last_index


def _owner(data: bytes) -> tuple[int, tuple[int, ...]]:
    """Return incarnation and starts; 0 and none where the journal names no owner."""
    if not data:
        return 0, ()
    try:
        (number,) = _OWNER.unpack_from(data)
        return number, tuple(life for (life,) in _LIFE.iter_unpack(data[_OWNER.size :]))
    except StructError as error:
        raise RefusedToStartError(
            f"this version of Trine cannot read the {len(data)} bytes that name the owner of the "
            "journal",
            do(Step(Action.UPGRADE, detail="to the version that wrote them")),
        ) from error


def _noted_lives(store: Store) -> tuple[int, ...]:
    return tuple(int(life, 16) for life in str(store.meta.notes.get(meta.LIVES_NOTE, "")).split())


def write_notes(store: Store, notes: dict[str, Note]) -> None:
    """Add notes to an open store. Raises DiskFull."""
    facts = store.meta
    store.write(
        Batch(
            index=facts.index,
            term=facts.term,
            revision=facts.revision,
            compact_revision=facts.compact_revision,
            notes=notes,
        )
    )
