"""Token joins: a token adds one member, for one key, unless it has ended; a join can be continued.

Three members run the shipped `server.trust.service` on their own tables. Joiners send the shipped
request, with real signatures, to any of them at any time. TLS and the members' files are not there.
"""

import json
from collections.abc import Callable
from http import HTTPStatus
from types import SimpleNamespace
from typing import Final, cast

import trio
from attrs import define, field
from cryptography.hazmat.primitives.asymmetric import ec

from core.management.tables import TrustedKey
from core.model.operations import MemberRemove
from net.observe.telemetry import SILENT
from net.transport.boundary import NO_BOUNDARY
from net.transport.http1 import Http1Pending, Http1Response
from server.configuration.config import Config
from server.configuration.documents import Fields
from server.http.control import TRUST, Control
from server.trust import service
from server.trust.authority import Authority, fingerprint, public_text
from server.trust.enrolment import join_request
from server.trust.join_token import JoinToken, read_token
from server.trust.keeper import Parts
from server.trust.service import TrustService
from server.trust.trust_store import TrustStore
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.task_fuzzer import IDS, TaskFuzzer, peer_url

_KEYS: Final = tuple(ec.derive_private_key(number, ec.SECP256R1()) for number in range(1, 7))
"""Of the authority, of the joiner after the faults, and of the others."""
_NAMES: Final = ("a", "b", "c", "m1")
_Route = Callable[[Fields], Http1Response | Http1Pending]


@define
class _Issued:
    """A token that an operator has got."""

    token: JoinToken
    is_revoked: bool = False
    admitted: set[tuple[str, int]] = field(factory=set[tuple[str, int]])
    """Key and member id of each join that has succeeded."""
    first_s: int = 0
    """When it was first used; 0 for never."""


class JoinsFuzzer(TaskFuzzer):
    """An operator and joiners, whose requests overlap and lose their answers."""

    STEPS = 150

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        authority = Authority("certificate", _KEYS[0])

        def read(*_: object) -> Authority:
            return authority

        files = SimpleNamespace(authority=read, read=read)
        secrets = SimpleNamespace(token_hex=self.token_hex, randbits=self.chance.getrandbits)
        for name, value in (
            ("time", self.wall), ("secrets", secrets), ("Keeper", _Keeper),
            ("MemberFiles", SimpleNamespace(of={"": files}.get)),
        ):  # fmt: skip
            self.cleanup.enter_context(swapped(service, name, value))
        self._routes: dict[int, dict[str, _Route]] = {each: {} for each in IDS}
        self._issued: list[_Issued] = []
        self._open_count = 0

    def start(self, nursery: trio.Nursery) -> None:
        for each, routes in self._routes.items():
            config = SimpleNamespace(data_dir="", advertise_peer=(peer_url(each),))
            parts = Parts(
                config=cast(Config, config), cluster_id=1, node=self.nodes[each],
                tables=self.tables[each], log=SILENT, wake=_nothing, disconnect=_nothing,
                end=_nothing,
            )  # fmt: skip
            control = SimpleNamespace(boundary=NO_BOUNDARY, for_guests=routes, for_members=routes)
            TrustService(parts, cast(TrustStore, None), nursery).start(cast(Control, control))

    def actions(self) -> Actions:
        own: Actions = {self._create: 4, self._join: 8, self._revoke: 1, self._remove: 0.5}
        return {**super().actions(), **own}

    def finish(self) -> None:
        """The log loses nothing from here on."""

    async def conclude(self) -> None:
        await self.pass_time(11)
        same("requests without an answer", self._open_count, 0)
        self._create("last", 60)
        await self.pass_time(1)
        last = self._issued[-1]
        for _ in range(2):  # The first answer may be lost.
            statuses = self._join(last, 1, is_forged=False)
            await self.pass_time(1)
            same("a join without faults", statuses, [HTTPStatus.OK])
        statuses = self._join(last, 2, is_forged=False)
        await self.pass_time(1)
        same("another key with a used token", statuses, [HTTPStatus.FORBIDDEN])

    def check(self) -> None:
        keys = self.committed.management.rows(TrustedKey)
        same("members with two keys", len(keys) - len({each.member for each in keys}), 0)
        used = sum(each.first_s > 0 for each in self._issued)
        added = len(self.committed.members) + len(self.committed.removed) - len(IDS)
        assert added <= used, f"INV-JOIN-ONCE: {used} tokens have added {added} members"

    def _ask(self, path: str, fields: Fields, then: Callable[[Fields], None]) -> list[int]:
        """Send a request to any member. Return a list that gets the status of its answer."""
        member, statuses = self.pick(*IDS), list[int]()

        def answered(response: Http1Response) -> None:
            self._open_count -= 1
            statuses.append(response.status)
            is_ok = response.status == HTTPStatus.OK
            self.note(member, "answers", path, response.status, "" if is_ok else response.body)
            if is_ok:
                then(json.loads(response.body))

        self._open_count += 1
        response = self._routes[member][path](fields)
        if isinstance(response, Http1Pending):
            response.when_answered(answered)
        else:
            answered(response)
        return statuses

    def _create(self, name: str = "", ttl_s: int = 0) -> None:
        name, ttl_s = name or self.pick(*_NAMES), ttl_s or self.pick(5, 30, 600, 600)
        self.note("a token for", name, "for", ttl_s, "s")

        def created(answer: Fields) -> None:
            assert name != "m1", "a token has the name of a member"
            self._issued.append(_Issued(read_token(answer["token"])))

        self._ask(f"{TRUST}create-token", {"name": name, "ttl": ttl_s}, created)

    def _revoke(self) -> None:
        name = self.pick(*_NAMES)
        self.note("the tokens for", name, "are revoked")
        unused = [each for each in self._issued if each.token.name == name and not each.first_s]

        def revoked(_: Fields) -> None:
            for each in unused:
                each.is_revoked = not each.first_s

        self._ask(f"{TRUST}revoke-token", {"name": name}, revoked)

    def _remove(self) -> None:
        if joined := sorted(self.committed.members.keys() - set(IDS)):
            self.commit(MemberRemove(self.pick(*joined)))

    def _join(
        self, given: _Issued | None = None, machine: int = 0, *, is_forged: bool | None = None
    ) -> list[int]:
        if not self._issued:
            return []
        issued = given or self.pick(*self._issued[-3:])
        usual = 2 + self._issued.index(issued) % 4
        machine = machine or (self.pick(2, 3, 4, 5) if self.flag("other machine", 0.3) else usual)
        key, urls = _KEYS[machine], (peer_url(10 + machine),)
        request = join_request(issued.token, key, urls)
        is_forged = self.odds(0.05) if is_forged is None else is_forged
        if is_forged:
            request["key"] = public_text(_KEYS[0].public_key())
        self.note("machine", machine, "joins as", issued.token.name, "with a false key" * is_forged)
        issued.first_s = issued.first_s or self.now_s
        was_revoked, removed = issued.is_revoked, set(self.committed.removed)

        def admitted(answer: Fields) -> None:
            assert not is_forged, "a key is admitted that has not signed the request"
            assert not was_revoked, "a revoked token admits a member"
            assert issued.first_s < issued.token.expires_s, "an expired token admits a member"
            own, member_id = fingerprint(key.public_key()), int(answer["id"], 16)
            assert member_id not in removed, "a removed member gets the key of the authority"
            issued.admitted.add((own, member_id))
            assert len(issued.admitted) == 1, "INV-JOIN-ONCE: a token admits two keys or members"
            if member_id not in self.committed.removed:
                same("peer URLs", self.committed.members[member_id].peer_urls, urls)
                trusted = self.committed.management.get(TrustedKey, own)
                same("trusted key", trusted, TrustedKey(own, issued.token.name, answer["id"]))

        return self._ask("/join", request, admitted)


class _Keeper:
    """In place of `server.trust.keeper.Keeper`, which keeps the member's files."""

    own_key = "0" * 64

    def __init__(self, parts: Parts, _trust: TrustStore) -> None:
        self.catch_up = parts.tables.read
        self.run = trio.sleep_forever


def _nothing(*_: object) -> None:
    """There is no reactor to wake or to stop."""
