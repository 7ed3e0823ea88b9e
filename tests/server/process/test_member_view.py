"""A running member as the control interface sees it: its id, the leader, the other members."""

from pathlib import Path
from typing import cast

import attrs

from core.model.members import Member, MemberRole
from core.node import NodeConfig
from net.disk import RealDisk
from net.etcd.calls import Call
from net.etcd.member_handle import MemberHandle
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store.batch import Identity
from server.configuration.clustering import KnownMember
from server.directory.opening import Directory, Opened, open_member
from server.http.control import OwnRequest
from server.process.member_view import MemberView

ONE = Member(0xA1, "a", ("http://a:1",), ("http://a:2",))
TWO = Member(0xB2, "", ("http://b:1",), (), MemberRole.JOINING)
THREE = Member(0xC3, "c", ("http://c:1",), (), MemberRole.SPARE)


@attrs.define
class Asked:
    """A port that records its requests."""

    calls: list[tuple[str, Call, bytes]] = attrs.field(factory=list[tuple[str, Call, bytes]])

    def ask(self, method: str, call: Call, message: bytes) -> None:
        self.calls.append((method, call, message))


def opened(path: Path) -> Opened:
    config = NodeConfig(
        member_id=0,
        origin=1,
        quota_bytes=1 << 30,
        request_bytes_max=1 << 20,
        fragment_bytes=1 << 20,
        progress_interval_ms=600_000,
    )
    where = Directory(RealDisk(), str(path), str(path / "journal"), segment_bytes=1 << 20)
    identity = Identity(0xCC, ONE.id)
    return open_member(
        where, config, Metrics(), SILENT, identity=identity, founders=[ONE, TWO, THREE]
    )


def test_a_joining_member_is_listed_as_a_stand_by(tmp_path: Path) -> None:
    member = opened(tmp_path)
    port = Asked()
    # Of a port only `ask` is used.
    seen = MemberView(member, cast("MemberHandle", port))
    assert (seen.member_id, seen.cluster_id, seen.revision) == (0xA1, 0xCC, 1)
    assert (seen.leader, seen.term) == tuple(member.driver.engine.role)[1::-1]
    assert seen.members() == (
        KnownMember(0xA1, "a", ("http://a:1",), ("http://a:2",)),
        KnownMember(0xB2, "", ("http://b:1",), role=1),
        KnownMember(0xC3, "c", ("http://c:1",), is_learner=True, role=2),
    )
    question = OwnRequest(lambda _: None)
    seen.begin("MemberList", question, b"")
    assert port.calls == [("MemberList", question, b"")]
    member.close()
