"""What a member admits: no command outgrows an entry, a turn or a row, and none lacks its right."""

from collections.abc import Sequence

import attrs
import pytest

from core.apply import txn as transactions
from core.apply.batches import has_batch_after
from core.auth.commands import (
    AuthDisable,
    AuthEnable,
    PermissionKind,
    RoleAdd,
    RoleGrantPermission,
    UserAdd,
    UserGrantRole,
    UserRevokeRole,
)
from core.events.effects import Effect, Propose, Reply
from core.events.inputs import (
    ChangeReceived,
    CommandReceived,
    Committed,
    Greeted,
    QueryReceived,
    ReadReady,
)
from core.management.commands import MANAGEMENT_KIND
from core.model import errors, limits
from core.model.answers import BatchAnswer, Done, TxnAnswer
from core.model.codec import LONG_ENTRY_KIND, ProposalId, Proposed, encode
from core.model.members import Member
from core.model.operations import (
    AlarmSet,
    AuthenticatedCommand,
    BatchDryRun,
    Command,
    Compact,
    Compare,
    DeleteRange,
    MemberAdd,
    MemberUpdate,
    Operation,
    Put,
    Range,
    Recheck,
    SortOrder,
    SortTarget,
    Txn,
    WriteBatch,
    sizes_of,
)
from core.mvcc import weight
from core.mvcc.state import State, put_member
from core.node import Node, NodeConfig
from core.requests import admission
from net.peers.limits import FRAME_BYTES_MAX
from net.raft import messages

CONFIG = NodeConfig(1, 7, 1 << 40, 8 << 20, 1 << 20, 60_000)
ALL = Range(b"k", b"l")
PROPOSED = "proposed"


class World:
    """A member, and a log that it applies when the test says so."""

    def __init__(self, *commands: Command, config: NodeConfig = CONFIG) -> None:
        self.node = Node(State(), config)
        self.proposals: list[Propose] = []
        self.others(*commands)

    def others(self, *commands: Command) -> None:
        """Apply commands of other members."""
        self._apply([Proposed(ProposalId(9, 0), each) for each in commands])

    def offer(self, command: Command) -> object:
        """Return a client's answer, `PROPOSED`, or None if the member has not decided yet."""
        return self.outcome(self.node.step(CommandReceived("client", command, 100)))

    def commit(self) -> object:
        """Apply the member's proposals; return the last answer."""
        own, self.proposals = self.proposals, []
        return self._apply([Proposed(ProposalId(7, each.sequence), each.command) for each in own])

    def confirm(self, behind: int = 0) -> object:
        """Answer the member's ReadIndex request with an index that it lacks so many entries of."""
        (asked,) = self.node.begin_reads()
        index = self.node.state.applied_index + behind
        return self.outcome(self.node.step(ReadReady(asked[0], index)))

    def signed(self, user: str, command: Command) -> Command:
        return AuthenticatedCommand(user, self.node.state.auth.revision, command)

    def outcome(self, effects: Sequence[Effect]) -> object:
        found = None
        for each in effects:
            if type(each) is Propose:
                self.proposals.append(each)
                found = PROPOSED
            elif type(each) is Reply:
                found = each.answer
        return found

    def _apply(self, pack: list[Proposed]) -> object:
        self.last = self.outcome(
            self.node.step(Committed(self.node.state.applied_index + 1, 1, pack))
        )
        return self.last


def txn(*ops: Operation) -> Txn:
    return Txn((), ops, ())


def keys(count: int, size: int = 1) -> Txn:
    return txn(*(Put(b"k%04d" % number, bytes(size)) for number in range(count)))


# Entries.


def test_each_limit_of_an_entry_is_beyond_the_one_before() -> None:
    assert limits.REQUEST_BYTES_MOST < limits.COMMAND_BYTES_MAX < messages.ENTRY_BYTES_MAX
    assert messages.ENTRY_BYTES_MAX + 1_000 < FRAME_BYTES_MAX
    fullest = 1 + 4 * limits.PACK_COMMANDS_MAX + limits.PACK_BYTES_MAX
    assert fullest < messages.SHORT_ENTRY_BYTES_MAX == (4 << 20) + (64 << 10)


@pytest.mark.parametrize(
    "command",
    [
        Put(b"k", bytes(limits.PACK_BYTES_MAX)),
        DeleteRange(bytes(3 << 20), b"\1" * (3 << 20)),
        RoleAdd("r" * (5 << 20)),
        AuthenticatedCommand("u" * (5 << 20), 1, Put(b"k")),
    ],
    ids=lambda command: type(command).__name__,
)
def test_a_long_entry_waits_until_every_member_accepts_it(command: Command) -> None:
    world = World(config=attrs.evolve(CONFIG, are_members_fixed=False))
    found = [world.offer(command)]
    for number in (1, 2, 3):
        put_member(world.node.state, Member(number, "m", ("http://p:1",), ("http://c:1",)))
    for peer, reads in ((2, LONG_ENTRY_KIND), (3, MANAGEMENT_KIND), (3, LONG_ENTRY_KIND)):
        world.node.step(Greeted(peer, peer, counts=True, reads=reads))
        found.append(world.offer(command))
    assert found == [errors.REQUEST_TOO_LARGE] * 3 + [PROPOSED]


def test_no_member_proposes_more_than_a_follower_takes(monkeypatch: pytest.MonkeyPatch) -> None:
    command = Put(b"k", bytes(limits.PACK_BYTES_MAX))
    monkeypatch.setattr("core.requests.commands.COMMAND_BYTES_MAX", len(encode((0, 0), command)))
    longer = command._replace(key=b"kk")
    assert [World().offer(each) for each in (command, longer)] == [
        PROPOSED,
        errors.REQUEST_TOO_LARGE,
    ]


@pytest.mark.parametrize(
    ("command", "size_bytes", "is_admitted"),
    [
        (Put(b"k"), 100, True),
        (Txn((Compare(0, 2, b"k", b"", 0),), (Put(b"k"),), (Range(b"k"),)), 100, True),
        (Put(b"k"), limits.PACK_BYTES_MAX // 9, False),
        (txn(Put(b"k"), ALL), 100, False),
        (txn(txn(Put(b"k"))), 100, False),
        (Txn((Compare(0, 2, b"k", b"l", 0),), (Put(b"k"),), ()), 100, False),
        (Txn((), (Put(b"k"),), (ALL,)), 100, False),
        (AlarmSet(1, 1, True), 100, False),
        (Put(b"k", ignore_value=True), 100, False),
        (txn(Put(b"k", ignore_value=True)), 100, False),
    ],
)
def test_only_commands_that_no_limit_concerns_are_admitted_together(
    command: Command, size_bytes: int, is_admitted: bool
) -> None:
    given = [CommandReceived(0, Put(b"a"), 10), CommandReceived(1, command, size_bytes)]
    assert World().node.admits_all(given) == is_admitted


@pytest.mark.parametrize(
    "change",
    [
        MemberAdd(2, ("http://a:1",) * 70_000),
        MemberAdd(2, ("http://a:1",), name="n" * 70_000),
        MemberUpdate(1, (f"http://{'a' * 70_000}:1",)),
    ],
    ids=["urls", "name", "url"],
)
def test_a_member_with_too_much_text_is_refused(change: MemberAdd | MemberUpdate) -> None:
    assert World().node.step(ChangeReceived(0, change)) == [Reply(0, errors.REQUEST_TOO_LARGE)]


# The work of transactions.


@pytest.fixture
def low(monkeypatch: pytest.MonkeyPatch) -> World:
    """A store of 100 keys of 1 kB; a transaction may visit 1,000 keys and return 300 kB."""
    world = World(keys(100, 1_000), config=attrs.evolve(CONFIG, request_bytes_max=2_000))
    monkeypatch.setattr(weight, "TXN_KEYS_MAX", 800)
    monkeypatch.setattr(weight, "TXN_ANSWER_BYTES_MAX", 298_000 - world.node.state.resident_bytes)
    return world


@pytest.mark.parametrize(
    ("op", "most"),
    [
        (ALL, 2),
        (txn(ALL), 2),
        (ALL._replace(keys_only=True), 10),
        (ALL._replace(count_only=True, revision=2), 10),
        (ALL._replace(limit=1, sort_target=SortTarget.MOD, sort_order=SortOrder.ASCEND), 10),
        (ALL._replace(limit=1, sort_target=SortTarget.VALUE, sort_order=SortOrder.ASCEND), 3),
        (Range(b"k0001"), 294),
        (Txn((Compare(0, 0, b"k", b"l", 1),), (), ()), 10),
    ],
)
def test_a_transaction_may_repeat_itself_up_to_a_limit(
    low: World, op: Operation, most: int
) -> None:
    found = [low.offer(txn(Put(b"a"), *[op] * count)) for count in (most, most + 1)]
    assert found == [PROPOSED, errors.TXN_READS_TOO_MUCH]
    assert type(low.commit()) is TxnAnswer


def test_values_above_the_members_own_limit_weigh_what_they_have(low: World) -> None:
    low.others(Put(b"large", bytes(100_000)))
    found = [low.offer(txn(Put(b"a"), *[Range(b"large")] * count)) for count in (3, 5)]
    assert found == [PROPOSED, errors.TXN_READS_TOO_MUCH]


def test_pages_and_counts_weigh_what_they_return(low: World) -> None:
    reads = (ALL._replace(limit=1), ALL._replace(count_only=True)) * 100
    assert low.offer(txn(Put(b"a"), *reads)) == PROPOSED


def test_a_transaction_that_only_reads_is_weighed_too(low: World) -> None:
    low.node.step(QueryReceived("client", Txn((), (ALL,), (ALL,) * 3)))
    assert low.confirm() == errors.TXN_READS_TOO_MUCH


def test_reads_of_a_transactions_own_puts_count(low: World) -> None:
    command = txn(Put(b"new", bytes(1_900)), *[Range(b"new")] * 200)
    assert low.offer(command) == errors.TXN_READS_TOO_MUCH


def test_reads_that_outgrow_the_limit_after_admission_are_left_out(low: World) -> None:
    assert low.offer(txn(Put(b"a"), *[Range(b"x", b"y")] * 50)) == PROPOSED
    low.others(txn(*(Put(b"x%d" % number) for number in range(50))))
    assert low.commit() == errors.TXN_READS_LEFT_OUT
    assert b"a" in low.node.state.index.live


@pytest.mark.parametrize("revision", [0, 2, 99])
def test_a_member_without_the_client_reads_nothing_and_has_the_same_state(
    revision: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    command = txn(Put(b"a"), txn(ALL._replace(revision=revision)), DeleteRange(b"k0001"))
    asked, other = World(keys(3)), World(keys(3))
    asked.offer(command)
    asked.commit()
    monkeypatch.delattr(transactions, "read")
    other.others(command)
    assert other.node.state.state_hash() == asked.node.state.state_hash()
    assert other.node.state.revision == (2 if revision == 99 else 3)


@pytest.mark.parametrize("operand", [b"", b"a", b"ab", b"abc", b"abcd", b"abd", b"b"])
def test_a_value_is_compared_as_a_whole_though_only_its_beginning_is_read(operand: bytes) -> None:
    state = World(Put(b"k1", b"abc"), Put(b"k2", b"abc")).node.state
    relations = [operand == b"abc", operand < b"abc", operand > b"abc", operand != b"abc"]
    for end in (b"", b"l"):
        compares = [Compare(result, 3, b"k1", end, operand) for result in range(4)]
        assert [transactions.holds(state, each) for each in compares] == relations


# Rows.


def test_a_role_grows_up_to_a_limit_with_the_grants_under_way(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(admission, "AUTH_ROW_BYTES_MAX", 1_000)
    world = World(RoleAdd("r"))
    grants = [RoleGrantPermission("r", 0, bytes((number,)) * 100, b"") for number in range(4)]
    assert [world.offer(each) for each in grants] == [PROPOSED] * 3 + [errors.TOO_MANY_REQUESTS]
    world.commit()
    assert world.offer(grants[3]) == errors.REQUEST_TOO_LARGE
    assert world.offer(grants[3]._replace(key=b"short")) == PROPOSED


def test_a_user_grows_up_to_the_same_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "AUTH_ROW_BYTES_MAX", 1_000)
    one, other = "a" * 600, "b" * 600
    world = World(UserAdd("u", b""), RoleAdd(one), RoleAdd(other), UserGrantRole("u", one))
    assert world.offer(UserGrantRole("u", other)) == errors.REQUEST_TOO_LARGE


def test_clients_raise_no_more_alarms_than_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "ALARMS_MAX", 2)
    world = World(AlarmSet(1, 1, True), AlarmSet(2, 1, True))
    asked = (AlarmSet(3, 1, True), AlarmSet(2, 1, True), AlarmSet(2, 1, False))
    assert [world.offer(each) for each in asked] == [errors.TOO_MANY_REQUESTS, PROPOSED, PROPOSED]


# Rights.


@pytest.fixture
def users() -> World:
    """Root, and ann, who may write the key k."""
    return World(
        UserAdd("root", b""), UserGrantRole("root", "root"), UserAdd("ann", b""), RoleAdd("r"),
        RoleGrantPermission("r", PermissionKind.WRITE, b"k", b""), UserGrantRole("ann", "r"),
        AuthEnable(),
    )  # fmt: skip


@pytest.mark.parametrize("command", [Put(b"x"), txn(Put(b"k"), txn(Range(b"k"))), RoleAdd("s")])
def test_a_command_without_its_right_is_not_proposed(users: World, command: Command) -> None:
    signed = users.signed("ann", command)
    assert not users.node.admits_all([CommandReceived(0, signed, 10)])
    assert [users.offer(signed), users.confirm()] == [None, errors.PERMISSION_REFUSED]
    assert users.proposals == []


@pytest.mark.parametrize(
    ("command", "change", "outcome"),
    [
        (RoleAdd("s"), UserGrantRole("ann", "root"), PROPOSED),
        (Put(b"x"), AuthDisable(), PROPOSED),
        (Put(b"x"), RoleGrantPermission("r", 1, b"x", b""), errors.AUTH_OLD_REVISION),
        (Put(b"x"), AlarmSet(1, 1, True), errors.NO_SPACE),
    ],
)
def test_a_member_that_lags_catches_up_before_it_refuses(
    users: World, command: Command, change: Command, outcome: object
) -> None:
    assert [users.offer(users.signed("ann", command)), users.confirm(behind=1)] == [None, None]
    users.others(users.signed("root", change))
    assert users.last == outcome


def test_an_admitted_command_is_checked_again_in_log_order(users: World) -> None:
    assert users.offer(users.signed("ann", Put(b"k"))) == PROPOSED
    users.others(users.signed("root", UserRevokeRole("ann", "r")))
    assert users.commit() == errors.AUTH_OLD_REVISION


# Write batches.

ALONE = attrs.evolve(CONFIG, are_members_fixed=True, quota_bytes=100_000, request_bytes_max=20_000)


def pods(count: int, size: int = 1_000) -> tuple[Put, ...]:
    return tuple(Put(b"/registry/pods/a/%d" % number, bytes(size)) for number in range(count))


def asked(world: World, query) -> object:
    world.node.step(QueryReceived("client", query))
    return world.confirm()


@pytest.mark.parametrize(
    ("before", "sizes", "writes", "words"),
    [
        ((), {}, pods(70), "has no room for"),
        ((), {}, pods(1, 20_000), "request is too large"),
        ((AlarmSet(1, 1, True),), {}, pods(1), "database space exceeded"),
        ((AlarmSet(1, 2, True),), {}, pods(1), "corrupt cluster"),
        ((), {"": "4KiB"}, pods(4), "/registry/pods/ would pass its limit of 4 KiB"),
        ((), {"/registry/": "4KiB"}, pods(4), "/registry/ would pass its limit of 4 KiB"),
        ((Put(b"k", bytes(70_000)),), {"": "40%"}, pods(12), "objects fill 80% of the quota"),
    ],
)
def test_a_batch_and_its_dry_run_are_refused_alike_without_an_alarm(before, sizes, writes, words):
    world = World(*before, config=attrs.evolve(ALONE, limits=tuple(sizes.items())))
    refusal = asked(world, BatchDryRun(sizes_of(writes)))
    assert words in refusal.text
    assert (asked(world, Recheck(WriteBatch((), writes))), world.proposals) == (refusal, [])


def test_the_deletions_of_a_batch_make_room_for_its_later_puts() -> None:
    *old, new = pods(4)
    world = World(*old, config=attrs.evolve(ALONE, limits=(("", "4KiB"),)))
    writes = old[1], DeleteRange(old[0].key), new
    assert (asked(world, BatchDryRun(sizes_of(writes))), world.proposals) == (Done(4), [])
    assert asked(world, Recheck(WriteBatch((), writes))) == PROPOSED
    assert world.commit() == BatchAnswer(7)


def test_a_batch_follows_the_compaction_that_it_needs_and_the_next_is_refused_meanwhile() -> None:
    world = World(*pods(1, 10_000) * 6, config=attrs.evolve(ALONE, compacts_for_room=True))
    batch = Recheck(WriteBatch((), pods(40)))
    assert [asked(world, batch), asked(world, batch)] == [PROPOSED, errors.TOO_MANY_REQUESTS]
    assert [type(each.command) for each in world.proposals] == [Compact, WriteBatch]
    assert (world.commit(), world.proposals) == (BatchAnswer(47), [])


def test_a_batch_is_not_written_if_its_user_has_ceased_to_be_root() -> None:
    users = [
        each
        for name in ("root", "ann")
        for each in (UserAdd(name, b""), UserGrantRole(name, "root"))
    ]
    world = World(*users, AuthEnable(), config=ALONE)
    assert asked(world, Recheck(world.signed("ann", WriteBatch((), pods(2))))) == PROPOSED
    world.others(world.signed("root", UserRevokeRole("ann", "root")))
    assert (world.commit(), world.node.state.revision) == (errors.PERMISSION_REFUSED, 1)


def test_batches_of_two_members_do_not_pass_the_quota_together() -> None:
    world, writes = World(config=ALONE), pods(80)
    batch = Recheck(WriteBatch((), writes[:40]))
    assert asked(world, batch) == PROPOSED
    world.others(WriteBatch((), writes[40:], admitted_revision=1))
    assert (world.commit(), world.proposals) == (errors.TOO_MANY_REQUESTS, [])
    assert "has no room for" in asked(world, batch).text


@pytest.mark.parametrize("before", [Put(b"k"), Put(b"other"), AlarmSet(1, 2, True)])
def test_the_index_of_a_batch_is_recorded_whether_it_is_written_or_not(before) -> None:
    world = World(before, config=ALONE)
    world.others(WriteBatch((), (DeleteRange(b"k"),)))
    state = world.node.state
    assert [has_batch_after(state, state.applied_index - lag) for lag in (0, 1)] == [False, True]
