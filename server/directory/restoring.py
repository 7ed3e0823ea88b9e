"""Fills the stage of `trine restore`: the store of one member of a new cluster.

Rule: the store depends only on the source's content and on the members, never on this machine or
the time. The cluster's id is a hash of both. So members that restored the same data form a
cluster, and all others refuse each other. `core.mvcc.raising` gives them their revision.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from attrs import evolve

from core.model.members import Member
from core.mvcc.raising import AWAITED
from net.backup.protection import Protection, noted_protection
from net.backup.snapshot import ContentDigest, bumped, meta_of, write_store
from net.backup.source import Source, listed_members
from net.event_loop.founding import to_pack
from net.store import meta
from net.store.batch import ChangeRow, Identity, Meta
from net.store.encrypted_disk import plain_of
from server.configuration import dqlite
from server.directory import layout
from server.directory.encryption import RESTORED_TEXT
from server.directory.opening import Directory
from server.directory.origin import Origin, write_origin
from server.directory.records import write_text
from server.replacement.account import Account, Charge


class Founders(NamedTuple):
    """The members of the new cluster, by ascending id, and this one among them."""

    own: Member
    members: Sequence[Member]


class Staged(NamedTuple):
    """What a stage holds."""

    facts: Meta
    founders: Founders
    revision: int
    """That of the source."""
    key_count: int
    charge: Charge


def stage_restore(
    where: Directory,
    stage: str,
    source: Source,
    choose: Callable[[Sequence[Member]], Founders],
    origin: Origin,
    *,
    protection: Protection = Protection.NONE,
    label: str = "",
    written: Callable[[int], None] = lambda _count: None,
) -> Staged:
    """Write all files of a restored member. Raises StoreError, OSError, and as `choose`.

    `choose` gets the members that the source lists. `protection` is that of the data that is
    replaced. A `label` gives the cluster another id. `written` gets the number of keys so far.
    """
    account, digest, chosen = Account(), ContentDigest(), list[Founders]()

    def seen(rows: Sequence[ChangeRow]) -> None:
        account.add(rows)
        digest.add(rows)
        written(account.key_count)

    def facts() -> Meta:
        chosen.append(choose(listed_members(source.facts().members)))
        pack = to_pack(chosen[0].members)
        content = digest.of(source.facts(), pack + label.encode(errors="replace"))
        identity = Identity(int.from_bytes(content[:8], "big"), chosen[0].own.id)
        made = meta_of(source, identity, pack, digest=content)
        kept = max(protection, noted_protection(made.notes))
        # One revision on, so that no change is left at the compact revision.
        return bumped(meta.annotate(made, {meta.PROTECTION_NOTE: kept.note}), 1, True)

    made = write_store(
        source, where.disk, stage, facts,
        seen=seen, vfs=where.vfs, settings=(AWAITED,),
    )  # fmt: skip
    known, disk = source.facts(), plain_of(where.disk)
    predecessor = meta.noted_id(made, meta.PREDECESSOR_NOTE) or origin.predecessor
    write_origin(disk, stage, evolve(origin, revision=known.revision, predecessor=predecessor))
    stage_dqlite_files(where, stage, chosen[0])
    write_text(disk, stage, layout.FORMAT, RESTORED_TEXT)
    charge = account.charge(made.compact_revision, len(known.leases))
    return Staged(made, chosen[0], known.revision, account.key_count, charge)


def stage_dqlite_files(where: Directory, stage: str, founders: Founders) -> None:
    """Write the member lists of a directory in k8s-dqlite's form; nothing for any other."""
    disk = plain_of(where.disk)
    if any(disk.exists(f"{where.data}/{name}") for name in (dqlite.INFO, dqlite.INIT)):
        nodes = {
            each.id: dqlite.NodeInfo(each.id, dqlite.address_of(each.peer_urls), each.role)
            for each in founders.members
        }
        write_text(disk, stage, dqlite.INFO, dqlite.info_text(nodes[founders.own.id]))
        write_text(disk, stage, dqlite.CLUSTER, dqlite.cluster_text(list(nodes.values())))
