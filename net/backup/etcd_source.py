"""etcd as a source: a snapshot, a copied database, or the data directory of a stopped member."""

import os.path
import re
from base64 import b64decode
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import cached_property, partial
from hashlib import sha256
from typing import Any, Final

from attrs import evolve
from google.protobuf.message import DecodeError

from core.auth.commands import UserAdd, UserChangePassword
from core.auth.users import rows as auth_rows
from core.model.members import Member
from core.model.operations import (
    AlarmSet,
    AuthenticatedCommand,
    Command,
    Compact,
    LeaseGrant,
    LeaseRevoke,
    Put,
    Txn,
)
from core.mvcc.loading import BrokenStateError, Facts
from net.backup import etcd_log
from net.backup.etcd_buckets import Database
from net.backup.etcd_members import members_of
from net.backup.replay import Replay
from net.backup.source import NO_NOTES
from net.disk import Disk, DiskLocked, File, hold_on
from net.file_names import ETCD_DATABASE, ETCD_LOG, ETCD_SNAPSHOTS
from net.observe.excerpts import excerpt
from net.passwords import COST_DEFAULT, hash_of
from net.pb import auth_pb2, rpc_pb2 as pb
from net.pb.decode import change_of, delete_command, put_command, txn_command
from net.pb.storage_pb2 import ConfChange, Entry, InternalRaftRequest
from net.store import seal
from net.store.batch import ChangeRow, Note
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreError

DATABASE: Final = ETCD_DATABASE
"""Where the database is in a data directory."""
LOG: Final = ETCD_LOG
_NORMAL: Final = 0
_SECOND_API: Final = re.compile(rb"\x08[\x80-\xff]{0,9}[\x00-\x7f]\x12")
"""An id and a method begin a request of etcd's second API, by which 3.5 keeps its members."""


class EtcdFile:
    """A database in one file, with or without a hash behind it."""

    notes: Mapping[str, Note] = NO_NOTES

    def __init__(self, file: File, digest: bytes, *, drops_history: bool = False) -> None:
        self.digest = digest
        self.database = Database(file, drops_history=drops_history)
        self.notes = self.database.notes()
        version = self.database.version.removesuffix(".0")
        self.name = f"a database of etcd {version}" if version else "a database of etcd"
        self.scrubbed = self.database.finished
        self._file = file

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield the change rows in order, some at a time."""
        return self.database.rows()

    def facts(self) -> Facts:
        """Return what there is besides the rows."""
        return self.database.facts()

    def close(self) -> None:
        """Close the files."""
        self._file.close()


class EtcdDirectory:
    """The data directory of a stopped etcd: its database, and what only its log has."""

    notes: Mapping[str, Note] = NO_NOTES
    name = "a data directory of etcd"

    def __init__(
        self, disk: Disk, directory: str, log: str = "", *, drops_history: bool = False
    ) -> None:
        """`log`: where the write-ahead log is, if etcd ran with --wal-dir."""
        path = os.path.join(directory, DATABASE)
        log = log or os.path.join(directory, LOG)
        self._disk, self._directory, self._log_dir = disk, directory, log
        self._drops_history = drops_history
        with ExitStack() as opened:
            try:
                opened.callback(hold_on(plain_of(disk), path, alone=False).release)
            except DiskLocked as error:
                raise StoreError(
                    f"{error.filename} is {error.strerror} Stop that etcd, or take a snapshot "
                    "of it with: trine snapshot save"
                ) from error
            file = disk.open(path, writable=False)
            opened.callback(file.close)
            self.database = Database(file, drops_history=drops_history)
            self.log = etcd_log.read(disk, log, self.database.index)
            # All count, as for a member that wins the next election: etcd acknowledges a write
            # before its commit index is durable.
            self._entries = self.log.entries
            known = sha256(seal.sha256_of(file, file.size_bytes()))
            for entry in self._entries:
                known.update(entry.SerializeToString())
            self.digest = known.digest()
            if self.is_just_restored:  # Else etcd has served the data since, in its own way.
                self.notes = self.database.notes()
            self._opened = opened.pop_all()
        self.scrubbed = self.database.finished
        self._facts: Facts | None = None

    @cached_property
    def members(self) -> Mapping[int, Member]:
        """The members of its cluster, as etcd would list them after a start. Raises StoreError."""
        return members_of(self._disk, self._directory, self._log_dir, self.database, self.log)

    @property
    def member_ids(self) -> set[int]:
        """The ids of `members`, and its own."""
        return {self.log.member_id, *self.members}

    @property
    def is_just_restored(self) -> bool:
        """Whether etcdutl restored it, and no leader has written to it since.

        etcdutl ends the log with a snapshot in term 1. Every leader has a higher term.
        """
        index = self.log.commit_index
        snapshot = os.path.join(self._directory, ETCD_SNAPSHOTS, f"{1:016x}-{index:016x}.snap")
        return self.database.index + len(self._entries) == index and self._disk.exists(snapshot)

    @property
    def may_lack_commits(self) -> bool:
        """Whether records behind a tear in the log call entries committed that it has cut off."""
        tear = self.log.tear
        return tear is not None and tear.commit_index > self.database.index + len(self._entries)

    @property
    def torn_end(self) -> str:
        """A sentence on the entries that a tear in the log has cut off; "" if there is no tear."""
        tear, kept = self.log.tear, self.database.index + len(self._entries)
        if tear is None:
            return ""
        cut = (
            f"{tear.path} has a torn write at {tear.at}, as after a power loss. As in etcd, the "
            f"data ends with entry {kept}"
        )
        if self.may_lack_commits:
            return (
                f"{cut}. But later records say that entry {tear.commit_index} was committed: "
                "acknowledged writes may be lost, so restart clients that watch or cache"
            )
        if tear.last_index > kept:
            return f"{cut}; the entries up to {tear.last_index} are left out"
        return cut

    @contextmanager
    def _parsing(self, entry: Entry) -> Generator[None]:
        try:
            yield
        except (DecodeError, ValueError) as broken:
            raise StoreError(
                f"entry {entry.Index} of the log of {self._directory} is damaged: {broken}"
            ) from broken

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield the change rows in order, some at a time."""
        yield from self.database.rows()
        self._facts = self.database.facts()
        if self._entries:
            try:
                replay = Replay(self._facts, self.database.rows, drops_history=self._drops_history)
            except BrokenStateError as broken:
                why = excerpt(str(broken))
                raise StoreError(f"the database of {self._directory} is damaged: {why}") from broken
            yield self._apply(replay)
            state = replay.state
            self._facts = evolve(
                self._facts,
                index=self._entries[-1].Index,
                term=self._entries[-1].Term,
                revision=state.revision,
                compact_revision=replay.compact_revision,
                change_count=state.change_count,
                leases=[(i, each.ttl_s, each.generation) for i, each in state.leases.items()],
                alarms=sorted(state.alarms),
                auth=auth_rows(state.auth),
            )

    def facts(self) -> Facts:
        """Return what there is besides the rows."""
        assert self._facts is not None, "facts are known after the rows"
        return self._facts

    def _apply(self, replay: Replay) -> list[ChangeRow]:
        """Apply the log's entries as etcd does at its next start; return their rows."""
        rows: list[ChangeRow] = []
        for entry in self._entries:
            with self._parsing(entry):
                command = self._command(entry)
            if command is not None:
                rows += replay.apply(command, entry.Index, entry.Term)
        return rows

    def _command(self, entry: Entry) -> Command | None:
        """Return what an entry does to the data; None for elections, members and versions.

        Raises DecodeError and ValueError.
        """
        if entry.Type != _NORMAL:
            ConfChange.FromString(entry.Data)
            return None
        if not entry.Data:
            return None
        try:
            request = InternalRaftRequest.FromString(entry.Data)
        except DecodeError:
            if _SECOND_API.match(entry.Data):
                return None
            raise
        if request.v2:
            return None
        command = _command_of(request)
        _require_possible(command)
        if command is None or not request.header.username:
            return command
        return AuthenticatedCommand(request.header.username, request.header.auth_revision, command)

    def close(self) -> None:
        """Close the files."""
        self._opened.close()


def _command_of(request: InternalRaftRequest) -> Command | None:
    for name, convert in _COMMANDS.items():
        if request.HasField(name):
            return convert(getattr(request, name))
    return None


def _require_possible(command: object) -> None:
    """Raise ValueError for what etcd refuses before its log, and the state machine cannot apply."""
    if isinstance(command, Put) and not command.key:
        raise ValueError("it puts an empty key")
    if isinstance(command, Txn):
        for operation in (*command.success, *command.failure):
            if not operation:  # `txn_command` gives None for it.
                raise ValueError("its transaction has an empty operation")
            _require_possible(operation)


def _alarm(request: pb.AlarmRequest) -> Command | None:
    if request.action == pb.AlarmRequest.GET:
        return None
    return AlarmSet(request.memberID, request.alarm, request.action == pb.AlarmRequest.ACTIVATE)


def _user_add(message: bytes) -> Command:
    request = auth_pb2.AuthUserAddRequest.FromString(message)
    hashed = _password_hash(request.hashedPassword, request.password)
    return UserAdd(request.name, hashed, request.options.no_password)


def _password_change(message: bytes) -> Command:
    request = auth_pb2.AuthUserChangePasswordRequest.FromString(message)
    return UserChangePassword(
        request.name, _password_hash(request.hashedPassword, request.password)
    )


def _password_hash(hashed: str, password: str) -> bytes:
    """Return the bcrypt hash, which an etcd before 3.5 makes when it applies the entry."""
    if hashed or not password:
        return b64decode(hashed)
    made = hash_of(password, COST_DEFAULT)
    return made if isinstance(made, bytes) else b""


_COMMANDS: Final[Mapping[str, Callable[[Any], Command | None]]] = {
    "put": put_command,
    "delete_range": delete_command,
    "txn": txn_command,
    "compaction": lambda request: Compact(request.revision),
    "lease_grant": lambda request: LeaseGrant(request.ID, request.TTL),
    "lease_revoke": lambda request: LeaseRevoke(request.ID),
    "alarm": _alarm,
    "auth_enable": partial(change_of, "AuthEnable"),
    "auth_disable": partial(change_of, "AuthDisable"),
    "auth_user_add": _user_add,
    "auth_user_delete": partial(change_of, "UserDelete"),
    "auth_user_change_password": _password_change,
    "auth_user_grant_role": partial(change_of, "UserGrantRole"),
    "auth_user_revoke_role": partial(change_of, "UserRevokeRole"),
    "auth_role_add": partial(change_of, "RoleAdd"),
    "auth_role_delete": partial(change_of, "RoleDelete"),
    "auth_role_grant_permission": partial(change_of, "RoleGrantPermission"),
    "auth_role_revoke_permission": partial(change_of, "RoleRevokePermission"),
}
"""By the field of InternalRaftRequest."""
