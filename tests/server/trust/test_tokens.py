"""The text of a token, and the rules of its use at each step of a join."""

import pytest

from core.apply.machine import apply
from core.apply.management import ROW_CHANGED
from core.management.commands import ManagementChange, insert, replace
from core.management.tables import ROWS_MAX, Token
from core.model.operations import MemberAdd, MemberRemove
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from server.configuration.arguments import ArgumentError, read_arguments
from server.trust.errors import TrustError
from server.trust.join_token import PREFIX, JoinToken, read_token
from server.trust.tokens import KEPT_S, admitted, creation, revocation, status_of

WHOLE = JoinToken("b", "5e" * 32, 100, "ca" * 32, (("https://[::1]:1", "ab" * 32),))
OPEN = Token("hash", "b", 0, 100)
BOUND = OPEN._replace(used_by="key", member="b0")
URLS = ("https://b:1",)
STEPS = (
    MemberAdd(0xA0, ("https://a:1",), name="a"),
    ManagementChange((insert(OPEN),)),
    ManagementChange((replace(OPEN, BOUND),)),
    MemberAdd(0xB0, URLS),
    MemberRemove(0xB0),
)
CREATED, CLAIMED, ADDED, REMOVED = 2, 3, 4, 5


def test_a_token_without_its_flag_is_not_repeated_in_the_error():
    with pytest.raises(ArgumentError) as refusal:
        read_arguments([WHOLE.text()], {})
    assert str(refusal.value) == "a join token needs its flag: write it as --join=TOKEN."


def after(steps):
    state = State()
    for command in STEPS[:steps]:
        apply(state, command, 1, 1, PageCounts())
    return state


def change(state, edits):
    return apply(state, ManagementChange(tuple(edits)), 1, 1, PageCounts()).answer


def test_a_token_that_a_terminal_wrapped_is_read():
    text = WHOLE.text()
    assert read_token(f" {text[:40]}\r\n{text[40:]}\n") == WHOLE


def test_a_token_cut_at_any_place_is_refused_with_what_to_do():
    text = WHOLE.text()
    for size in range(len(text)):
        told = "cut short" if size >= len(PREFIX) else "not a join token"
        with pytest.raises(TrustError, match=f"{told}.*trine token create"):
            read_token(text[:size])


@pytest.mark.parametrize("more", ["é", "AAAA", "'", "\udcff"])
def test_a_token_with_more_behind_it_is_refused(more):
    with pytest.raises(TrustError, match="mistyped"):
        read_token(WHOLE.text() + more)


@pytest.mark.parametrize(
    ("steps", "now_s", "row"), [(CREATED, 99, OPEN), (CLAIMED, 99, BOUND), (ADDED, 999, BOUND)]
)
def test_the_same_key_continues_after_each_step(steps, now_s, row):
    assert admitted(after(steps), "hash", "key", URLS, now_s) == row


@pytest.mark.parametrize(
    ("steps", "key", "url", "now_s", "told"),
    [
        (CREATED, "key", "https://b:1", 100, "expired at 1970-01-01T00:01:40Z"),
        (CLAIMED, "key", "https://b:1", 100, "expired"),
        (CREATED, "key", "https://a:1", 0, "member a0 has https://a:1 already"),
        (CLAIMED, "other", "https://b:1", 0, "used already"),
        (ADDED, "other", "https://b:1", 0, "used already.*trine member remove b0"),
        (ADDED, "key", "https://c:1", 0, "began its join at https://b:1"),
        (REMOVED, "key", "https://b:1", 0, "was removed"),
    ],
)
def test_all_others_are_refused(steps, key, url, now_s, told):
    with pytest.raises(TrustError, match=told):
        admitted(after(steps), "hash", key, (url,), now_s)


def test_of_two_members_that_saw_a_token_open_only_one_binds_it():
    assert change(after(CLAIMED), [replace(OPEN, BOUND._replace(used_by="other"))]) == ROW_CHANGED


def test_a_new_token_revokes_the_unused_one_of_its_name():
    state = after(CLAIMED)
    change(state, creation(state, Token("new", "b", 1, 100)))
    assert [status_of(state, each, 1) for each in state.management.rows(Token)] == [
        "revoked",
        "open",
    ]


@pytest.mark.parametrize("name", ["a", "b"])
def test_a_member_gets_no_token_even_before_its_first_start(name):
    with pytest.raises(TrustError, match=f"trine member remove {name}0"):
        creation(after(ADDED), Token("new", name, 1, 100))


def test_revoking_a_used_token_names_the_removal():
    with pytest.raises(TrustError, match="trine member remove b0"):
        revocation(after(ADDED), "b", 1)


@pytest.mark.parametrize(("others", "now_s"), [(3, 100 + KEPT_S), (ROWS_MAX - 1, 100)])
def test_ended_tokens_go_after_a_week_or_when_the_table_is_full(others, now_s):
    state, new = after(ADDED), Token("new", "c", now_s, now_s + 1)
    change(state, [insert(Token(str(n), "x", 0, 100)) for n in range(others)])
    change(state, creation(state, new))
    assert state.management.rows(Token) == [BOUND, new]
