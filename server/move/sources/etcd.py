"""etcd or Trine as the source of a move: a snapshot, continued by a watch."""

import os.path
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial

from core.mvcc.following import Ending, Reported
from core.mvcc.loading import Facts
from net.backup import etcd_log
from net.backup.etcd_source import DATABASE, LOG, EtcdDirectory
from net.backup.etcd_v2 import may_have_v2_keys
from net.backup.followed import Followed
from net.backup.opening import open_source
from net.backup.source import COUNTER_MAX, OvertakenError, Source
from net.disk import Disk, RealDisk, lock_owner
from net.store.errors import StoreError
from server.client.calls import Access, CallError, reachable, snapshot
from server.client.snapshots import write_snapshot
from server.configuration.memory import size_text
from server.move.running_etcd import (
    Changes,
    MoveError,
    Seen,
    auth_revision_of,
    compact_revision_of,
    ending_of,
    look,
    revision_of,
)
from server.move.sources.clients import predecessor_at, v2_keys_at
from server.output import progress
from server.replacement.checks import V2_KEYS, Predecessor

_LOG_RETRIES = 2
_USERS_CHANGED = "users or roles were changed since the copy was made"


class RunningEtcd:
    """See `Running` for the methods. `directory` is needed only if etcd is to be stopped."""

    def __init__(self, access: Access, directory: str = "", *, drops_history: bool = False) -> None:
        self._drops_history = drops_history
        self._access = access
        self._directory = directory
        self._changes: Changes | None = None
        self._member_id = 0
        self._checked_index = 0
        """The source had applied this entry before it last listed its members."""
        self._seen: Seen | None = None
        self._auth_revision = 0
        self._copied: Facts | None = None
        self._last: Facts | None = None
        """The facts in the directory, once etcd has ended."""

    @property
    def revision(self) -> int:
        return self._watch.revision if self._last is None else self._last.revision

    def check(self) -> str:
        _, status = reachable(self._access)
        self._member_id, self._checked_index = status.header.member_id, status.raftAppliedIndex
        try:
            seen = self._seen = look(self._access)
        except CallError as fault:
            if self._member_id:
                raise
            raise MoveError(
                "the source is not etcd. For kine give its SQLite file with --source-data, for "
                "k8s-dqlite its storage directory, and --fence=unit:NAME or --fence=manifest:PATH"
            ) from fault
        if re.match(r"3\.[0-4]\.", seen.version):
            raise MoveError(
                f"a move needs etcd 3.5 or newer, and this is {seen.version}: stop it and run "
                "trine serve on its directory, or restore a snapshot of it"
            )
        if seen.alarms:
            raise MoveError(
                f"the source has the alarm {seen.alarms[0]}: solve that first, and disarm it"
            )
        count = len(seen.members)
        if self._directory:
            self._check_directory(count)
        return (
            f"version {seen.version}, {count} member{'s' * (count != 1)}, revision "
            f"{seen.revision}, {size_text(seen.size_bytes)}"
        )

    def predecessor(self) -> Predecessor:
        assert self._seen is not None, "it follows a check"
        left: Sequence[str] = ()
        if self._directory:
            has_v2 = may_have_v2_keys(self._directory, os.path.join(self._directory, LOG))
            left = (V2_KEYS,) if has_v2 else ()
        elif self._seen.version.startswith("3.5."):
            left = v2_keys_at(self._access, reachable(self._access)[0])
        return predecessor_at(self._access, self._seen.client_urls, left)

    def compacted(self) -> int:
        return compact_revision_of(self._access)

    def newest(self) -> int:
        return revision_of(self._access)

    def copy(
        self, disk: Disk, path: str, later: Callable[[], Iterator[Sequence[Reported]]]
    ) -> Source:
        if self._last is not None:
            return self._files()
        self._auth_revision = auth_revision_of(self._access)
        # It begins before the copy, so that no compaction meanwhile can take what is behind it.
        self._follow(None)
        endpoint, _ = reachable(self._access)
        with progress() as advance:
            write_snapshot(path, snapshot(self._access, endpoint), advance, disk)

        def after(copied: Facts) -> Iterator[Sequence[Reported]]:
            self._copied = copied
            if copied.revision < self.revision:
                # The copy came from a member that was behind the others.
                self._follow(copied.revision)
            return later()

        copy = open_source(path, disk, drops_history=self._drops_history)
        return Followed(copy, after, self._ending, drops_history=self._drops_history)

    def until(self, revision: int) -> Iterator[Sequence[Reported]]:
        return self._watch.until(revision)

    def waiting(self, limit_s: float) -> Iterator[Sequence[Reported]]:
        return self._watch.waiting(limit_s)

    def obstacle(self) -> str:
        return ""

    def writer(self) -> str | None:
        return lock_owner(os.path.join(self._directory, DATABASE))

    def rest(self) -> Iterator[Sequence[Reported]]:
        assert self._copied is not None, "the rest follows a copy"
        known = self.revision
        with closing(self._files()) as files:
            self._require_whole(files)
            changes = [
                Reported(key, mod, create, version, lease, value)
                for rows in files.rows()
                for _, mod, _, key, create, version, _, lease, _, value in rows
                if mod > known
            ]
            self._last = last = files.facts()
        if last.revision < known:
            raise MoveError(f"{self._directory} ends before revision {known} of the source")
        if last.compact_revision > known:
            raise OvertakenError(f"the source was compacted at revision {last.compact_revision}")
        if sorted(last.auth) != sorted(self._copied.auth):
            raise OvertakenError(_USERS_CHANGED)
        yield changes

    def close(self) -> None:
        if self._changes is not None:
            self._changes.close()

    @property
    def _watch(self) -> Changes:
        assert self._changes is not None, "changes follow a copy"
        return self._changes

    def _files(self) -> EtcdDirectory:
        return EtcdDirectory(RealDisk(), self._directory, drops_history=self._drops_history)

    def _follow(self, after: int | None) -> None:
        self.close()
        self._changes = Changes(self._access, after)

    def _check_directory(self, members: int) -> None:
        if members > 1:
            raise MoveError(
                f"the source has {members} members, and the others take writes when one stops: "
                "use --fence=corrupt-alarm"
            )
        if not os.path.isdir(os.path.join(self._directory, LOG)):
            raise MoveError(f"{self._directory} has no {LOG}: use --fence=corrupt-alarm")
        if self.writer() is None:
            raise MoveError(f"no etcd runs on {self._directory}: give the source's --data-dir")
        if (owner := self._running_log().member_id) != self._member_id:
            raise MoveError(
                f"{self._directory} belongs to the member {owner:x}, and the source is "
                f"{self._member_id:x}: --source-data and --from must name the same server"
            )

    def _running_log(self) -> etcd_log.Log:
        """Read the log's last file, in which a record that is being written may look damaged."""
        read = partial(etcd_log.read, RealDisk(), os.path.join(self._directory, LOG), COUNTER_MAX)
        for _ in range(_LOG_RETRIES):
            with suppress(StoreError):
                return read()
        return read()

    def _require_whole(self, files: EtcdDirectory) -> None:
        """Refuse the stopped source's files for what has happened since the last `check`."""
        log = os.path.join(self._directory, LOG)
        if etcd_log.configuration_changes(RealDisk(), log, self._checked_index) != []:
            raise MoveError("the members of the source changed while it stopped: begin again")
        if files.log.tear is not None and files.log.tear.last_index:
            raise MoveError(files.torn_end)

    def _ending(self) -> Ending:
        assert self._copied is not None, "the end follows a copy"
        if self._last is not None:
            leases = {lease: ttl_s for lease, ttl_s, _ in self._last.leases}
            return Ending(leases, self._last.compact_revision)
        if auth_revision_of(self._access) != self._auth_revision:
            raise OvertakenError(_USERS_CHANGED)
        return ending_of(self._access, self._copied.compact_revision)
