"""Reads that wait together are permitted and refused as each would be alone."""

from hypothesis import example, given, strategies as st

from core.auth.permissions import permitted_gets, refusal
from core.auth.rights import Permission
from core.auth.users import Auth, Role, User
from core.events.effects import Reply
from core.events.inputs import QueryReceived, ReadReady
from core.model.operations import AuthenticatedQuery, LeaseLeases, Range
from core.mvcc.ranges import PageCounts, read
from core.requests.queries import CHECKED_TOGETHER_MIN
from tests.support.long_packs import new_node

ROLES = {
    "ann": Role("ann", (Permission(0, b"b", b"e"), Permission(0, b"f", b"g"))),
    "bob": Role("bob", (Permission(1, b"a", b"z"), Permission(0, b"c", b""))),
}
USUAL = [AuthenticatedQuery("ann", 5, Range(b"c"))] * CHECKED_TOGETHER_MIN
KEYS = st.sampled_from((b"a", b"b", b"c", b"d", b"e", b"f"))
READS = st.builds(
    lambda *fields: Range(*fields), KEYS, st.sampled_from((b"", b"", b"", b"\0", b"e"))
)
NAMES = st.sampled_from(("ann", "ann", "bob", "gone"))
OTHERS = READS | st.builds(AuthenticatedQuery, NAMES, st.sampled_from((5, 5, 4, 0)), READS)


def node_with_users():
    node = new_node()
    users = {name: User(name, roles=(name,)) for name in ROLES}
    node.state.auth = Auth(enabled=True, revision=5, users=users, roles=ROLES)
    return node


@given(st.lists(OTHERS, max_size=2))
@example([AuthenticatedQuery("ann", 5, Range(b"e"))])
@example([AuthenticatedQuery("ann", 5, Range(b"c", b"f"))])
@example([AuthenticatedQuery("bob", 5, Range(b"d"))])
@example([AuthenticatedQuery("ann", 4, Range(b"c"))])
def test_each_read_of_a_round_gets_its_own_answer(others) -> None:
    node, queries = node_with_users(), [*USUAL, *others]
    for each in enumerate(queries):
        node.step(QueryReceived(*each))
    (number,) = node.queries.pending.begin(has_leader=True)
    effects = node.step(ReadReady(number, node.state.applied_index))
    assert [each for each in effects if type(each) is Reply] == [
        Reply(token, refusal(node.state, each) or read(node.state, each.query, PageCounts()))
        for token, each in enumerate(queries)
    ]


def test_only_reads_of_single_keys_are_checked_together() -> None:
    state = node_with_users().state
    assert permitted_gets(state, USUAL) == [each.query for each in USUAL]
    assert permitted_gets(state, [*USUAL, AuthenticatedQuery("ann", 5, LeaseLeases())]) is None
