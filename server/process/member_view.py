"""Connects the `/control` endpoint and the cluster files to the running member, and starts them.

Rule: a view without state of its own, over the driver and the member's handle. Only the
reactor's task uses it.
"""

from __future__ import annotations

from collections.abc import Callable

import trio

from core.model.members import MemberRole
from core.mvcc.raising import awaits_revision
from net.etcd.calls import Call
from net.etcd.member_handle import MemberHandle
from net.observe.telemetry import Logger
from server.cluster.cluster_files import ClusterFiles
from server.configuration.clustering import KnownMember
from server.configuration.config import Config
from server.directory.opening import Opened
from server.http.control import Control
from server.management.tables import Tables
from server.process.platform import Platform


class MemberView:
    """One running member, as `server.http.control.Member`."""

    def __init__(self, opened: Opened, port: MemberHandle) -> None:
        self._driver = opened.driver
        self._identity = opened.identity
        self._handle = port

    @property
    def member_id(self) -> int:
        """The member's id, in its cluster."""
        return self._identity.member_id

    @property
    def cluster_id(self) -> int:
        """The id of its cluster."""
        return self._identity.cluster_id

    @property
    def leader(self) -> int:
        """The id of the leader that this member follows; 0 if it knows none."""
        return self._driver.engine.role.leader

    @property
    def term(self) -> int:
        """Raft's term."""
        return self._driver.engine.role.term

    @property
    def revision(self) -> int:
        """The revision up to which this member has applied the log."""
        return self._driver.node.state.revision

    def members(self) -> tuple[KnownMember, ...]:
        """Return all members. One that is about to become a voter is listed as a stand-by."""
        return tuple(
            KnownMember(
                member.id,
                member.name,
                member.peer_urls,
                member.client_urls,
                member.is_learner,
                MemberRole.STAND_BY if member.role == MemberRole.JOINING else member.role,
                bool(member.incarnation),
                member.incarnation,
            )
            for _, member in sorted(self._driver.node.state.members.items())
        )

    def begin(self, method: str, call: Call, message: bytes) -> None:
        """Begin a request to this member itself; `call` gets the answer."""
        self._handle.ask(method, call, message)


class ControlServices:
    """Control and cluster files of one member."""

    def __init__(
        self,
        opened: Opened,
        port: MemberHandle,
        config: Config,
        log: Logger,
        ground: Platform,
        *,
        wake: Callable[[], None],
    ) -> None:
        view = MemberView(opened, port)
        self.tables = Tables(opened.driver.node, port.give, wake)
        self.control = Control(
            view,
            config,
            now_ms=ground.now_ms,
            wake=wake,
            in_thread=ground.in_thread,
            disk=ground.directory(config).disk,
            boundary=port.boundary,
            has_users=lambda: opened.driver.node.state.auth.enabled,
            has_revision=lambda: not awaits_revision(opened.driver.node.state),
        )
        self._cluster_files = ClusterFiles(
            view, config, log, tell=self.control.update_own, in_thread=ground.in_thread
        )

    def start(self, nursery: trio.Nursery) -> None:
        """Start the tasks of the control endpoint and the cluster files."""
        nursery.start_soon(self.control.run)
        nursery.start_soon(self._cluster_files.run)
