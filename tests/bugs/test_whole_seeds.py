"""Plans for whole members (tier 2) that failed once, grouped by their cause."""

from pathlib import Path

import pytest

from sim.batches.task import Found
from sim.batches.trial import attempt
from sim.generation.generate import make_plan
from sim.generation.plan_file import read_plan
from sim.runs.run import run


def found(plan: str) -> tuple[Found, ...]:
    """Return the errors of a run of a plan of this folder."""
    path = Path(__file__).parent / "whole_plans" / f"{plan}.jsonl"
    return attempt(read_plan(path), tier=2).found


@pytest.mark.full
def test_a_store_that_ends_in_half_a_page_counts_as_damaged() -> None:
    """SQLite reads half a page as if zeros followed it, and half a page has no checksum."""
    options = {"members": 3, "engine": "perfect", "operations": 500, "value_bytes": 10}
    plan = make_plan(27, {**options, "duration_ms": 60_000}, tier=2)
    assert run(plan, tier=2).broken is None


def test_a_store_with_a_hole_where_its_end_was_cut_counts_as_damaged() -> None:
    """Later writes of the WAL made the file as long as before, with a hole in it."""
    assert not found("store_cut_under_its_wal")


def test_a_member_gets_a_second_snapshot_at_once_if_the_log_was_cut_past_the_first() -> None:
    """The leader delayed the next one for ten seconds, as if the first were still being loaded."""
    assert not found("cut_past_a_snapshot")


def test_a_member_starts_on_a_full_disk_without_a_reserve() -> None:
    """The newest segment had no space for the record that is written at the start."""
    assert not found("disk_full_at_start")


def test_disks_of_a_majority_are_never_damaged_however_members_come_and_go() -> None:
    """Two disks of five were damaged and one healthy member removed: no leader was possible."""
    assert not found("damage_after_a_removal")


def test_a_checkpoint_after_the_switch_to_a_received_snapshot_does_nothing() -> None:
    """The checkpoint waited for its thread, found a closed store, and ended the member."""
    assert not found("checkpoint_behind_a_switch")


def test_disks_of_a_majority_are_never_damaged_while_a_demotion_is_under_way() -> None:
    """One disk of three voters was damaged while another member knew only two voters already."""
    assert not found("damage_beside_a_demotion")


def test_the_leader_resends_entries_once_to_a_follower_that_missed_a_message() -> None:
    """The leader had resent everything for each later message that the follower rejected."""
    assert not found("one_message_missed")


def test_a_clients_snapshot_after_the_switch_to_a_received_one_is_of_the_new_store() -> None:
    """The copy waited for its thread, found a closed store, and ended the member."""
    assert not found("snapshot_behind_a_switch")


def test_a_deadline_at_time_0_is_a_deadline() -> None:
    """A deadline at time 0 was treated as no deadline, so that all members stood still."""
    assert not found("something_due_at_the_start")


def test_the_leader_appends_no_removal_that_the_remaining_members_cannot_commit() -> None:
    """Another disk had failed between the leader's check and the append: no leader was possible."""
    plan = read_plan(Path(__file__).parent / "whole_plans" / "removal_as_a_disk_fails.jsonl")
    assert not attempt(plan, tier=2).found


@pytest.mark.full
@pytest.mark.parametrize(
    "plan",
    [
        "loss_during_an_exchange",
        "copy_during_an_exchange",
        "damage_during_an_exchange",
        "exchanges_that_overlap",
    ],
)
def test_other_faults_follow_a_directory_that_was_exchanged(plan: str) -> None:
    """The simulator left a member with another's directory for good, or forgot its damage."""
    assert not found(plan)


def test_a_member_that_began_alone_joins_members_that_it_first_met_without_a_leader() -> None:
    """It ignored them for 10 s, elected itself, and acknowledged a write that was then lost."""
    assert not found("alone_beside_an_election")


def test_a_member_that_began_alone_takes_no_write_while_its_cluster_has_no_quorum() -> None:
    assert not found("alone_without_a_quorum")


def test_a_member_goes_on_after_a_snapshot_that_the_disk_had_no_room_for() -> None:
    """The snapshot's unfinished query kept its lock, and the next checkpoint ended the member."""
    assert not found("snapshot_on_a_full_disk")


def test_the_writes_of_an_only_voter_count_while_its_directory_is_exchanged() -> None:
    """The simulator took it for another cluster, and left its entries out of the committed log."""
    assert not found("only_voter_exchanged")


def test_a_machine_may_refuse_the_exchanged_directory_of_a_removed_member() -> None:
    """The simulator took the refusal for a member's end without a reason."""
    assert not found("removed_member_exchanged")
