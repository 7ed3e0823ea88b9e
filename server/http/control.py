"""What operators and joining members ask a running member: paths, JSON, and who may ask.

    GET  /members            the members, as etcd's peer port lists them
    GET  /control/cluster    the members, the leader, this member; ?linearizable=true asks a quorum
    GET  /control/describe   failure domain and weight of this member
    POST /control/join       {"peerURLs": [...]}            adds a learner, once for each URL
    POST /control/remove     {"id": "hex"}
    POST /control/promote    {"id": "hex"}
    POST /control/update     {"id": "hex", "peerURLs": [...]}
    POST /control/transfer   {"id": "hex"}                  gives leadership away
    POST /control/sql        {"statement": "...", "database": "k8s"}    columns and rows
    POST /control/trust/..., /join    tokens and certificates: `server.trust.service`

Rule: these paths exist on two listeners alone: the control socket, a file that only
its owner can open, and the peer port, where changes and SQL are for certificates of members, or
as `server.http.peer_rules` says. Ids are hexadecimal text. A fault is `{"error": sentence}` with a
status that is not 200; membership has etcd's texts, since etcd's own service does the work
(`net/etcd/cluster.py`).
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from typing import Final, Protocol

import attrs
import trio

from core.model.answers import Answer
from core.model.errors import INTERNAL_ERROR, INVALID_ARGUMENT, Failure
from net.disk import Disk, RealDisk
from net.etcd.calls import Call
from net.etcd.encode import Encoder
from net.observe.telemetry import Logger
from net.pb import rpc_pb2 as pb
from net.peers.hello import Contact
from net.peers.identity import speaks_for
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance
from net.transport.http1 import Http1Pending, Http1Request, Http1Response, internal_error
from net.transport.listen import Listener, ListenError, ListenUrl, PeerInfo, Role, listen
from server.configuration import control_socket
from server.configuration.clustering import KnownMember
from server.configuration.config import Config
from server.configuration.documents import (
    Fields,
    WrongRequestError,
    body_of,
    document,
    error_of,
    fault,
    id_of,
    listed,
    text_in,
    urls_of,
)
from server.configuration.dqlite import address_of
from server.http.peer_rules import change_refusal, page_refusal, sql_refusal

SOCKET: Final = control_socket.SOCKET
CLUSTER_ID_HEADER: Final = "X-Etcd-Cluster-ID"
RESTORE_HEADER: Final = "X-Trine-Restore"
"""The mark of the member's setting `restore`, once the restored cluster has its revision."""
TRUST: Final = "/control/trust/"
GUEST_BYTES_MAX: Final = 8 << 10
_NO_TOKENS: Final = (
    "this cluster does not use tokens: if it is a single member, stop it and run trine certs init; "
    "else use trine member add and trine certs files"
)
ASK_MS_MAX: Final = 10_000
"""How long a change of membership may take."""
TICK_S: Final = 0.25
SQL_WAITING_MAX: Final = 8
SQL_ROWS_MAX: Final = 100_000
SQL_BYTES_MAX: Final = 32 << 20
SQL_PATIENCE_MS: Final = 2_000
"""A caller that has closed its side of the connection gets only an answer that is so quick."""
SQL_REST_DIVISOR: Final = 10
"""A tenth of a query's time passes before the next begins: a WAL with readers cannot restart."""

Route = Callable[[Fields], Http1Response | Http1Pending]
"""Answers the body of a POST. Raises WrongRequestError."""


class Member(Protocol):
    """What control needs from the running member."""

    @property
    def member_id(self) -> int:
        """This member."""
        ...

    @property
    def cluster_id(self) -> int:
        """The cluster it belongs to."""
        ...

    @property
    def leader(self) -> int:
        """The leader as far as this member knows; 0 if there is none."""
        ...

    @property
    def term(self) -> int:
        """The newest term it knows."""
        ...

    @property
    def revision(self) -> int:
        """The newest revision it has applied."""
        ...

    def members(self) -> tuple[KnownMember, ...]:
        """The members as of what it has applied."""
        ...

    def begin(self, method: str, call: Call, message: bytes) -> None:
        """Hand a request to the Cluster or Maintenance service."""
        ...


def control_url(config: Config) -> ListenUrl | None:
    """Return the socket file to listen at; None if its name would be too long for the kernel."""
    path = config.control_socket or control_socket.usual_path(config.data_dir)
    fits = len(os.fsencode(path)) <= control_socket.PATH_MAX
    return ListenUrl("unix", path=path) if fits else None


def listen_control(config: Config, log: Logger) -> Listener | None:
    """Listen on the socket file, which only its owner can open; None if that is impossible.

    A member works without it: other requests come over the peer port.
    """
    url = control_url(config)
    if url is None:
        log.warn("no control socket: the path of the data directory is too long for a socket "
                 "file; give --control-socket, or trine shell the option -s")  # fmt: skip
        return None
    RealDisk().make_directory(config.data_dir)
    mask = os.umask(0o077)
    try:
        os.makedirs(os.path.dirname(url.path), exist_ok=True)
        os.umask(0o177)
        return listen(url, Role.HTTP)
    except (ListenError, OSError) as fault:
        log.warn("no control socket; give trine shell the option -s", reason=str(fault))
        return None
    finally:
        os.umask(mask)


class OwnRequest(Call):
    """A request of this member to one of its own services, with a callback for the answer."""

    __slots__ = ("_then",)

    def __init__(self, then: Callable[[bytes | Failure], None]) -> None:
        self._then = then
        self.over = False

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Take the core's answer, encoded as for a client."""
        if isinstance(answer, Failure):
            self.fail(answer)
        else:
            self.reply(encoder.answer(answer))

    def reply(self, message: bytes) -> None:
        """Take an encoded answer."""
        if not self.over:
            self.over = True
            self._then(message)

    def fail(self, failure: Failure) -> None:
        """Take a failure."""
        if not self.over:
            self.over = True
            self._then(failure)

    @property
    def entrance(self) -> Entrance:
        """Always control."""
        return Entrance.CONTROL

    def abort(self) -> None:
        """Take an internal error."""
        self.fail(INTERNAL_ERROR)


@attrs.define(eq=False, repr=False)
class _Waiting:
    question: OwnRequest
    pending: Http1Pending
    deadline_ms: int


class Control:
    """Answers the paths above. Owned by the reactor's task; `run` is a task of its own."""

    def __init__(
        self,
        member: Member,
        config: Config,
        *,
        now_ms: Callable[[], int],
        wake: Callable[[], None],
        in_thread: Callable[[Callable[[], Http1Response]], Awaitable[Http1Response]],
        disk: Disk | None = None,
        boundary: Boundary = NO_BOUNDARY,
        has_users: Callable[[], bool] = lambda: False,
        has_revision: Callable[[], bool] = lambda: True,
    ) -> None:
        self._has_revision = has_revision
        self.boundary = boundary
        self._has_users = has_users
        self._is_stopping = False
        self._member = member
        self._disk = disk
        self._config = config
        self._now_ms = now_ms
        self._wake = wake
        self._in_thread = in_thread
        url = control_url(config)
        self._socket = str(url) if url is not None else ""
        self._waiting: list[_Waiting] = []
        self._sql: deque[tuple[str, str, Http1Pending]] = deque()
        """The queries that wait: statement, database, and where the answer goes."""
        self._has_sql = trio.Event()
        self._has_waiting = trio.Event()
        self.for_members: dict[str, Route] = {}
        """More paths, for those who may change the cluster."""
        self.for_guests: dict[str, Route] = {}
        """The only paths for connections without a certificate."""

    def serves(self, peer: PeerInfo) -> bool:
        """Whether requests on a connection may use these paths."""
        is_peer_port = peer.role in (Role.PEER, Role.GUEST)
        return is_peer_port or bool(self._socket and peer.url == self._socket)

    def page_refusal(self, request: Http1Request, peer: PeerInfo) -> Http1Response | None:
        """Return the answer to a request on the peer port that a web page may have sent."""
        if peer.role not in (Role.PEER, Role.GUEST):
            return None
        urls = [url for each in self._member.members() for url in each.peer_urls]
        return page_refusal(request, peer, self._config, (*urls, *self._config.advertise_peer))

    def answer(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer a request on such a connection; None for an unknown path."""
        if peer.role is Role.GUEST:
            return self._answer_guest(request)
        refusal = partial(self._refusal, request.path, peer)
        reading = {
            "/members": self._members,
            "/control/cluster": lambda: self._cluster(request),
            "/control/describe": self._describe,
        }
        changing: dict[str, Route] = {
            "/control/join": lambda fields: self._join(fields, refusal()),
            "/control/remove": self._remove,
            "/control/promote": self._promote,
            "/control/update": self._update,
            "/control/transfer": self._transfer,
            "/control/sql": self._query,
            **self.for_members,
        }
        path = request.path
        if path.startswith(TRUST) and self._config.trust is None:
            return fault(_NO_TOKENS, HTTPStatus.NOT_FOUND)
        if path not in reading and path not in changing:
            return None
        wanted = "GET" if path in reading else "POST"
        if request.method != wanted:
            return fault(f"{path} needs the method {wanted}", HTTPStatus.METHOD_NOT_ALLOWED)
        if path in reading:
            return reading[path]()
        if not self._may_change(peer):
            return fault("the certificate does not belong to a member", HTTPStatus.FORBIDDEN)
        if path != "/control/join" and (refused := refusal()) is not None:
            return refused
        return _posted(changing[path], request)

    def _refusal(self, path: str, peer: PeerInfo) -> Http1Response | None:
        """Return the answer to a caller of the peer port who would get around the client port."""
        if peer.role is not Role.PEER:
            return None
        rule = sql_refusal if path == "/control/sql" else change_refusal
        sentence = rule(peer, self._config, has_users=self._has_users())
        return None if sentence is None else fault(sentence, HTTPStatus.FORBIDDEN)

    def _answer_guest(self, request: Http1Request) -> Http1Response | Http1Pending:
        route = self.for_guests.get(request.path)
        if route is None or request.method != "POST":
            return fault("this request needs the certificate of a member", HTTPStatus.FORBIDDEN)
        if len(request.body) > GUEST_BYTES_MAX:
            return fault("the request is too large", HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        return _posted(route, request)

    def _may_change(self, peer: PeerInfo) -> bool:
        """Whether the client is a member, as far as its certificate can prove that.

        A certificate that all members share proves that, and without TLS there is no proof. An
        authority may also have signed certificates of clients, and of removed members.
        """
        if peer.role is not Role.PEER or not peer.is_certified or self._config.peer_pinned:
            return True
        contacts = {
            each.id: Contact(each.id, each.name, each.peer_urls) for each in self._member.members()
        }
        return any(speaks_for(peer, each, contacts) for each in contacts)

    async def run(self) -> None:
        """Run queries, one after the other, and end requests that time out."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._run_sql)
            try:
                while True:
                    await self._has_waiting.wait()
                    await trio.sleep(TICK_S)
                    self._expire()
                    if not self._waiting:
                        self._has_waiting = trio.Event()
            finally:
                # The nursery waits for the thread of a query, which trio cannot cancel.
                self._is_stopping = True

    # Reading.

    def _members(self) -> Http1Response:
        listed = [
            {
                "id": one.id,
                "peerURLs": one.peer_urls,
                "name": one.name,
                "clientURLs": one.client_urls,
                **({"isLearner": True} if one.is_learner else {}),
                **({"isNamed": True} if one.is_named else {}),
            }
            for one in self._member.members()
        ]
        headers = [(CLUSTER_ID_HEADER, f"{self._member.cluster_id:x}")]
        if self._config.restore is not None and listed and self._has_revision():
            headers.append((RESTORE_HEADER, self._config.restore.mark))
        return attrs.evolve(document(listed), headers=tuple(headers))

    def _cluster(self, request: Http1Request) -> Http1Response | Http1Pending:
        if request.query.get("linearizable", ["false"])[-1] != "true":
            return document(self._view())
        message = pb.MemberListRequest(linearizable=True).SerializeToString()
        return self._ask("MemberList", message, lambda _: self._view())

    def _view(self) -> Fields:
        member = self._member
        return {
            "clusterID": f"{member.cluster_id:x}",
            "memberID": f"{member.member_id:x}",
            "leader": f"{member.leader:x}",
            "term": member.term,
            "revision": member.revision,
            "members": [_with_incarnation(one) for one in member.members()],
        }

    def _describe(self) -> Http1Response:
        # Weights are dqlite's hint for its own choice of voters; all members weigh the same here.
        return document({"FailureDomain": self._config.failure_domain, "Weight": 0})

    # Changing.

    def _join(self, fields: Fields, refusal: Http1Response | None) -> Http1Response | Http1Pending:
        """Add a learner. One that an operator has added gets its answer despite a `refusal`."""
        urls = urls_of(fields)
        known = [one for one in self._member.members() if set(one.peer_urls) & set(urls)]
        if known and known[0].name and not known[0].is_named:
            # It was started before. With an empty directory it would forget its votes, and the log
            # names no data directory of it that the new one could replace.
            return fault(
                f"{', '.join(urls)} is a member already, but its old data is missing: remove it "
                f"first (.remove {address_of(known[0].peer_urls)})",
                HTTPStatus.CONFLICT,
            )
        if known:
            return document({**self._view(), "joined": f"{known[0].id:x}"})
        if refusal is not None:
            return refusal
        message = pb.MemberAddRequest(peerURLs=urls, isLearner=True).SerializeToString()

        def added(answer: bytes) -> Fields:
            response = pb.MemberAddResponse.FromString(answer)
            members = [listed(_known(member)) for member in response.members]
            return {**self._view(), "members": members, "joined": f"{response.member.ID:x}"}

        return self._ask("MemberAdd", message, added)

    def _remove(self, fields: Fields) -> Http1Pending:
        message = pb.MemberRemoveRequest(ID=id_of(fields)).SerializeToString()
        return self._ask("MemberRemove", message, _nothing)

    def _promote(self, fields: Fields) -> Http1Pending:
        message = pb.MemberPromoteRequest(ID=id_of(fields)).SerializeToString()
        return self._ask("MemberPromote", message, _nothing)

    def _update(self, fields: Fields) -> Http1Pending:
        request = pb.MemberUpdateRequest(ID=id_of(fields), peerURLs=urls_of(fields))
        return self._ask("MemberUpdate", request.SerializeToString(), _nothing)

    def _transfer(self, fields: Fields) -> Http1Pending:
        message = pb.MoveLeaderRequest(targetID=id_of(fields)).SerializeToString()
        return self._ask("MoveLeader", message, _nothing)

    def update_own(self, peer_urls: tuple[str, ...], then: Callable[[str], None]) -> None:
        """Change the peer URLs of this member in the cluster; `then` gets "" or the error."""
        request = pb.MemberUpdateRequest(ID=self._member.member_id, peerURLs=peer_urls)
        pending = self._ask("MemberUpdate", request.SerializeToString(), _nothing)
        pending.when_answered(lambda response: then(error_of(response)))
        self._wake()

    def _ask(self, method: str, message: bytes, then: Callable[[bytes], Fields]) -> Http1Pending:
        pending = Http1Pending()

        def respond(answer: bytes | Failure) -> None:
            if not isinstance(answer, Failure):
                pending.answer(document(then(answer)))
            elif answer.code == INVALID_ARGUMENT:
                pending.answer(fault(answer.text, HTTPStatus.BAD_REQUEST))
            else:
                pending.answer(fault(answer.text, HTTPStatus.SERVICE_UNAVAILABLE))

        def settled(answer: bytes | Failure) -> None:
            self._waiting = [each for each in self._waiting if each.pending is not pending]
            if answer == INTERNAL_ERROR or self.boundary.run(question, respond, answer) is FAILED:
                pending.abort()

        question = OwnRequest(settled)
        self._waiting.append(_Waiting(question, pending, self._now_ms() + ASK_MS_MAX))
        self._has_waiting.set()
        self._member.begin(method, question, message)
        return pending

    def _expire(self) -> None:
        now_ms = self._now_ms()
        for waiting in list(self._waiting):
            if now_ms >= waiting.deadline_ms:
                self._waiting.remove(waiting)
                waiting.question.over = True
                waiting.pending.answer(
                    fault(
                        "request timed out: is there a leader? It may have been done all the same",
                        HTTPStatus.GATEWAY_TIMEOUT,
                    )
                )
                self._wake()

    # SQL.

    def _query(self, fields: Fields) -> Http1Response | Http1Pending:
        self._sql = deque(each for each in self._sql if each[-1].is_wanted)
        if len(self._sql) >= SQL_WAITING_MAX:
            return fault("too many queries are waiting", HTTPStatus.SERVICE_UNAVAILABLE)
        pending = Http1Pending(SQL_PATIENCE_MS)
        self._sql.append((text_in(fields, "statement"), str(fields.get("database")), pending))
        self._has_sql.set()
        return pending

    async def _run_sql(self) -> None:
        while True:
            await self._has_sql.wait()
            self._has_sql = trio.Event()
            while self._sql:
                statement, database, pending = self._sql.popleft()
                if pending.is_wanted:
                    began_ms = self._now_ms()
                    work = partial(self._queried, statement, database, pending)
                    response = await self.boundary.wait(Entrance.CONTROL, self._in_thread(work))
                    pending.answer(internal_error() if response is FAILED else response)
                    self._wake()
                    await trio.sleep((self._now_ms() - began_ms) / 1000 / SQL_REST_DIVISOR)

    def _queried(self, statement: str, database: str, pending: Http1Pending) -> Http1Response:
        """Return the result of a query; runs in a thread. Every error of the query is an answer."""
        from server.http.queries import Query, answer_to  # Most members never need it.

        query = Query(self._config.data_dir, statement, database, SQL_ROWS_MAX, SQL_BYTES_MAX)
        return answer_to(query, self._disk, lambda: pending.is_wanted and not self._is_stopping)


def _posted(route: Route, request: Http1Request) -> Http1Response | Http1Pending:
    try:
        return route(body_of(request))
    except WrongRequestError as error:
        return fault(str(error), HTTPStatus.BAD_REQUEST)


def _with_incarnation(member: KnownMember) -> Fields:
    named = {"incarnation": f"{member.incarnation:x}"} if member.incarnation else {}
    return {**listed(member), **named}


def _known(member: pb.Member) -> KnownMember:
    return KnownMember(
        member.ID,
        member.name,
        tuple(member.peerURLs),
        tuple(member.clientURLs),
        member.isLearner,
        int(member.isLearner),
    )


def _nothing(_: bytes) -> Fields:
    return {}
