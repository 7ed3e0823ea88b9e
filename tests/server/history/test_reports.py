"""What history and diff tell of the changes, from the member, the archive, and both."""

import json

import pytest
from hypothesis import given, settings, strategies as st

from server.cli.history.wording import entry_text, period_text
from server.history.changes import Gap, Keys
from server.history.fields import Absent, Difference, differences
from server.history.marks import Period
from server.history.reports import each_change, entry_of, net_changes
from tests.support.pasts import LAYOUT, MARKED, Store, encrypted, key, value
from tests.support.stored_objects import entry

WEB, ALL = "deployments/shop/web", Keys(b"\0", b"\0")


def told(store, keys, after, *, is_sum=False, shows_secrets=False):
    """Return the lines without their times."""
    past = store.past()
    found = (net_changes if is_sum else each_change)(past, keys, after)
    entries = (entry_of(each, past, is_sum=is_sum, shows_secrets=shows_secrets) for each in found)
    texts = (entry_text(each._replace(period=Period(None, None)), LAYOUT) for each in entries)
    return "\n".join(texts).replace("  time unknown", "").splitlines()


def test_history_tells_the_life_of_an_object():
    store = Store()
    first = entry("helm", {"f:spec": {"f:replicas": {}}})
    second = entry("kubectl-patch", {"f:spec": {"f:replicas": {}}}, 1)
    store.create(WEB, {"replicas": 1}, managedFields=[first])
    store.create(WEB, {"replicas": 2}, managedFields=[second], labels={"a.b/c": "d"}, generation=2)
    store.create(WEB, {"replicas": 2}, managedFields=[second], **MARKED)
    store.delete(WEB)
    store.create("namespaces/shop")
    store.undo(WEB)
    assert told(store, Keys(key(WEB)), 1) == [
        f"2  created  {WEB}  by helm",
        f"3  changed  {WEB}  by kubectl-patch",
        '    metadata.labels["a.b/c"]: (none) -> "d"',
        "    spec.replicas: 1 -> 2",
        f"4  terminating  {WEB}",
        '    metadata.deletionTimestamp: (none) -> "2026-01-01T00:00:00Z"',
        '    metadata.labels["a.b/c"]: "d" -> (none)',
        f"5  deleted  {WEB}",
        f"7  restored  {WEB}",
    ]
    assert told(store, Keys(key(WEB)), 7) == [f"7  existed  {WEB}"]


def test_diff_tells_only_what_is_not_as_it_was():
    store = Store()
    for name in ("changed", "deleted", "replaced", "same"):
        after = store.put(f"/{name}", b"old")
    store.delete("/deleted", "/replaced", "/same")
    for name in ("changed", "created", "fleeting", "replaced"):
        store.put(f"/{name}", b"new\n\x1b[2J\xff")
    store.put("/same", b"old")
    store.delete("/fleeting")
    new = r'"new\n\u001b[2J\\xff"'
    assert told(store, ALL, after, is_sum=True) == [
        "9  changed  /changed", f'    value: "old" -> {new}',
        "10  created  /created", f"    value: (none) -> {new}",
        "6  deleted  /deleted",
        "12  replaced  /replaced", f'    value: "old" -> {new}',
    ]  # fmt: skip


def test_the_values_of_a_secret_are_hidden_in_every_form():
    store, label = Store(), "secrets/shop/login"
    whole = json.loads(value(label))
    forms = [json.dumps({**whole, "data": {"pw": each}}).encode() for each in ("hush1", "hush2")]
    for stored in (*forms, encrypted("one", "hush"), forms[0][:-1], forms[0]):
        store.put(label, stored)
    hidden = told(store, ALL, 1)
    assert "    data.pw: (hidden) -> (hidden)" in hidden
    assert "hush" not in "".join(hidden + told(store, ALL, 3, is_sum=True))
    assert '    data.pw: "hush1" -> "hush2"' in told(store, ALL, 1, shows_secrets=True)


def test_of_long_values_the_part_that_differs_is_shown():
    store = Store()
    for middle in (b"old", b"new"):
        store.put("/k", b"a" * 500 + middle + b"z" * 500)
    old, new = (f"...{'a' * 30}{each}{'z' * 127}..." for each in ("old", "new"))
    assert told(store, ALL, 2)[1] == f"    value: {old} -> {new}"


def test_lists_are_compared_by_place_and_true_is_not_one():
    assert differences(
        {"a": [1, {"b": 1}]}, {"a": [True, {"b": None}, 3]}, shows_secrets=False
    ) == [
        Difference("a[0]", 1, True),
        Difference("a[1].b", 1, None),
        Difference("a[2]", Absent.FIELD, 3),
    ]


@pytest.mark.parametrize(
    ("period", "words"),
    [
        ((None, None), "time unknown"),
        ((None, 5), "before"),
        ((5, None), "after"),
        ((0, 9000), "between"),
    ],
)
def test_a_time_that_is_not_known_is_not_made_up(period, words):
    assert period_text(Period(*period)).startswith(words)


@settings(max_examples=60, deadline=None)
@given(st.lists(st.tuples(st.sampled_from("abc"), st.booleans()), max_size=14), st.data())
def test_the_joined_changes_lead_from_any_known_state_to_the_newest(writes, data):
    store = Store()
    for number, (name, is_put) in enumerate([("a", True), *writes]):
        store.put(f"/{name}", b"%d" % number) if is_put else store.delete(f"/{name}")
    store.compact()
    store.put("/c", b"last")
    revisions = st.integers(1, store.revision)
    store.archived = sorted(map(sorted, data.draw(st.lists(st.tuples(revisions, revisions)))))
    past = store.past()
    after = past.readable(data.draw(revisions))
    state = {each.key: each.value for each in past.state(ALL, after)}
    changes = list(past.changes(ALL, after, past.last))
    state |= {each.key: each.value for each in changes}
    assert {name.decode(): one for name, one in state.items() if one} == store.contents()
    if not past.gaps(after, past.last):
        assert changes == [each for each in store.log if each.revision > after]


def test_a_deletion_in_a_gap_has_the_whole_gap_as_its_time():
    store = Store()
    store.put("/a", b"")
    store.delete("/a")
    store.put("/b", b"")
    store.compact()
    store.archived = [(1, 2)]
    past = store.past()
    assert past.gaps(1, 4) == [Gap(2, 4)]
    (deletion,) = past.changes(Keys(b"/a"), 2, 4)
    assert past.period_of(deletion.revision) == Period(2000, 4000)
