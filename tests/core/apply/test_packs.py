"""Commands that are admitted and applied together do what they do one by one."""

from random import Random

import pytest

from core.auth.commands import (
    AuthEnable,
    PermissionKind,
    RoleAdd,
    RoleGrantPermission,
    UserAdd,
    UserGrantRole,
)
from core.auth.permissions import refusal
from core.events.inputs import CommandReceived, CommandsReceived
from core.model.errors import Failure
from core.model.limits import GROWTH_PER_BYTE_MAX, PROPOSALS_WAITING_MAX
from core.model.operations import (
    AuthenticatedCommand,
    Compare,
    CompareResult,
    CompareTarget,
    LeaseGrant,
    Put,
    Txn,
)
from core.mvcc.invariants import check
from net.native import twins
from sim.runs.small_limits import without_usual_puts
from tests.support.long_packs import ORIGIN, REQUEST_BYTES_MAX, commit, new_node, random_pack


def contents(state) -> tuple:
    index = state.index
    return (
        (state.state_hash(), state.resident_bytes, state.change_count, state.logged_count),
        (index.live, index.history, index.next_keys(b"", 100), state.leases),
        list(state.changes.between(0, state.revision)),
    )


@pytest.mark.full
@pytest.mark.parametrize("native", [False, True])
@pytest.mark.parametrize("seed", range(6))
def test_effects_and_state_are_those_of_single_commands(seed, native) -> None:
    chance, together, single = Random(seed), new_node(), new_node()
    with twins.chosen(native=native):
        while single.state.revision < 1100:  # Beyond one chunk of the change log.
            commands = random_pack(chance, single.state)
            given = [CommandReceived(at, each, 1) for at, each in enumerate(commands)]
            if single.admits_all(given):
                proposed = [single.step(each)[0]._replace(payload=b"") for each in given]
            else:  # One by one some would wait: they are costly, or an alarm stands.
                proposed = single.step(CommandsReceived(given))
            assert together.step(CommandsReceived(given)) == proposed
            pack = (commands, proposed[0].sequence, chance.choice((ORIGIN, ORIGIN, ORIGIN + 1)))
            with without_usual_puts():
                due = commit(single, *pack)
            assert repr(commit(together, *pack)) == repr(due)
            assert together.work() == single.work()
            assert contents(together.state) == contents(single.state)
            check(together.state)


@pytest.mark.parametrize("seed", range(40))
def test_the_puts_of_users_are_judged_together_as_one_by_one(seed) -> None:
    """ann may write a to c and read b to d; root's key z holds lease 1, which so is not hers."""
    chance, together, single = Random(seed), new_node(), new_node()
    setting_up = [
        LeaseGrant(1, 60), LeaseGrant(2, 60), Put(b"z", b"", 1), RoleAdd("r"),
        RoleGrantPermission("r", PermissionKind.WRITE, b"a", b"c"),
        RoleGrantPermission("r", PermissionKind.READ, b"b", b"d"),
        UserAdd("ann", b""), UserGrantRole("ann", "r"),
        UserAdd("root", b""), UserGrantRole("root", "root"), AuthEnable(),
    ]  # fmt: skip
    for node in (together, single):
        commit(node, setting_up)
    now = single.state.auth.revision

    def mostly(usual, *others):
        return usual if chance.random() < 0.93 else chance.choice(others)

    def write():
        key = mostly(chance.choice((b"b", b"bb")), b"a", b"c", b"z")
        put = Put(key, b"v", mostly(0, 1, 2))
        guarded = Txn((Compare(CompareResult.EQUAL, CompareTarget.MOD, key, b"", 0),), (put,), ())
        user = mostly(("ann", now), ("root", now), ("ann", now - 1), ("gone", now), ("", 0))
        return mostly(AuthenticatedCommand(*user, chance.choice((put, guarded))), put)

    for _ in range(10):
        commands = [write() for _ in range(4)]
        is_permitted = not any(refusal(single.state, each) for each in commands)
        assert together.admits_all([CommandReceived(0, e, 1) for e in commands]) == is_permitted
        with without_usual_puts():
            due = commit(single, commands)
        assert commit(together, commands) == due


def test_puts_without_a_user_are_refused_from_the_command_on_that_enables_users() -> None:
    puts = [Put(b"a"), Put(b"b")]
    enabling = [UserAdd("root", b""), UserGrantRole("root", "root"), AuthEnable()]
    results = commit(new_node(), puts + enabling + puts)
    assert [type(each.answer) is Failure for each in results] == [False] * 5 + [True] * 2


@pytest.mark.parametrize(
    ("count", "size", "quota_bytes", "admitted"),
    [
        (PROPOSALS_WAITING_MAX - 1, REQUEST_BYTES_MAX, 1 << 30, True),
        (PROPOSALS_WAITING_MAX, 1, 1 << 30, False),
        (3, REQUEST_BYTES_MAX + 1, 1 << 30, False),
        (3, 99, 100 * GROWTH_PER_BYTE_MAX + 1, True),
        (3, 99, 100 * GROWTH_PER_BYTE_MAX, False),
    ],
)
def test_commands_near_a_limit_are_not_admitted_together(count, size, quota_bytes, admitted):
    node, small = new_node(quota_bytes), CommandReceived(0, Put(b"k"), 1)
    node.step(small)
    assert node.admits_all([small] * (count - 1) + [small._replace(size_bytes=size)]) is admitted


def test_each_usual_put_of_a_pack_is_checked_with_the_rights_of_its_own_user() -> None:
    users = [UserAdd("root", b""), UserGrantRole("root", "root"), UserAdd("guest", b"")]
    node = new_node()
    commit(node, [*users, AuthEnable()])
    revision = node.state.auth.revision
    names = ["root", "guest", "root", "root", "guest"]
    puts = [AuthenticatedCommand(name, revision, Put(b"%d" % at)) for at, name in enumerate(names)]
    refused = [type(each.answer) is Failure for each in commit(node, puts)]
    assert refused == [name == "guest" for name in names]
    assert list(node.state.index.live) == [b"0", b"2", b"3"]
