"""The kinds of faults: names, groups, and the errors for invalid items."""

import pytest

from sim.plans.fault_kinds import (
    ELECTION_FAULTS,
    FAULT_KIND_BY_NAME,
    FAULT_KINDS,
    GROUPS,
    LINK_FAULTS,
    MEMBERSHIP,
    MEMBERSHIP_FAULTS,
    OPERATOR,
    OPERATOR_FAULTS,
    ROLE_FAULTS,
    SCENARIO_FAULTS,
    WHOLE_MEMBER_FAULTS,
    wrong,
)


def test_every_dish_has_a_name_of_its_own_and_a_known_group() -> None:
    others = (*WHOLE_MEMBER_FAULTS, *MEMBERSHIP_FAULTS, *ROLE_FAULTS, *OPERATOR_FAULTS)
    assert len(FAULT_KIND_BY_NAME) == len(
        (*FAULT_KINDS, *ELECTION_FAULTS, *others, *LINK_FAULTS, *SCENARIO_FAULTS)
    )
    assert {kind.group for kind in FAULT_KINDS} == set(GROUPS)
    assert {kind.group for kind in WHOLE_MEMBER_FAULTS} == {"disk"}
    assert {kind.group for kind in (*MEMBERSHIP_FAULTS, *ROLE_FAULTS)} == {MEMBERSHIP}
    assert {kind.group for kind in OPERATOR_FAULTS} == {OPERATOR}


def test_only_the_lying_disk_is_never_drawn() -> None:
    assert [kind.name for kind in FAULT_KINDS if not kind.drawn] == ["lying_sync"]


@pytest.mark.parametrize(
    ("name", "args", "complaint"),
    [
        ("isolate", {"member": 1, "ms": 5}, ""),
        ("isolate", {"member": -1, "ms": 5}, ""),
        ("halves", {"side": [0, 2], "ms": 5}, ""),
        ("crash", {"member": 0, "down_ms": 1, "survival": "all"}, ""),
        ("crash", {"member": 0, "down_ms": 1, "survival": "some"},
         "crash: invalid word in survival"),
        ("crash_at", {"member": 0, "point": "sync.after", "hits": 1, "ms": 9, "down_ms": 1,
                      "survival": "all"}, ""),
        ("isolate", {"member": 1}, "isolate: missing or unknown: ms"),
        ("isolate", {"member": True, "ms": 5}, "isolate: invalid member in member: True"),
        ("isolate", {"member": 0, "ms": -5}, "isolate: invalid ms in ms: -5"),
        ("halves", {"side": ["0"], "ms": 5}, "halves: invalid members in side"),
        ("flood", {}, "unknown fault 'flood'"),
    ],
)  # fmt: skip
def test_a_wrong_item_is_told_what_is_wrong(
    name: str, args: dict[str, object], complaint: str
) -> None:
    told = wrong(name, args)
    assert told.startswith(complaint)
    assert bool(told) == bool(complaint)
