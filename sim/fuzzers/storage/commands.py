"""Draws commands for every table of the store.

Names and ids come from small pools with edge values, which all tables share: a user, a role and a
setting of one name lie in one table of SQLite, and half of the ids do not fit its signed integers.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple, cast

from google.protobuf.message import Message

from core.auth import commands as auth
from core.management.commands import ManagementChange, delete, replace
from core.management.tables import Backup, Row, Setting, Token, TrustedKey
from core.model import checks, limits, operations as ops
from core.mvcc.state import State
from net.pb import auth_pb2, decode, rpc_pb2 as pb
from sim.etcd_oracle.history import History
from sim.fuzzers.fuzzer import Fuzzer
from sim.fuzzers.kv.kv_requests import KvRequests
from sim.fuzzers.membership.member_table import drawn_change

_ROOT: Final = "root"
_NAMES: Final = ("a", "A", "b %\n", "ü", "auth", "k8sd", "1")
_IDS: Final = (1, 2**63, 2**63 - 1, 2**64 - 1, 2, 2**63 + 1, 300)


class Drawn(NamedTuple):
    """A command, and the request that does the same to `sim.etcd_oracle`, if that models it."""

    command: ops.Command
    request: Message | None = None


class Commands:
    """The commands of one run. Most of them fit the state, and change it."""

    def __init__(self, fuzzer: Fuzzer, history: History) -> None:
        self._fuzzer = fuzzer
        self._requests = KvRequests(fuzzer, history)
        self._names = _ROOT, *fuzzer.chance.sample(_NAMES, fuzzer.pick(1, 2))

    def write(self) -> Iterator[Drawn]:
        """Yield a write of keys or leases, unless it is one that never enters the log."""
        draw, pick = self._requests, self._fuzzer.pick
        # Whatever a run prefers, it needs keys and tombstones.
        varied = self._fuzzer.vary("write", "put", "put", "many", "delete", "txn", "lease")
        match pick(varied, varied, varied, "many", "delete"):
            case "put":
                request = draw.put()
                if self._fuzzer.odds(0.05) and not request.ignore_value:
                    request.value = bytes(9_000)
                if not checks.check_put(put := decode.put_command(request)):
                    yield Drawn(put, request)
            case "delete":
                deletion = draw.delete()
                if not checks.check_delete(command := decode.delete_command(deletion)):
                    yield Drawn(command, deletion)
            case "lease" if self._fuzzer.odds(0.3):
                yield Drawn(ops.LeaseRevoke(lease := draw.lease()), pb.LeaseRevokeRequest(ID=lease))
            case "lease":
                lease, ttl_s = draw.lease(), pick(1, 60, limits.LEASE_TTL_S_MAX)
                yield Drawn(ops.LeaseGrant(lease, ttl_s), pb.LeaseGrantRequest(ID=lease, TTL=ttl_s))
            case kind:
                whole = draw.txn() if kind == "txn" else self._many_puts()
                txn = decode.txn_command(whole)
                if not checks.check_txn(txn, limits.TXN_OPS_MAX) and not ops.is_readonly(txn):
                    yield Drawn(txn, whole)

    def compaction(self) -> Drawn:
        """Return a compaction."""
        revision = self._requests.revision()
        return Drawn(ops.Compact(revision), pb.CompactionRequest(revision=revision))

    def alarm(self) -> Drawn:
        """Return a command that raises an alarm."""
        kind = self._fuzzer.pick(pb.NOSPACE, pb.CORRUPT)
        member = self._fuzzer.pick(*_IDS)
        request = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=member, alarm=kind)
        return Drawn(ops.AlarmSet(member, kind, True), request)

    def members(self, state: State) -> Drawn:
        """Return a change of the member table."""
        fuzzer, pick = self._fuzzer, self._fuzzer.pick
        change = drawn_change(fuzzer)
        if not state.members or fuzzer.odds(0.3):
            return Drawn(ops.MemberAdd(number := pick(*_IDS), (f"u{number}",)))
        member = state.members[pick(*sorted(state.members))]
        commands: tuple[ops.Command, ...] = (
            change._replace(id=_IDS[change.id - 1]), change._replace(id=member.id),
            ops.MemberPublish(member.id, self._name(), self._names[: pick(0, 2)], pick(0, *_IDS)),
            ops.MemberIdentify(member.id, pick(*_IDS), member.incarnation, fuzzer.odds(0.3)),
            ops.MemberRemove(member.id),
        )  # fmt: skip
        return Drawn(fuzzer.vary("members", *commands))

    def users(self) -> Iterator[Drawn]:
        """Yield a change of users or roles, often with the changes that it needs."""
        fuzzer, user, role = self._fuzzer, self._name(), self._name()
        password = fuzzer.pick(b"", b"hash", b"\0\xff %\n")
        span = self._requests.span()
        grant = self._grant(role, *span)
        add = auth.UserAdd(user, password, not password), auth.RoleAdd(role)
        root = auth.UserAdd(_ROOT, b"hash"), auth.RoleAdd(_ROOT), auth.UserGrantRole(_ROOT, _ROOT)
        series: tuple[tuple[auth.AuthChange, ...], ...] = (
            (*add, auth.UserGrantRole(user, role)), (add[1], grant), (*root, auth.AuthEnable()),
            (grant, auth.RoleRevokePermission(role, *span)), (auth.AuthDisable(),),
            (auth.UserDelete(user),), (auth.RoleDelete(role),), (auth.UserRevokeRole(user, role),),
            (auth.UserChangePassword(user, password),), (auth.UserDelete(user), add[0]),
        )  # fmt: skip
        yield from map(Drawn, fuzzer.vary("users", *series))

    def management(self, state: State) -> Drawn:
        """Return an edit of the management database."""
        pick, key, text = self._fuzzer.pick, self._name(), self._fuzzer.pick("", self._name())
        number, owner = pick(0, -1, 2**63 - 1), pick("", *(f"{each:x}" for each in state.members))
        rows: tuple[Row, ...] = (
            Token(key, text, 1, number), Setting(key, text), TrustedKey(key, text, owner, number),
            Backup(key, text, 1, number, 3, "ff", owner, True),
        )  # fmt: skip
        row = self._fuzzer.vary("management", *rows)
        was = state.management.get(type(row), key)
        edit = delete(was) if was is not None and self._fuzzer.odds(0.5) else replace(was, row)
        return Drawn(ManagementChange((edit,)))

    def _grant(self, role: str, key: bytes, end: bytes) -> auth.AuthChange:
        request = auth_pb2.AuthRoleGrantPermissionRequest(name=role)
        request.perm.key, request.perm.range_end = key, end
        request.perm.permType = cast("auth_pb2.Permission.Type", self._requests.enum("right", 3))
        return decode.change_of("RoleGrantPermission", request.SerializeToString())

    def _name(self) -> str:
        return self._fuzzer.pick(*self._names)

    def _many_puts(self) -> pb.TxnRequest:
        draw = self._requests
        keys = self._fuzzer.chance.sample(draw.all, self._fuzzer.pick(1, 2, 4, 7))
        puts = (pb.PutRequest(key=key, value=draw.value()) for key in keys)
        return pb.TxnRequest(success=[pb.RequestOp(request_put=each) for each in puts])


def cleared(member: int, kind: int) -> Drawn:
    """Return the command that clears an alarm."""
    alarm = pb.NOSPACE if kind == pb.NOSPACE else pb.CORRUPT
    request = pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=member, alarm=alarm)
    return Drawn(ops.AlarmSet(member, kind, False), request)
