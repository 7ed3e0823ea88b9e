"""What a member of a cluster with tokens does before it starts: use its token, get a certificate.

Rule: the key is durable before the token is used, and the cluster answers the same key again. So
after a crash at any point the same command continues. The secret is sent only to a member that has
proved a key which the token names.
"""

import os
import time
from collections.abc import Callable
from http import HTTPStatus
from typing import Final

from net.disk import RealDisk
from net.observe.telemetry import Logger
from net.transport.listen import ListenUrl, listen
from server.cluster.admin_client import Place, ReachError, RefusedError, WrongKeyError, ask
from server.cluster.joining import RETRY_S, remember, remembered
from server.configuration.config import Config
from server.configuration.documents import Fields
from server.configuration.preflight import is_begun
from server.directory import layout
from server.remedies import (
    by_hand,
    do,
)
from server.trust.authority import Authority, PrivateKey, public_text, read_private, sign
from server.trust.errors import TrustError
from server.trust.join_token import JoinToken, claim_of
from server.trust.keeper import renew_if_due
from server.trust.member_files import MemberFiles, Profile
from server.trust.trust_store import TrustCopy

ASK_S_MAX: Final = 12.0


def enrol(config: Config, log: Logger, asking: Callable[[], None]) -> None:
    """Complete the folder `trine-certs`; write the file `join` if other members have the data.

    Blocks, and calls `asking` before each request. Raises TrustError, JoinError, ListenError and
    OSError.
    """
    data_dir, disk = config.data_dir, RealDisk()
    files = MemberFiles.of(data_dir)
    disk.make_directory(data_dir)
    lock = disk.lock(os.path.join(data_dir, layout.LOCK))
    try:
        if config.join_token is not None:
            _try_listeners(config)
            _join(config.join_token, config.advertise_peer, files, log, asking)
        joined = _shared_files(files).joined(files.own_key())
        renew_if_due(files, config, log, time.time())
        if joined is not None and not is_begun(data_dir) and remembered(data_dir) is None:
            remember(data_dir, joined)
    finally:
        lock.release()


def join_request(token: JoinToken, key: PrivateKey, urls: tuple[str, ...]) -> Fields:
    """Return the body of `POST /join`."""
    return {
        "secret": token.secret,
        "peerURLs": list(urls),
        "key": public_text(key.public_key()),
        "signature": sign(key, claim_of(token.secret, urls)),
    }


def _shared_files(files: MemberFiles) -> TrustCopy:
    """Check the files that all members have; return the copy of the trust store."""
    try:
        files.authority()
        return files.copy()
    except (TrustError, FileNotFoundError) as error:
        raise TrustError(str(error), do(by_hand("copy that file from another member"))) from error


def _try_listeners(config: Config) -> None:
    """Bind each port once: a member that cannot listen must not use up its token."""
    urls = (*config.listen_peer, *config.listen_client, *config.listen_http, *config.listen_metrics)
    for url in urls:
        if not url.path:
            plain = ListenUrl("tcp", url.host, url.port)
            listen(plain, reuse_port=config.socket_reuse_port).close()


def _join(
    token: JoinToken,
    urls: tuple[str, ...],
    files: MemberFiles,
    log: Logger,
    asking: Callable[[], None],
) -> None:
    log.info("joining a cluster", peer_urls=urls, members=[url for url, _ in token.members])
    answer = _admission(token, join_request(token, files.ensure_key("member"), urls), log, asking)
    authority = Authority.of(answer["authority"], read_private(answer["authorityKey"]))
    copy = TrustCopy.read(answer["trust"])
    files.complete(Profile(token.name, urls[0]), authority, copy)
    log.info("joined", cluster=f"{copy.cluster_id:x}", member=answer["id"])


def _admission(
    token: JoinToken, request: Fields, log: Logger, asking: Callable[[], None]
) -> Fields:
    """Ask the members in turn, until one admits or refuses this one, or the token expires."""
    told: set[str] = set()
    while True:
        faults: list[ReachError] = []
        for url, key in token.members:
            asking()
            try:
                return ask(Place(url, key=key), "POST", "/join", request, timeout_s=ASK_S_MAX)
            except ReachError as fault:
                if (
                    isinstance(fault, RefusedError)
                    and fault.status < HTTPStatus.INTERNAL_SERVER_ERROR
                ):
                    raise TrustError(str(fault)) from fault
                faults.append(fault)
        anew = do(by_hand(f"get a new token on a member: `trine token create {token.name}`"))
        reason = " ".join(dict.fromkeys(map(str, faults)))
        if all(isinstance(each, WrongKeyError) for each in faults):
            raise TrustError(
                f"{reason} Another cluster than the token's answers there, and was not sent the "
                "token",
                anew,
            )
        if time.time() >= token.expires_s:
            raise TrustError(f"the token expired before a member took it ({reason})", anew)
        if reason not in told:
            told.add(reason)
            log.warn("cannot join yet; retrying", reason=reason)
        time.sleep(RETRY_S)
