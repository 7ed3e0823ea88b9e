"""Changes of a role, and checks of a lease, do not go through all that came before."""

from random import Random

import pytest

from core.apply.machine import apply
from core.auth import permissions, users
from core.auth.changes import Changed, change
from core.auth.commands import RoleAdd, RoleGrantPermission, RoleRevokePermission
from core.auth.rights import Permission, Spans
from core.auth.users import Auth, Role, User, escaped, escaped_size, role_row
from core.model.errors import PERMISSION_NOT_GRANTED, PERMISSION_REFUSED
from core.model.operations import AuthenticatedCommand, DeleteRange, LeaseGrant, LeaseRevoke, Put
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State


def test_each_byte_is_escaped_as_in_stored_rows() -> None:
    data = bytes(range(256))
    plain = bytes(range(0x21, 0x7F)).replace(b"%", b"%25")
    low, high = (b"".join(b"%%%02X" % n for n in span) for span in (range(0x21), range(0x7F, 256)))
    assert (escaped(data), escaped_size(data)) == (low + plain + high, len(low + plain + high))


@pytest.mark.parametrize("first", [(), (Permission(0, b"c"), Permission(1, b"a")) * 2])
def test_a_changed_role_is_the_one_that_sorting_all_permissions_gives(
    first: tuple[Permission, ...],
) -> None:
    chance, auth, known = Random(1), Auth(roles={"r": Role("r", first)}), list(first)
    for _ in range(500):
        one = Permission(chance.randrange(3), chance.choice((b"a", b"b", b"c ")), b"")
        one = one._replace(range_end=chance.choice((b"", b"\0", b"x")))
        before = role_row(Role("r", tuple(known)))
        same = [at for at, each in enumerate(known) if each[1:] == one[1:]]
        if chance.random() < 0.4:
            done = change(auth, RoleRevokePermission("r", *one[1:]))
            known = [each for each in known if each[1:] != one[1:]]
            if not same:
                assert done == PERMISSION_NOT_GRANTED
                continue
        else:
            done = change(auth, RoleGrantPermission("r", *one))
            if same:
                known[same[0]] = one
            else:
                known = sorted((*known, one), key=lambda each: each.key)
        role = Role("r", tuple(known))
        assert isinstance(done, Changed)
        assert (auth.roles["r"], done.new[0], done.old[0]) == (role, role_row(role), before)


def test_a_grant_writes_one_line(monkeypatch: pytest.MonkeyPatch) -> None:
    written: list[bytes] = []
    monkeypatch.setattr(users, "escaped", lambda data: written.append(data) or data)
    auth = Auth()
    change(auth, RoleAdd("r"))
    for number in range(100):
        change(auth, RoleGrantPermission("r", 0, b"%d" % number, b""))
    assert len(written) == 2 * 100


class Leased:
    """A lease 1, root, and ann, who may write the keys below b."""

    def __init__(self) -> None:
        self.state = State(
            auth=Auth(
                True,
                5,
                {"root": User("root", roles=("root",)), "ann": User("ann", roles=("r",))},
                {"r": Role("r", (Permission(1, b"a", b"b"),))},
            )
        )
        self.do("root", LeaseGrant(1, 60))

    def do(self, user: str, command: object) -> object:
        signed = AuthenticatedCommand(user, self.state.auth.revision, command)
        return apply(self.state, signed, 1, 1, PageCounts()).answer


def test_each_key_of_a_lease_is_checked_once(monkeypatch: pytest.MonkeyPatch) -> None:
    checked: list[bytes] = []
    cover = Spans.cover
    monkeypatch.setattr(Spans, "cover", lambda *given: checked.append(given[1]) or cover(*given))
    world = Leased()
    for number in range(300):
        if number == 200:
            world.do("root", Put(b"z", lease=1))
        world.do("ann", Put(b"a%d" % number, lease=1))
    assert len(world.state.leases[1].keys) == 201
    assert len(checked) < 2 * 300 + 20


def test_what_is_remembered_of_a_lease_changes_no_answer() -> None:
    chance, world = Random(2), Leased()
    state, found = world.state, set()
    for _ in range(2_000):
        key = b"z" if chance.random() < 0.1 else b"a%d" % chance.randrange(12)
        if chance.random() < 0.03:
            end = chance.choice((b"b", b"\0", b"a5"))
            state.auth.roles["r"] = Role("r", (Permission(1, b"a", end),))
            state.auth.changed()
        world.do("root", chance.choice((*[Put(key, lease=1)] * 3, Put(key), DeleteRange(key))))
        if chance.random() < 0.5:
            rights = state.auth.rights(state.auth.users["ann"])
            right = None if all(map(rights.may_write, state.leases[1].keys)) else PERMISSION_REFUSED
            revoke = AuthenticatedCommand("ann", state.auth.revision, LeaseRevoke(1))
            assert permissions.refusal(state, revoke) == right
            found.add(right)
    assert len(found) == 2
