"""Names of release 0.1.1 that the simulator no longer uses, kept for programs that import them.

They let a program play a greeting without connections. Simulated members run the shipped mesh over
`sim.environment.wires`. `core.old_paths` leads here.
"""

from collections.abc import Callable, Mapping
from typing import cast

from attrs import define, field

from core.cluster.incarnations import Verdict
from core.model.codec import NEWEST_KIND
from net.observe.telemetry import Logger
from net.peers.connection import PeerConnection
from net.peers.greeter import Greeter
from net.peers.hello import (
    HELLO,
    REFUSE,
    Contact,
    Hello,
    Refusal,
    decode_hello,
    decode_refusal,
    encode_hello,
    encode_refusal,
)
from net.peers.mesh import Dialler, Mesh, Self
from net.transport.listen import PeerInfo
from server.directory.opening import Opened
from server.process.peering import LogRoster
from sim.client_wire.words import peer_url


def greet(one: Greeter, other: Greeter) -> bool:
    """Whether two members accept each other's data directories."""
    return all(
        judge.judge(judged.member_id, judged.claim(judge.member_id)) is Verdict.COUNTS
        for judge, judged in ((one, other), (other, one))
    )


@define
class _Talk:
    """A connection, with the fields that the mesh uses."""

    info: PeerInfo
    mine: Hello | None
    is_dialled: bool
    theirs: Hello | None = None
    refusal: Refusal | None = None
    reason: str = ""
    is_open: bool = False


@define(eq=False)
class Greetings:
    """The handshakes of one life.

    Members are identified by id; `holders` says whose certificate each has.
    """

    me: int
    mesh: Mesh
    holders: Mapping[int, int]
    _mine: dict[int, Hello] = field(factory=dict[int, Hello], init=False)
    _accepted: dict[int, Hello] = field(factory=dict[int, Hello], init=False)
    """The HELLO of each peer's current handshake, if this member accepted it."""

    @classmethod
    def of(
        cls,
        opened: Opened,
        contacts: Mapping[int, Contact],
        holders: Mapping[int, int],
        log: Logger,
        bits: Callable[[int], int],
    ) -> "Greetings":
        """Return the handshakes of a member that begins to serve.

        `contacts` are the members in its flags.
        """
        identity = opened.identity
        me = Self(identity.cluster_id, identity.member_id, bits(64))
        dialler = cast(Dialler, None)  # Not used: the network connects members.
        roster = LogRoster(opened.driver, contacts)
        return cls(
            identity.member_id,
            Mesh(me, roster, dialler, log, bits, greeter=opened.greeter),
            holders,
        )

    def knows(self, peer: int) -> bool:
        """Whether this member's list has the peer. It greets no unknown member."""
        return peer in self.mesh.roster.known

    def hello(self, peer: int) -> bytes:
        """Return the HELLO for a peer."""
        me, greeter = self.mesh.me, self.mesh.greeter
        claim = None if greeter is None else greeter.claim(peer)
        urls = (peer_url(me.member_id),)
        hello = Hello(
            me.cluster_id, me.member_id, peer, me.life, claim=claim, urls=urls, reads=NEWEST_KIND
        )
        self._mine[peer] = hello
        self._accepted.pop(peer, None)
        return encode_hello(hello)

    def judge(self, peer: int, body: bytes, *, is_dialled: bool) -> tuple[bool, int, bytes]:
        """Decide about a HELLO.

        Returns whether it is accepted, and the channel and body of the response.

        `is_dialled`: the HELLO answers one from this member. Then there is a response only if it is
        refused.
        """
        talk = self._talk(peer, is_dialled=is_dialled)
        theirs = decode_hello(body)
        answer = self.mesh.judge(cast(PeerConnection, talk), theirs)
        self._accepted.pop(peer, None)
        if isinstance(answer, Hello):
            self._accepted[peer] = theirs
            return True, HELLO, b"" if talk.is_dialled else encode_hello(answer)
        return False, REFUSE, encode_refusal(*answer)

    def refused(self, peer: int, body: bytes) -> None:
        """Process a refusal by the other end.

        It can mean that this member was removed or replaced.
        """
        talk = self._talk(peer, is_dialled=peer in self._mine)
        talk.refusal, talk.reason = decode_refusal(body)
        talk.theirs = self._accepted.pop(peer, None)
        me = self.mesh.me
        talk.mine = talk.mine or Hello(me.cluster_id, me.member_id, peer, me.life)
        self.mesh.ended(cast(PeerConnection, talk))

    def _talk(self, peer: int, *, is_dialled: bool) -> _Talk:
        host = peer_url(self.holders.get(peer, peer)).split("//")[1].split(":")[0]
        info = PeerInfo(peer_url(peer).split("//")[1], is_secure=True, names=(host,))
        return _Talk(info, self._mine.get(peer) if is_dialled else None, is_dialled)
