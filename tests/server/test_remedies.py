"""A remedy's text is made from its data, and its JSON gives the data back."""

import json

import pytest

from server.remedies import (
    RECOVER,
    RESTORE,
    Action,
    Loss,
    Named,
    Step,
    When,
    Who,
    by_hand,
    do,
    from_json,
)

B, C = Named("b2", "b"), Named("c3", "c")


def test_ways_become_sentences_with_their_conditions_and_losses():
    remedy = do(Step(Action.START, (B, C))) | do(Step(Action.MEND_NETWORK), when=When.OTHERWISE)

    assert (remedy | RECOVER).text == (
        "Start b and c. Or mend the network. Only if a majority has lost its data for good, stop "
        "all members, run `trine recover DIR` on the member with the newest data, start it, move "
        "aside the data directory of the other members, and add them with `trine member add NAME "
        "--peer-urls URL`. This loses writes that the chosen member lacks and writes that only "
        "the old files have."
    )


def test_a_refusal_has_its_remedy_behind_its_problem():
    assert do(by_hand("check the disk")).after("it is damaged") == "it is damaged: check the disk"
    assert RESTORE.after("it is damaged") == (
        "it is damaged. Only if no member has the data any more, stop all members, run trine "
        "restore on each, and start them. This loses writes after the backup"
    )


@pytest.mark.parametrize("when", When)
def test_json_gives_back_every_action_under_every_condition(when):
    steps = [
        Step(action, on, flags=("name",), value="v", path="/d", detail="now")
        for action in Action
        for on in (Who.ALL, (B, C))
    ]
    remedy = do(*steps, when=when, case="it rains", note="A note.")

    assert from_json(json.loads(json.dumps(remedy.to_json()))) == remedy
    assert "``" not in remedy.text


def test_a_step_cannot_hide_that_it_loses_writes():
    with pytest.raises(ValueError, match="recover may lose writes"):
        Step(Action.RECOVER, loses=Loss.NONE)


def test_a_command_quotes_paths_and_never_has_a_name_that_a_member_reported():
    assert do(Step(Action.REJOIN, path="/a b")).text.startswith("Run `trine rejoin '/a b'`.")
    assert Step(Action.MEMBER_ADD, (Named("b2", "$(reboot)"),)).command[3] == "NAME"
    assert Step(Action.MEMBER_REMOVE, (B,)).command == ("trine", "member", "remove", "b2")
