"""Answers requests about tokens and certificates. All are POST, with a JSON object.

For guests, which connect to the peer port without a certificate:

    /join                         secret, peerURLs, key, signature: adds a member
    /join/removed                 id: whether that member was removed

For members, and on the control socket (`server.http.control`):

    /control/trust/create-token   name, ttl in seconds
    /control/trust/list-tokens
    /control/trust/revoke-token   name
    /control/trust/certify        name, key, ttl, renews: signs and trusts the key of a client
    /control/trust/list-keys
    /control/trust/revoke-key     name, or the beginning of a fingerprint
    /control/trust/copy           the trust store as this member has it, without a quorum

A status below 500 is final; after 503 the same request may succeed.
"""

import secrets
import time
from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from typing import Final

import trio

from core.events.inputs import ChangeReceived
from core.management.commands import delete, insert, replace
from core.management.tables import Token, TrustedKey
from core.model.errors import NOT_ENOUGH_STARTED, UNAVAILABLE, UNHEALTHY
from core.model.members import MemberRole
from core.model.operations import MemberAdd
from net.transport.boundary import FAILED, Boundary, Entrance
from net.transport.http1 import Http1Pending, Http1Response, internal_error
from server.configuration.documents import (
    Fields,
    WrongRequestError,
    document,
    fault,
    id_of,
    text_in,
    urls_of,
)
from server.http.control import TRUST, Control
from server.management.tables import ManagementError
from server.trust import tokens
from server.trust.authority import (
    YEAR_S,
    Authority,
    fingerprint,
    is_signed,
    private_text,
    read_public,
)
from server.trust.client_keys import certification
from server.trust.errors import TrustError
from server.trust.join_token import JoinToken, claim_of, hash_of
from server.trust.keeper import Keeper, Parts
from server.trust.member_files import MemberFiles
from server.trust.names import DAY_S, checked_name, host_and_port, time_text
from server.trust.trust_store import TrustStore

TOKEN_S_MAX: Final = 30 * DAY_S
CERTIFICATE_S_MAX: Final = 10 * YEAR_S
WAITING_MAX: Final = 32
"""Requests under way: this many of guests, and as many others."""
URLS_MAX: Final = 8
PREFIX_MIN: Final = 8
"""Digits of a fingerprint that name a key."""
REFUSED_LOG_MS: Final = 5_000

_Handler = Callable[[Fields], Awaitable[Fields]]


class TrustService:
    """Serves the paths above for one member, each request in a task of the member's nursery."""

    def __init__(self, parts: Parts, trust: TrustStore, nursery: trio.Nursery) -> None:
        self._parts = parts
        self._node = parts.node
        self._tables = parts.tables
        self._nursery = nursery
        self._keeper = Keeper(parts, trust)
        self._files = MemberFiles.of(parts.config.data_dir)
        self._authority = self._files.authority()

    def start(self, control: Control) -> None:
        """Register the paths, and start the keeper."""
        begin = partial(self._begin, control.boundary)
        guests = trio.Semaphore(WAITING_MAX)
        control.for_guests["/join"] = partial(begin, Entrance.JOIN, guests, self._join)
        control.for_guests["/join/removed"] = lambda fields: document(
            {"removed": id_of(fields) in self._node.state.removed}
        )
        control.for_members[f"{TRUST}copy"] = lambda _: document(self._parts.copy().fields())
        room = trio.Semaphore(WAITING_MAX)
        for name, handler in (
            ("create-token", self._create_token),
            ("list-tokens", self._list_tokens),
            ("revoke-token", self._revoke_token),
            ("certify", self._certify),
            ("list-keys", self._list_keys),
            ("revoke-key", self._revoke_key),
        ):
            control.for_members[TRUST + name] = partial(begin, Entrance.CONTROL, room, handler)
        self._nursery.start_soon(self._keeper.run)

    def _begin(
        self,
        boundary: Boundary,
        entrance: Entrance,
        room: trio.Semaphore,
        handler: _Handler,
        fields: Fields,
    ) -> Http1Response | Http1Pending:
        if not room.value:
            return fault("too many requests are waiting", HTTPStatus.SERVICE_UNAVAILABLE)
        room.acquire_nowait()
        pending = Http1Pending()

        async def answer() -> None:
            response = await boundary.wait(entrance, self._answer(handler, fields))
            pending.answer(internal_error() if response is FAILED else response)
            room.release()
            self._parts.wake()

        self._nursery.start_soon(answer)
        return pending

    async def _answer(self, handler: _Handler, fields: Fields) -> Http1Response:
        try:
            await self._keeper.catch_up()
            return document(await handler(fields))
        except WrongRequestError as error:
            return fault(str(error), HTTPStatus.BAD_REQUEST)
        except TrustError as error:
            return fault(str(error), HTTPStatus.FORBIDDEN)
        except ManagementError as error:
            return fault(_explained(error), HTTPStatus.SERVICE_UNAVAILABLE)

    # Tokens.

    async def _create_token(self, fields: Fields) -> Fields:
        name, secret, now_s = _name(fields), secrets.token_hex(32), int(time.time())
        row = Token(hash_of(secret), name, now_s, now_s + _ttl_s(fields, TOKEN_S_MAX))
        await self._tables.change(*tokens.creation(self._node.state, row))
        self._parts.log.info("created a join token", name=name, expires=time_text(row.expires))
        # This member comes first: it is known to run.
        places = self._parts.copy().places()
        places = [(url, self._keeper.own_key) for url in self._parts.config.advertise_peer] + [
            (url, key) for url, key in places if key != self._keeper.own_key and _is_for_tokens(url)
        ]
        authority = fingerprint(self._authority.key.public_key())
        token = JoinToken(name, secret, row.expires, authority, tuple(places))
        return {"token": token.text(), "expires": row.expires}

    async def _list_tokens(self, _: Fields) -> Fields:
        state, now_s = self._node.state, int(time.time())
        rows = sorted(state.management.rows(Token), key=lambda row: (row.created, row.name))
        listed = [
            {"name": row.name, "status": tokens.status_of(state, row, now_s),
             "expires": time_text(row.expires), "member": row.member}
            for row in rows
        ]  # fmt: skip
        return {"rows": listed}

    async def _revoke_token(self, fields: Fields) -> Fields:
        name = _name(fields)
        await self._tables.change(*tokens.revocation(self._node.state, name, int(time.time())))
        self._parts.log.info("revoked a join token", name=name)
        return {}

    async def _join(self, fields: Fields) -> Fields:
        tables, log = self._tables, self._parts.log
        try:
            secret_hash, key, urls = _claim(fields)
            token = tokens.admitted(self._node.state, secret_hash, key, urls, int(time.time()))
        except TrustError as error:
            log.warn_every(REFUSED_LOG_MS, "refused a join", error=str(error))
            raise
        if not token.used_by:
            bound = token._replace(used_by=key, member=f"{secrets.randbits(64) or 1:x}")
            await tables.change(replace(token, bound))
            token = bound
        assert token.used_by == key, "INV-JOIN-ONCE"
        if tokens.member_of(self._node.state, token) is None:
            add = MemberAdd(int(token.member, 16), urls, MemberRole.JOINING)
            await tables.ask(lambda call: ChangeReceived(call, add))
        trusted = TrustedKey(key, token.name, token.member)
        if tables.applied.get(TrustedKey, key) != trusted:
            # The first edit fails if the token was revoked meanwhile.
            await tables.change(replace(token, token), insert(trusted))
            log.info("admitted a member", name=token.name, member=token.member, peer_urls=urls)
        return {
            "id": token.member,
            "authority": self._authority_text(),
            "authorityKey": private_text(self._authority.key),
            "trust": self._parts.copy().fields(),
        }

    def _authority_text(self) -> str:
        """Return the authority's certificate; `trine certs renew` may have changed its dates."""
        try:
            self._authority = self._files.read(
                "ca.crt", lambda text: Authority.of(text, self._authority.key)
            )
        except (OSError, TrustError) as error:
            self._parts.log.warn("cannot read the authority; keeping the old one", error=str(error))
        return self._authority.certificate

    # Keys of clients.

    async def _certify(self, fields: Fields) -> Fields:
        name, key = _name(fields), read_public(text_in(fields, "key"))
        now_s, ttl_s = int(time.time()), _ttl_s(fields, CERTIFICATE_S_MAX)
        known = self._tables.applied.get(TrustedKey, fingerprint(key))
        if known is None and fields.get("renews"):
            raise TrustError(
                f"{name}.key was revoked, or is not of this cluster: move it away to get a new key"
            )
        if known is not None and (known.member or known.name != name):
            raise TrustError(f"{name}.key is the key of {known.name}: use another directory")
        row = TrustedKey(fingerprint(key), name, expires=now_s + ttl_s)
        await self._tables.change(*certification(self._tables.applied, row, now_s))
        self._parts.log.info("signed the certificate of a client", name=name, key=row.fingerprint)
        certificate = self._authority.issue(name, key, (), now_s, ttl_s)
        return {"certificate": certificate, "expires": row.expires}

    async def _list_keys(self, _: Fields) -> Fields:
        state = self._node.state
        rows = sorted(state.management.rows(TrustedKey), key=lambda row: (not row.member, row.name))
        listed = [
            {"name": row.name, "member": row.member, "fingerprint": row.fingerprint,
             "expires": time_text(row.expires) if row.expires else ""}
            for row in rows
        ]  # fmt: skip
        urls = sorted(url for each in state.members.values() for url in each.client_urls)
        return {"rows": listed, "authority": self._authority_text(), "clientURLs": urls}

    async def _revoke_key(self, fields: Fields) -> Fields:
        name = _name(fields)
        found = [
            key
            for key in self._tables.applied.rows(TrustedKey)
            if key.name == name or (len(name) >= PREFIX_MIN and key.fingerprint.startswith(name))
        ]
        clients = [key for key in found if not key.member]
        if not found:
            raise TrustError(f"the trust store has no key of {name}: see trine certs list")
        if not clients:
            raise TrustError(f"{name} is a member; run: trine member remove {found[0].member}")
        await self._tables.change(*map(delete, clients))
        revoked = [key.fingerprint for key in clients]
        self._parts.log.info("revoked the keys of a client", name=name, keys=revoked)
        return {"revoked": revoked}


def _claim(fields: Fields) -> tuple[str, str, tuple[str, ...]]:
    """Return the hash of a joiner's secret, the key that it has proved, and its peer URLs."""
    secret, urls = text_in(fields, "secret"), urls_of(fields)
    if len(urls) > URLS_MAX:
        raise TrustError(f"a member may have {URLS_MAX} peer URLs at most")
    for url in urls:
        host_and_port(url)
    key = read_public(text_in(fields, "key"))
    # Without this proof a used token and the public key of its member would get the answer again.
    if not is_signed(key, claim_of(secret, urls), text_in(fields, "signature")):
        raise TrustError("the request is not signed by the key that it names")
    return hash_of(secret), fingerprint(key), tuple(sorted(urls))


def _is_for_tokens(url: str) -> bool:
    """Whether a token can name a URL. The member list may have any that a client gave it."""
    try:
        host_and_port(url)
    except TrustError:
        return False
    return True


def _name(fields: Fields) -> str:
    return checked_name(text_in(fields, "name"))


def _ttl_s(fields: Fields, most_s: int) -> int:
    ttl_s = fields.get("ttl")
    if type(ttl_s) is not int or not 0 < ttl_s <= most_s:
        raise WrongRequestError(f"the ttl must be from 1s to {most_s // 3600}h")
    return ttl_s


def _explained(error: ManagementError) -> str:
    if error.failure == UNHEALTHY:
        return f"{error}: a member is away, or came less than 5 s ago"
    if error.failure == NOT_ENOUGH_STARTED:
        return f"{error}: start or remove the member that trine member list shows as unstarted"
    if error.failure.code == UNAVAILABLE:
        return f"{error}: check that a majority of the members runs, and try again"
    return str(error)
