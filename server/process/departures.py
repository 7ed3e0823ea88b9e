"""Restarts a member in the same process when the cluster does not accept its data directory.

    it has no data, and its cluster exists already    it empties its directory, and joins
    the log says that its directory is replaced       it runs on new files beside the old ones
    those new files hold the cluster's data           it moves them into the place of the old ones

`core.cluster.conduct` decides, and `server.directory.rejoining` moves the files.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from functools import partial

from attrs import evolve

from core.cluster.conduct import Step
from core.model.errors import NO_LEADER
from net.etcd.member_handle import MemberHandle
from net.observe.telemetry import Logger
from net.peers.greeter import Greeter
from net.peers.hello import Contact
from server.configuration.clustering import Joined, KnownMember
from server.configuration.config import Config
from server.directory import layout
from server.directory.opening import Directory
from server.directory.rejoining import (
    Phase,
    Rejoin,
    Return,
    come_back,
    is_rejoining,
    leave,
    mark_complete,
    rejoin,
    resume,
)
from server.directory.repairs import Repair, record

Restart = Callable[[Directory, str], object]
"""Prepares the directory of a stopped member for its next start; also takes a timestamp."""


@contextmanager
def next_start(config: Config, where: Directory, log: Logger) -> Generator[Config]:
    """Finish what an earlier run began in the directory; yield the configuration of the next run.

    If that run uses new files, this holds the lock of the data directory meanwhile.
    """
    if (joined := come_back(where)) is not None:
        config = evolve(config, joined=joined)
    if is_rejoining(where):
        lock = where.disk.lock(f"{where.data}/{layout.LOCK}")
        try:
            found = resume(where)
            if found is not None and found.phase is Phase.RECEIVES:
                log.info("getting the cluster's data; the old files stay until it is whole")
                yield evolve(config, joined=found.joined, successor=found.successor)
                return
        finally:
            lock.release()
        if found is not None:
            config = evolve(config, joined=found.joined)
            _log_moved(f"{where.data}/{found.aside}", found, log)
    yield config


class Departures:
    """Follows the greeter of one run: refuses clients, and stops the member to restart it."""

    def __init__(
        self,
        greeter: Greeter,
        port: MemberHandle,
        stop: Callable[[], None],
        log: Logger,
        *,
        is_on_new_files: bool,
    ) -> None:
        self.restart: Restart | None = None
        """What to do once the member has stopped; None if it ends."""
        self._greeter = greeter
        self._handle = port
        self._stop = stop
        self._log = log
        self._is_on_new_files = is_on_new_files
        self._is_ending = False
        self.follow()

    def end(self) -> None:
        """End the process after this run. A needed restart is detected again at the next start."""
        self._is_ending = True
        self.restart = None

    def follow(self) -> None:
        """Refuse or serve clients, and begin a restart, as the greeter says now."""
        greeter = self._greeter
        refuses = greeter.refuses_clients or self._is_on_new_files or self.restart is not None
        # Clients know this error, and try another member.
        self._handle.refuse_clients(NO_LEADER if refuses else None)
        if self._is_on_new_files and greeter.is_settled:
            self._restart_with(_complete)
        if greeter.restart_contacts is not None and self.restart is None:
            self._depart(greeter.restart_contacts)

    def _depart(self, contacts: Sequence[Contact]) -> None:
        greeter, departure = self._greeter, self._greeter.departure
        assert departure is not None, "INV-DATA-KEPT"
        members = tuple(KnownMember(each.id, each.name, each.urls) for each in contacts)
        joined = Joined(departure.cluster_id, departure.member_id or greeter.member_id, members)
        fields = {"cluster": f"{joined.cluster_id:x}", "told_by": f"{departure.by.id:x}"}
        if departure.step is Step.JOINS:
            assert not self._is_on_new_files, "INV-DATA-KEPT"
            self._log.info("the cluster exists already; joining it", **fields)
            self._restart_with(partial(_leave, Return(joined, has_data=False)))
            return
        self._log.warn("the cluster has replaced the data directory of this member", **fields)
        wanted = Rejoin(joined, greeter.claim().successor)
        self._restart_with(lambda where, _: rejoin(where, wanted))

    def _restart_with(self, restart: Restart) -> None:
        if self.restart is None and not self._is_ending:
            self.restart = restart
            self._handle.refuse_clients(NO_LEADER)
            self._stop()


def _complete(where: Directory, stamp: str) -> None:
    record(where.disk, where.data, Repair.DIRECTORY)
    mark_complete(where, stamp)


def _leave(back: Return, where: Directory, stamp: str) -> None:
    leave(where, back, stamp)


def _log_moved(path: str, found: Rejoin, log: Logger) -> None:
    if found.may_lose_writes:
        log.error(
            "this member has joined a cluster with another history; its old files may hold "
            "acknowledged writes that the cluster lacks: check them, then delete the folder",
            path=path,
        )
    else:
        log.warn(
            "moved the old data of this member aside; delete it once the cluster is healthy",
            path=path,
        )
