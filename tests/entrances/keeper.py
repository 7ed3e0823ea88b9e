"""The operator of the cluster: sets it up, and undoes what requests may legitimately do to it.

It has a user of its own with the role root, which no request names. It undoes only what would stop
honest clients. Other traces of a request stay, for the scrape, the backup and the restart to meet.
"""

import http.client
import json
import time
from collections.abc import Callable
from typing import TypeVar

import grpc
from google.protobuf.message import Message

from net.pb import rpc_pb2 as pb
from server.trust.join_token import read_token
from tests.entrances.catalogue import Listener
from tests.entrances.client import Client, says
from tests.entrances.cluster import PATIENCE_S, Cluster
from tests.entrances.findings import FindingError, Verdict, without_numbers
from tests.entrances.plans import MEMBERS, Plan
from tests.entrances.scene import PASSWORD, USERS
from tests.entrances.vocabulary import LEASES
from tests.entrances.writer import PREFIX, PREFIX_END, WRITER

KEEPER = "keeper"
_ROLES = {KEEPER: ["root"], "root": ["root"], WRITER: [WRITER], "few": ["few"], "bare": []}
_RIGHTS = {"root": None, WRITER: (PREFIX, PREFIX_END), "few": (b"a", b"b")}
_ATTEMPT_S = 10.0
_RETRY_S = 0.05

T = TypeVar("T")


class NotYetError(Exception):
    """A task has not succeeded, and may be tried again."""


class Keeper:
    """Each method raises FindingError if it does not succeed in time."""

    def __init__(self, cluster: Cluster, look: Callable[[], None]) -> None:
        """`look` is called between attempts, and may raise."""
        self.client = Client([each.endpoint for each in cluster.members], KEEPER, _ATTEMPT_S)
        self.member_ids: tuple[int, ...] = ()
        self.cluster_id = 0
        self._cluster = cluster
        self._look = look

    def insist(self, task: str, attempt: Callable[[], T]) -> T:
        """Return the result of the first attempt that succeeds."""
        until = time.monotonic() + PATIENCE_S
        while True:
            try:
                return attempt()
            except grpc.RpcError as error:
                reason = error.details() or ""
            except (OSError, http.client.HTTPException, NotYetError) as error:
                reason = str(error)
            self._look()
            if time.monotonic() > until:
                cause = f"{task}: {without_numbers(reason)}"
                raise FindingError(Verdict.CHORE_FAILED, cause, reason[:1500])
            time.sleep(_RETRY_S)

    def call(self, method: str, *done: str, on: int = 0, **fields: object) -> Message | None:
        """Return a member's answer; None for an error with one of the texts `done`."""

        def attempt() -> Message | None:
            try:
                return self.client.call(on, method, **fields)
            except grpc.RpcError as error:
                if says(error, *done):
                    return None
                raise

        return self.insist(method, attempt)

    def fetch(
        self, member: int, listener: Listener, path: str, document: object = None
    ) -> tuple[int, bytes]:
        """Return status and body of a GET, or of the POST of a document. Raises OSError."""
        connection = http.client.HTTPConnection("trine")
        connection.sock = self._cluster.connect(member, listener)
        try:
            body = None if document is None else json.dumps(document)
            connection.request("GET" if body is None else "POST", path, body)
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def page(self, member: int, listener: Listener, path: str, document: object = None) -> bytes:
        """Return the body of an answer with status 200."""

        def attempt() -> bytes:
            status, body = self.fetch(member, listener, path, document)
            if status != 200:
                raise NotYetError(f"{status} {body[:300]!r}")
            return body

        return self.insist(path, attempt)

    # Setting up.

    def found(self, plan: Plan) -> None:
        """Start a new cluster."""
        cluster = self._cluster
        if cluster.has_tokens:
            first = cluster.members[0]
            cluster.command("certs", "init", f"--name={first.name}", "--address=127.0.0.1",
                            f"--data-dir={first.directory}")  # fmt: skip
            # With the check, each join would wait 5 s after the last one.
            lenient = "--strict-reconfig-check=false"
            cluster.launch(0, plan, lenient)
            for number in range(1, MEMBERS):
                token = self._join_token(cluster.members[number].name)
                cluster.launch(number, plan, lenient, f"--join={token}")
        else:
            for number in range(MEMBERS):
                cluster.launch(number, plan)
        self.insist("founding", self._learn_members)

    def prepare(self, plan: Plan) -> None:
        """Give a batch its users, leases and keys."""
        self.restore_users(plan)
        self.clear_alarms(may_be_corrupt=False)
        for lease in LEASES:
            self.call("LeaseGrant", "already exists", ID=lease, TTL=3_600)
        if plan.is_stocked:
            roomy = plan.request_limits.index(max(plan.request_limits))
            size_bytes = min(plan.request_limits[roomy], 1 << 20) - 1_000
            self.call("Put", on=roomy, key=b"a/big", value=b"v" * size_bytes)
            for first in range(0, 3_000, 100):
                keys = [b"a/stock/%d" % number for number in range(first, first + 100)]
                puts = [{"request_put": {"key": key, "value": key, "lease": 1}} for key in keys]
                self.call("Txn", on=roomy, success=puts)

    def join_secret(self, name: str) -> str:
        """Return the secret of a new join token."""
        return read_token(self._join_token(name)).secret

    def logins(self, plan: Plan) -> dict[str, str]:
        """Return a token for each user of the requests."""
        users = filter(None, USERS if plan.has_users else ())
        return {
            user: self.insist("login", lambda u=user: self.client.login(0, u)) for user in users
        }

    def _join_token(self, name: str) -> str:
        wish = {"name": name, "ttl": 3_600}
        return json.loads(self.page(0, Listener.SOCKET, "/control/trust/create-token", wish))[
            "token"
        ]

    def _learn_members(self) -> None:
        for number in range(MEMBERS):
            listed = self.client.call(number, "MemberList", linearizable=True)
            voters = {each.name: each.ID for each in listed.members if not each.isLearner}
            if len(voters) < MEMBERS or "" in voters:
                raise NotYetError(f"only {sorted(voters)} vote")
        self.member_ids = tuple(voters[each.name] for each in self._cluster.members)
        self.cluster_id = listed.header.cluster_id

    # Undoing.

    def restore_users(self, plan: Plan) -> None:
        """Give the known users their passwords and roles, and enable or disable auth."""
        if not plan.has_users:
            self.call("AuthDisable", "not enabled")
        for role, keys in _RIGHTS.items():
            self.call("RoleAdd", "already exists", name=role)
            if keys is not None:
                right = {"permType": "READWRITE", "key": keys[0], "range_end": keys[1]}
                self.call("RoleGrantPermission", name=role, perm=right)
        for user, roles in _ROLES.items():
            known = self.call("UserGet", "not found", name=user)
            if known is not None and user == "bare":
                self.call("UserDelete", "not found", name=user)
                known = None
            if known is None:
                self.call("UserAdd", "already exists", name=user, password=PASSWORD)
            elif user in USERS:
                self._restore_password(user)
            for role in set(roles) - set(known.roles if known else ()):
                self.call("UserGrantRole", user=user, role=role)
        if plan.has_users:
            self.call("AuthEnable")

    def _restore_password(self, user: str) -> None:
        self.call("UserChangePassword", name=user, password=PASSWORD)

    def clear_alarms(self, *, may_be_corrupt: bool) -> None:
        """Clear the alarms that stop writes; make room first if requests have used up the quota."""
        alarms = self.call("Alarm").alarms
        for alarm in alarms:
            if alarm.alarm == pb.CORRUPT and not may_be_corrupt:
                raise FindingError(Verdict.CHORE_FAILED, "the alarm CORRUPT, which no request set")
        for kind in (pb.CORRUPT, pb.NOSPACE):
            raised = [each.memberID for each in alarms if each.alarm == kind]
            if raised and kind == pb.NOSPACE:
                self._make_room()
            for member_id in raised:
                self.call("Alarm", action="DEACTIVATE", memberID=member_id, alarm=kind)

    def _make_room(self) -> None:
        self.call("DeleteRange", key=b"\0", range_end=PREFIX)
        revision = self.call("DeleteRange", key=PREFIX_END, range_end=b"\0").header.revision
        self.call("Compact", "compacted", revision=revision, physical=True)

    def restore_members(self, *, spare: int = 1) -> tuple[int, ...]:
        """Give members their URLs back, and remove all added ones but `spare`; return those."""
        listed = {each.ID: each for each in self.call("MemberList", linearizable=True).members}
        added = sorted(set(listed) - set(self.member_ids), key=lambda n: not listed[n].isLearner)
        for member_id in added[spare:]:
            self.call("MemberRemove", "not found", ID=member_id)
        for member, member_id in zip(self._cluster.members, self.member_ids, strict=True):
            if list(listed[member_id].peerURLs) != [member.peer_url]:
                self.call("MemberUpdate", ID=member_id, peerURLs=[member.peer_url])
        return tuple(added[:spare])
