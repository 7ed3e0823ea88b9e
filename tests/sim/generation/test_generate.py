"""Plans from seeds: equal in every process, with every kind of operation, quickly made."""

import hashlib
from collections import Counter
from functools import cache

import pytest

from sim.generation.generate import FINAL_MS, make_plan
from sim.generation.plan_file import lines_of
from sim.plans.fault_kinds import (
    FAULT_KIND_BY_NAME,
    FAULT_KINDS,
    OPERATOR,
    OPERATOR_FAULTS,
    OPERATOR_FILES,
    wrong,
)
from sim.plans.plan import Item, Plan
from sim.workloads import auth, bulk
from sim.workloads.catalogue import CLIENT_INTENTS, EXTRA_INTENTS, WATCHER_INTENTS
from tests.support.processes import told_everywhere

SEEDS = 200
UNDRAWN = {
    "steady.load",
    "steady.refused",
    "admin.compact",
    "admin.backup",
    "admin.disarm",
    "admin.member_add",
    "admin.member_remove",
    "admin.member_replace",
    "admin.member_rush",
    "admin.oversized",
    "script.ask",
    "script.watch",
    *(intent.name for intent in (*bulk.WORKLOAD.intents, *bulk.WORKLOAD.watchers)),
    *(intent.name for intent in EXTRA_INTENTS),
}
"""What clients do only because a fault makes them, a directed plan says so, or a batch draws it."""

PRINT_DIGEST = """
import hashlib
from sim.generation.generate import make_plan
from sim.generation.plan_file import lines_of
digest = hashlib.blake2b()
for seed in range(20):
    digest.update("\\n".join(lines_of(make_plan(seed))).encode())
print(digest.hexdigest())
"""


@cache
def plans() -> tuple[Plan, ...]:
    return tuple(make_plan(seed) for seed in range(SEEDS))


def test_a_plan_is_the_same_in_every_process() -> None:
    digest = hashlib.blake2b()
    for seed in range(20):
        digest.update("\n".join(lines_of(make_plan(seed))).encode())
    assert set(told_everywhere(PRINT_DIGEST)) == {digest.hexdigest()}


def test_over_many_seeds_every_intent_and_every_fault_occurs() -> None:
    seen = Counter(item.do for plan in plans() for item in plan.items)
    wanted = set(CLIENT_INTENTS) | set(WATCHER_INTENTS) | {d.name for d in FAULT_KINDS if d.drawn}
    wanted.remove("own.client")  # Only a user's file draws it.
    assert wanted - set(seen) == UNDRAWN


def test_items_lie_in_the_order_of_time_and_end_with_the_final_ones() -> None:
    for plan in plans():
        times = [item.time_ms for item in plan.items]
        assert times == sorted(times)
        for item in plan.items:
            is_final = item.do in ("final.put", "final.read")
            assert (item.time_ms >= plan.options.duration_ms + FINAL_MS) == is_final
            assert (item.time_ms < plan.options.duration_ms) != is_final


def test_clients_and_watchers_are_those_of_the_options() -> None:
    for plan in plans():
        for item in plan.items:
            limit = {
                "client": plan.options.clients, "watcher": plan.options.watchers, "fault": 1
            }[item.who]  # fmt: skip
            assert 0 <= item.number < limit


def test_values_are_made_of_numbers_that_no_two_items_share() -> None:
    for plan in plans():
        numbers = [
            item.args["n"] for item in plan.items if "n" in item.args and item.do != "final.put"
        ]
        assert len(numbers) == len(set(map(str, numbers)))


def test_a_fault_group_that_is_off_is_not_served() -> None:
    groups = {kind.name: kind.group for kind in FAULT_KINDS}
    for plan in plans():
        used = {groups[item.do] for item in plan.items if item.who == "fault"}
        assert used <= set(plan.options.faults)


def test_messages_are_reordered_only_where_datagrams_are() -> None:
    for plan in plans():
        assert plan.options.datagrams or not any(item.do == "noise" for item in plan.items)


def test_the_mix_is_a_part_of_the_workloads_intents() -> None:
    for plan in plans():
        drawn = {item.do for item in plan.items if item.who == "client"}
        outside = {do for do in drawn if do not in plan.options.mix} - {"final.put", "final.read"}
        if plan.options.auth:
            outside -= {intent.name for intent in auth.INTENTS}
        # A workload whose intents are all off gets all of them.
        for part in plan.options.workload.split("+"):
            if not any(name.startswith(f"{part}.") for name in plan.options.mix):
                outside = {do for do in outside if not do.startswith(f"{part}.")}
        assert not outside


def test_what_is_given_is_not_drawn_and_moves_nothing_else() -> None:
    plain = make_plan(7)
    given = make_plan(7, {"snapshot_entries": 17, "bug": "x"})
    assert given.options.snapshot_entries == 17
    assert given.options.bug == "x"
    assert given.items == plain.items


def test_faults_stay_where_they_are_when_the_clients_change() -> None:
    def faults(plan: Plan) -> list[Item]:
        return [item for item in plan.items if item.who == "fault"]

    assert faults(make_plan(7, {"workload": "set"})) == faults(make_plan(7, {"workload": "kube"}))


def test_one_member_may_run_on_the_local_engine_and_no_other_number() -> None:
    engines = {(plan.options.members, plan.options.engine) for plan in plans()}
    assert engines == {(1, "local"), (1, "perfect"), (3, "perfect"), (5, "perfect")}


def test_tier_2_gets_fewer_operations() -> None:
    assert make_plan(3, tier=2).options.operations < make_plan(3).options.operations


@pytest.mark.parametrize(
    ("given", "complaint"),
    [
        ({"member": 3}, "unknown option 'member'"),
        ({"members": "3"}, "members: '3' is not of type int"),
        ({"members": 9}, "members: 9 is not between 1 and 7"),
        ({"workload": "kubernetes"}, "unknown workload 'kubernetes'"),
    ],
)
def test_an_option_that_does_not_exist_is_refused(given: dict[str, object], complaint: str) -> None:
    with pytest.raises(ValueError, match=complaint):
        make_plan(1, given)


@pytest.mark.parametrize("tier", [1, 2])
def test_one_plan_in_five_of_the_raft_engine_has_an_operator_with_all_that_the_tier_has(
    tier: int,
) -> None:
    seen: Counter[str] = Counter()
    operated = 0
    for seed in range(SEEDS):
        plan = make_plan(seed, {"engine": "raft"}, tier=tier)
        done = [item for item in plan.items if item.who == "fault"]
        mine = [item for item in done if FAULT_KIND_BY_NAME[item.do].group == OPERATOR]
        assert [wrong(item.do, item.args) for item in mine] == [""] * len(mine)
        assert bool(mine) <= (OPERATOR in plan.options.faults)
        operated += OPERATOR in plan.options.faults
        seen.update(item.do for item in mine)
    files: set[str] = set() if tier == 2 else set(OPERATOR_FILES)
    assert set(seen) == {kind.name for kind in OPERATOR_FAULTS if kind.drawn} - files
    assert 0.15 <= operated / SEEDS <= 0.25


def test_no_plan_loses_a_disk_that_its_cluster_cannot_do_without() -> None:
    given = {"engine": "raft", "faults": ("operator",)}
    lost = [
        item.args["always"]
        for seed in range(40)
        for item in make_plan(seed, given).items
        if item.do == "disk_lost"
    ]
    assert lost == [False] * len(lost) != []


def test_users_whose_rights_change_leave_the_rest_of_a_plan_as_it_is() -> None:
    assert 15 < sum(plan.options.auth for plan in plans()) < 35
    intents = {intent.name for intent in auth.INTENTS}
    for seed in range(10):
        others, plain = make_plan(seed, {"auth": True}), make_plan(seed, {"auth": False})
        assert tuple(item for item in others.items if item.do not in intents) == plain.items
        assert len(others.items) > len(plain.items)
