"""Healing that takes something sound away is reported; healing after real harm is not."""

from types import SimpleNamespace

import pytest

from core.model.members import Change, ChangeKind
from sim.audit.keeping import KeepingRules
from sim.consensus.ledger import RaftBrokenError
from sim.consensus.raft_checker import RaftChecker
from sim.environment.world import World

THREE_VOTERS = {1: True, 2: True, 3: True, 4: False}


def rules():
    found, truth = [], RaftChecker(World(1), lambda *_: True, lambda _: None)
    keeping = KeepingRules(truth, lambda *each: found.append(each[:2]), founders=3, voters_wanted=3)
    return keeping, truth, found


@pytest.mark.parametrize(
    ("committed", "harmed", "due"),
    [(9, (), [(1, "INV-SOUND-DATA-KEPT")] * 2), (9, (2,), []), (3, (), [])],
    ids=["sound", "harmed", "blank founder"],
)
def test_only_a_sound_directory_with_data_must_stay_its_members(committed, harmed, due):
    keeping, truth, found = rules()
    truth.harmed.update(harmed)
    engine = SimpleNamespace(commit_index=committed)
    keeping.began(2, 70, engine)
    keeping.began(2, 70, engine)
    truth.change_checks[0](Change(ChangeKind.REPLACE, 2), THREE_VOTERS)
    keeping.began(2, 71, SimpleNamespace(commit_index=0))
    assert found == due


def test_a_voter_that_shuts_down_needs_its_successor_first():
    keeping, truth, found = rules()
    keeping.stopping.add(2)
    truth.change_checks[0](Change(ChangeKind.DEMOTE, 2), {**THREE_VOTERS, 4: True})
    assert found == []
    truth.change_checks[0](Change(ChangeKind.DEMOTE, 2), THREE_VOTERS)
    assert found == [(1, "INV-VOTERS-KEPT")]


def test_a_member_whose_volume_is_missing_must_not_lead():
    _, truth, _ = rules()
    truth.blank.add(1)
    truth.led(1, 2)
    with pytest.raises(RaftBrokenError, match="INV-NO-SECOND-HISTORY: member 2 leads term 3"):
        truth.led(2, 3)
