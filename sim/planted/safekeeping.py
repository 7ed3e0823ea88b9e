"""Planted bugs in the code that keeps data for the worst day: backups, directories and repairs."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator, Iterator

from attrs import evolve

from net.backup import etcd_buckets
from net.backup.protection import Protection
from net.integrity import journal_pass
from net.journal import Journal
from net.journal.layout import Position
from net.store.checkpoint_process import CheckpointProcess
from net.store.connection import Database
from server.archive import reader, worker
from server.backups import taking
from server.directory import checking, opening, raising, rejoining, takeover
from server.directory.protection import Offer
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

SAFEKEEPING = Catalogue()


def _nothing(*_parts: object, **_options: object) -> None:
    """Takes the place of a step that is left out."""


@found_by("retention", SAFEKEEPING, budget=6)
def retention_prunes_all_at_once() -> Generator[None]:
    """One backup deletes every expired one, so a wrong clock or retention costs all of them."""
    with swapped(taking, "PRUNED_MAX", 100):
        yield


@found_by("retention", SAFEKEEPING, budget=6)
def backups_are_not_verified() -> Generator[None]:
    """A backup is stored although it restores to other data than the member had."""
    with swapped(taking, "verify", _nothing):
        yield


@found_by("snapshots", SAFEKEEPING, seed=3)
def restore_forgets_earlier_restores() -> Generator[None]:
    """A second restore of a file begins at the revision of the first, which clients have passed."""
    with swapped(raising, "replace_file", _nothing):
        yield


@found_by("rewinds", SAFEKEEPING)
def archive_ranges_have_no_end() -> Generator[None]:
    """The state of a range at an old revision has keys of a backup that lie outside the range."""

    def from_the_first_on(keys: reader._Keys, key: bytes) -> bool:
        return keys.first <= key

    with swapped(reader._Keys, "has", from_the_first_on):
        yield


@found_by("buckets", SAFEKEEPING)
def backups_lose_their_alarms() -> Generator[None]:
    """The reader of a backup leaves out the alarms, so a takeover serves data that is corrupt."""

    def none(_database: etcd_buckets.Database) -> list[tuple[int, int]]:
        return []

    with swapped(etcd_buckets.Database, "stored_alarms", none):
        yield


@found_by("calls", SAFEKEEPING, budget=5)
def archive_fills_the_disk() -> Generator[None]:
    """The archive takes the room that the member and its next backup need."""
    with swapped(worker, "require_room", _nothing):
        yield


@found_by("takeovers", SAFEKEEPING, seed=5, budget=5)
def takeover_trusts_left_over_files() -> Generator[None]:
    """A start moves etcd's folder aside, although an etcd has written to it since the takeover."""
    with swapped(takeover, "require_left_over", _nothing):
        yield


@found_by("inspections", SAFEKEEPING)
def check_skips_the_journal() -> Generator[None]:
    """`trine check` finds nothing in a directory whose journal a start refuses."""

    def nothing_found(*_parts: object) -> Iterator[checking.Found]:
        return iter(())

    with swapped(checking, "journal_findings", nothing_found):
        yield


@found_by("guards", SAFEKEEPING, seed=3)
def protection_is_not_noted() -> Generator[None]:
    """A member that was served with TLS starts without it."""

    def as_before(_offer: Offer, had: Protection) -> Protection:
        return had

    with swapped(Offer, "kept", as_before):
        yield


@found_by("conversions", SAFEKEEPING, budget=5)
def encryption_leaves_the_store() -> Generator[None]:
    """A plain directory that is started with keys keeps its store in plain text."""
    with swapped(opening, "encrypt_store", _nothing):
        yield


@found_by("rejoins", SAFEKEEPING, seed=5, budget=5)
def rejoin_forgets_lost_writes() -> Generator[None]:
    """A second attempt to rejoin forgets that the old files may have writes that are lost."""

    def anew(where: opening.Directory, wanted: rejoining.Rejoin) -> None:
        rejoining._record(where, evolve(wanted, phase=rejoining.Phase.CLEARS))

    with swapped(rejoining, "rejoin", anew):
        yield


@found_by("rot", SAFEKEEPING)
def journal_pass_reads_only_headers() -> Generator[None]:
    """The verification of a running member misses damaged entries, which its next start refuses."""

    def at_once(_disk: object, _path: str, end: Position, _cursor: object) -> Position:
        return end

    with swapped(journal_pass, "check_batches", at_once):
        yield


@found_by("rot", SAFEKEEPING)
def journal_repair_keeps_the_damage() -> Generator[None]:
    """The repair of a journal reports success, and leaves the damaged segment."""
    with swapped(Journal, "renew", _nothing):
        yield


@found_by("checkpoints", SAFEKEEPING)
def checkpoints_trust_their_process() -> Generator[None]:
    """A checkpoint counts as done as soon as there is a process for it."""
    checkpoint = CheckpointProcess.checkpoint

    def trusting(process: CheckpointProcess, own: Database, frames: int) -> tuple[int, int]:
        return checkpoint(process, own, frames) if process._ready_child() is None else (0, 0)

    with swapped(CheckpointProcess, "checkpoint", trusting):
        yield
