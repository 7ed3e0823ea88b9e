"""Limits and counts of one member, case by case. The fuzzer `quotas` tries their combinations."""

import pytest

from core.events import inputs
from core.events.effects import Propose, ReadIndex, Reply
from core.management.commands import ManagementChange, replace
from core.management.tables import Setting
from core.model.codec import ProposalId, Proposed
from core.model.errors import RESOURCE_EXHAUSTED, Failure
from core.model.operations import (
    Compact,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    LeaseExpire,
    LeaseGrant,
    Put,
    Txn,
)
from core.mvcc.state import State
from core.node import Node, NodeConfig
from core.quotas import accounts, counts
from core.quotas.limits import row_name
from sim.audit.prefixes import count_faults

WIDGETS = b"/registry/example.com/widgets/"
FULL = Failure(
    RESOURCE_EXHAUSTED,
    "trine: /registry/example.com/widgets/ has reached its limit of 2 KiB: delete objects below "
    "it, or raise the limit: trine quota set /registry/example.com/widgets/ SIZE",
)


def member(state=None, **limits) -> Node:
    pairs = tuple((prefix, size) for prefix, size in limits.items())
    return Node(state or State(), NodeConfig(1, 7, 1 << 40, 1 << 20, 1 << 20, 60_000, limits=pairs))


def apply(node, *commands) -> None:
    pack = [Proposed(ProposalId(9, 1), each) for each in commands]
    node.step(inputs.Committed(node.state.applied_index + 1, 1, pack))


def settled(node):
    while node.has_work():
        node.work()
    return node.quotas.report()


def verdict(node, command, *missed):
    """Return the refusal of a command, or None if it is proposed; `missed` is committed already."""
    effects = [*node.step(inputs.CommandReceived("client", command, 10)), *node.begin_reads()]
    if isinstance(effects[0], ReadIndex):
        apply(node, *missed)
        effects = node.step(inputs.ReadReady(effects[0].round, node.state.applied_index))
    (effect,) = effects
    assert isinstance(effect, Reply | Propose)
    return effect.answer if isinstance(effect, Reply) else None


def guarded(key, mod, value=b""):
    return Txn(
        (Compare(CompareResult.EQUAL, CompareTarget.MOD, key, b"", mod),), (Put(key, value),), ()
    )


@pytest.fixture
def full() -> Node:
    node = member(**{"": "2KiB"})
    apply(node, Put(WIDGETS + b"a", bytes(2_000)))
    return node


def test_at_a_limit_new_keys_and_real_growth_are_refused(full) -> None:
    nested = Txn((), (), (Txn((), (Put(WIDGETS + b"b"),), ()),))
    for command in (guarded(WIDGETS + b"b", 0), nested, guarded(WIDGETS + b"a", 2, bytes(3_025))):
        assert verdict(full, command) == FULL
    assert [(use.prefix, use.refused) for use in settled(full).limits] == [(WIDGETS, 3)]
    assert not full.state.alarms


def test_finalizers_deletions_and_other_resources_go_on(full) -> None:
    for command in (
        guarded(WIDGETS + b"a", 2, bytes(3_024)),
        DeleteRange(WIDGETS + b"a"),
        Put(b"/registry/example.com/gadgets/a"),
        guarded(WIDGETS + b"deleted-meanwhile", 1),
    ):
        assert verdict(full, command) is None


def test_a_member_that_lags_behind_a_deletion_or_a_creation_does_not_refuse(full) -> None:
    assert verdict(full, Put(WIDGETS + b"b"), Put(WIDGETS + b"b")) is None
    assert verdict(full, Put(WIDGETS + b"c"), DeleteRange(WIDGETS + b"a")) is None


def test_a_limit_on_one_resource_replaces_that_of_each(full) -> None:
    row = Setting(row_name(WIDGETS.decode()), "unlimited")
    apply(full, ManagementChange((replace(None, row),)))
    assert verdict(full, Put(WIDGETS + b"b")) is None


@pytest.mark.parametrize("root", ["/tenants/acme.com/", "/tenants/acme.com/registry/"])
def test_a_tenant_with_a_dot_in_its_name_is_not_starved(root) -> None:
    node, below = member(**{"": "40%", root: "1"}), root.encode()
    apply(node, Put(below + b"pods/x/1"))
    vital = [b"leases/x/1", b"minions/1", b"namespaces/1", b"masterleases/1"]
    assert [verdict(node, Put(below + each)) for each in vital] == [None] * 4
    assert verdict(node, Put(below + b"pods/x/2")).text.startswith(f"trine: {root} has reached")


@pytest.mark.parametrize("is_own_limit", [True, False])
@pytest.mark.parametrize(
    "root", ["/tenants/jobs/", "/tenants/ingress/registry/", "/t/namespaces/", "/t/pods/eu/"]
)
def test_a_tenant_with_the_name_of_a_resource_is_not_starved(root, is_own_limit) -> None:
    node, below = member(**{root if is_own_limit else "": "1"}), root.encode()
    apply(node, Put(below + b"pods/x/1"))
    vital = [b"leases/x/1", b"minions/1", b"namespaces/1", b"masterleases/1"]
    assert [verdict(node, Put(below + each)) for each in vital] == [None] * 4
    is_limited = is_own_limit or "namespaces" not in root
    assert (verdict(node, Put(below + b"pods/x/2")) is not None) == is_limited


@pytest.mark.parametrize(
    ("prefix", "key", "is_admitted"),
    [
        ("/registry/jobs/", "/registry/jobs/leases/x/", True),
        ("/t/", "/t/jobs/leases/x/", True),
        ("/t/leases/", "/t/leases/leases/x/", True),
        ("/t/jobs/leases/", "/t/jobs/leases/x/", False),
        ("/t/jobs/minions/", "/t/jobs/minions/", False),
        ("", "/t/a/configmaps/leases/", False),
        ("", "/registry/configmaps/minions/", False),
        ("/t/a/", "/t/a/configmaps/minions/", False),
        ("/t/a/leases/", "/t/a/leases/minions/", False),
        ("/t/a.io/", "/t/a.io/configmaps/minions/", False),
        ("/t/jobs/", "/t/jobs/configmaps/namespaces/", False),
        ("/t/", "/t/jobs/b.io/widgets/masterleases/", False),
        ("/t/jobs/", "/t/jobs/registry/services/specs/minions/", False),
    ],
)
def test_only_a_limit_on_them_refuses_leases_and_no_namespace_escapes_its_tenants_limit(
    prefix, key, is_admitted
) -> None:
    node = member(**{prefix: "1"})
    apply(node, Put(key.encode() + b"1"))
    assert (verdict(node, Put(key.encode() + b"2")) is None) == is_admitted


@pytest.mark.parametrize(
    ("prefix", "group"),
    [("/registry/a.io/", "/registry/a.io/"), ("/t/", "/t/a.io/"), ("/t/a.io/leases/", "/t/a.io/")],
)
def test_a_custom_resource_that_is_named_leases_is_limited(prefix, group) -> None:
    node = member(**{prefix: "1"})
    apply(node, Put(group.encode() + b"leases/1"))
    refused = verdict(node, Put(group.encode() + b"leases/2"))
    assert refused.text.startswith(f"trine: {prefix} has reached")


def test_a_tenant_at_its_limit_still_gets_leases_nodes_and_namespaces() -> None:
    node = member(**{"": "1", "/a/": "1"})
    vital = [b"/a/leases/x/", b"/a/minions/", b"/a/namespaces/", b"/a/masterleases/"]
    apply(node, *(Put(each + b"1") for each in vital))
    assert [verdict(node, Put(each + b"2")) for each in (*vital, b"/b/pods/x/")] == [None] * 5
    assert verdict(node, Put(b"/a/pods/x/1")).text.startswith("trine: /a/ has reached its limit")


def test_counts_equal_a_full_count_after_compactions_restarts_snapshots_and_expiries() -> None:
    node = member(**{"/registry/": "1GiB"})
    keys = [b"/registry/%s/%d" % (name, n) for name in (b"pods", b"events") for n in range(1_100)]
    apply(node, LeaseGrant(5, 60), *(Put(key, bytes(300), 5 * (b"ev" in key)) for key in keys * 2))
    for change in (Compact(3_000), LeaseExpire(5, 1, 1), Compact(4_402)):
        apply(node, change)
        settled(node)  # The three share the state, which any of them would scrub.
        restarted, installed = member(node.state), member()
        installed.step(inputs.Installed(node.state))
        for each in (restarted, installed, node):
            report = settled(each)
            assert (report.is_complete, list(count_faults(each, report))) == (True, [])
    pods, events = (report.resources[b"/registry/%s/" % name] for name in (b"pods", b"events"))
    assert (pods.keys, pods.writes, events.keys, events.writes) == (1_100, 2_200, 0, 3_300)
    assert pods.live_bytes + events.old_bytes == node.state.resident_bytes


def test_a_large_deletion_is_counted_in_slices() -> None:
    node = member()
    apply(node, *(Put(b"/a/b/%d" % n) for n in range(3 * counts.SLICE_CHANGES)))
    settled(node)
    apply(node, DeleteRange(b"/", b"\0"))
    left = [node.quotas.report().resources[b"/a/b/"].keys for _ in range(3)]
    assert left == [2 * counts.SLICE_CHANGES, counts.SLICE_CHANGES, 0]


def test_other_keys_have_a_bounded_number_of_rows_and_crowd_out_no_resource() -> None:
    node = member()
    apply(node, *(Put(b"/jobs/%d/state" % n) for n in range(600)), Put(WIDGETS + b"a"))
    report = settled(node)
    assert (len(report.resources), report.others.keys) == (accounts.OTHER_PREFIXES_MAX + 1, 100)
    assert report.resources[WIDGETS].keys == 1


def flooded(resources, sizes) -> Node:
    """Return a member with a quota of 200 kB, at which objects were made until all are refused."""
    node = Node(State(), NodeConfig(1, 7, 200_000, 1 << 20, 1 << 20, 60_000, limits=sizes))
    for number in range(150):
        for name in resources:
            put = Put(b"/registry/%s/shop/%d" % (name, number), bytes(500))
            if verdict(node, put) is None:
                apply(node, put)
    return node


@pytest.mark.parametrize("count", [3, 30])
@pytest.mark.parametrize("own", [(), (("/registry/r0/", "95%"),)])
def test_resources_that_grow_together_leave_room_for_leases_nodes_and_deletions(count, own):
    node = flooded([b"r%d" % each for each in range(count)], (("", "40%"), *own))
    assert 160_000 <= node.state.resident_bytes <= 180_000
    assert "objects fill 80% of the quota" in verdict(node, Put(b"/registry/r0/shop/x")).text
    assert {(use.limit_bytes, use.is_lowered) for use in settled(node).limits} == {
        (180_000 - node.state.resident_bytes, True)
    }
    for key in (b"leases/kube-system/a", b"minions/a", b"secrets/shop/small", b"r0/shop/0"):
        assert verdict(node, Put(b"/registry/" + key, bytes(1_000))) is None
    apply(node, DeleteRange(b"/registry/r1", b"/registry/r2"), Put(b"next"))
    assert verdict(node, Put(b"/registry/r0/shop/x")) is None


@pytest.mark.parametrize(
    "sizes", [(), (("", "unlimited"),), (("", "40%"), ("/registry/jobs/", "unlimited"))]
)
def test_a_resource_without_a_limit_is_not_refused_near_the_quota(sizes):
    node = flooded([b"jobs"], sizes)
    assert (node.state.index.key_count, node.state.resident_bytes > 170_000) == (150, True)


def test_a_resource_above_both_of_its_limits_is_not_told_to_raise_its_own() -> None:
    node = flooded([b"jobs"], (("", "40%"),))
    assert "trine quota set" in verdict(node, Put(b"/registry/jobs/shop/x")).text
    apply(node, Put(b"filler", bytes(85_000)))
    assert "raise --quota-backend-bytes" in verdict(node, Put(b"/registry/jobs/shop/x")).text
