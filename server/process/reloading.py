"""What a running member reads again at SIGHUP.

Rule: each part is reloaded whole or not at all. One that fails keeps its old state, logs why, and
does not keep the others from reloading. Settings are only compared: a change needs a restart.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple

import trio

from net.etcd.jwt_settings import JwtSettings
from net.observe.telemetry import Logger
from net.transport.tls import DiallingTls, ServerTls
from server.configuration.arguments import ConfigFileError
from server.configuration.logs import Outputs

if TYPE_CHECKING:
    from net.etcd.credentials import Credentials


class Reloadable(NamedTuple):
    """A part of a member. `reload` returns whether it succeeded, and logs why not."""

    name: str
    reload: Callable[[], Awaitable[bool]]


class Reloader:
    """The task that reloads. Requests that come during a reload cause one more."""

    def __init__(
        self,
        parts: Sequence[Reloadable],
        changed_settings: Callable[[], Sequence[str]],
        log: Logger,
    ) -> None:
        """`changed_settings` names those changed since the start, or raises ConfigFileError."""
        self._parts = parts
        self._changed_settings = changed_settings
        self._log = log
        self._asked = trio.Event()

    def ask(self) -> None:
        """Request a reload."""
        self._asked.set()

    async def run(self) -> None:
        """Reload on request, until it is cancelled."""
        while True:
            await self._asked.wait()
            self._asked = trio.Event()
            await self._reload()

    async def _reload(self) -> None:
        reloaded: list[str] = []
        failed: list[str] = []
        for part in self._parts:
            (reloaded if await part.reload() else failed).append(part.name)
        changed: Sequence[str] = ()
        try:
            changed = await trio.to_thread.run_sync(self._changed_settings, abandon_on_cancel=True)
        except ConfigFileError as error:
            self._log.error("cannot read the configuration file; this member keeps its settings, "
                            "but could not start again", reason=str(error))  # fmt: skip
            failed.append("configuration file")
        tell = self._log.warn if failed or changed else self._log.info
        tell("finished the reload after SIGHUP", reloaded=reloaded, failed=failed,
             need_restart=changed)  # fmt: skip


def log_files(outputs: Outputs, log: Logger) -> list[Reloadable]:
    """Return the part that opens the log files again, if there are any."""

    async def reload() -> bool:
        errors = outputs.reopen()
        for error in errors:
            log.error("cannot open a log file again; writing on to the old one",
                      file=error.filename, reason=error.strerror)  # fmt: skip
        return not errors

    return [Reloadable("log files", reload)] if outputs.files else []


def certificates(name: str, users: Sequence[ServerTls | DiallingTls]) -> list[Reloadable]:
    """Return the part for certificates, keys, authorities and revocation lists, if TLS is used."""

    async def reload() -> bool:
        failed = [each for each in users if not each.reload()]
        return not failed

    return [Reloadable(name, reload)] if users else []


def jwt_keys(
    settings: JwtSettings | None, credentials: Credentials, log: Logger
) -> list[Reloadable]:
    """Return the part for the keys of signed tokens, if there are any.

    Tokens of a replaced key end at once, and their clients log in again.
    """
    if settings is None:
        return []
    from net.etcd.jwt_tokens import JwtError, JwtTokens  # Its libraries take 10 MiB.

    async def reload() -> bool:
        try:
            # OpenSSL checks an RSA key for tens of milliseconds.
            credentials.signed = await trio.to_thread.run_sync(
                JwtTokens, settings, abandon_on_cancel=True
            )
        except (JwtError, OSError) as error:
            log.error("cannot reload the JWT keys; this member keeps its keys, but could not "
                      "start again", reason=str(error))  # fmt: skip
            return False
        return True

    return [Reloadable("JWT keys", reload)]
