"""A leader takes other members' commands, but not their changes of members."""

import pytest

from core.model.codec import encode, encode_pack
from core.model.members import MemberRole
from core.model.operations import Command, MemberIdentify, MemberPublish, Put, RoleAssign
from net.event_loop.forwarding import may_be_forwarded


@pytest.mark.parametrize(
    ("command", "is_taken"),
    [
        (MemberPublish(3, "c", ("http://c:2379",), 0), True),
        (RoleAssign(3, MemberRole.SPARE), False),
        (MemberIdentify(3, 7), False),
    ],
)
def test_a_pack_with_a_change_of_members_is_refused(command: Command, is_taken: bool) -> None:
    pack = encode_pack([encode((1, 1), Put(b"k", b"v")), encode((1, 2), command)])
    assert may_be_forwarded(pack) == is_taken


def test_other_bytes_are_refused() -> None:
    assert not may_be_forwarded(b"\xff")
