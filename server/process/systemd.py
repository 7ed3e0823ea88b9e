"""Notifies the service manager with the protocol of sd_notify(3), for units of Type=notify.

Rule: without `NOTIFY_SOCKET` nothing is sent. A message that cannot be delivered is logged once and
has no other effect. Each message is complete and may be repeated, so the next one replaces one that
was lost.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping, Sequence
from typing import Final

import attrs

from net.observe.telemetry import Logger

START_S_MAX: Final = 600
"""How long systemd should wait for the next message of a starting member, instead of
TimeoutStartSec: a restart would bring neither a leader nor a loaded store sooner."""
_SEND_S_MAX: Final = 0.2
"""systemd reads its socket at once, unless it hangs."""
_SOCKETS: Final = ("/", "@")


@attrs.define(eq=False, repr=False)
class ServiceManager:
    """The service manager behind `NOTIFY_SOCKET`; `address` is empty if there is none."""

    log: Logger
    address: str = ""
    watchdog_s: float | None = None
    """Time without a watchdog notification after which it kills a member that is ready."""
    client_urls: Sequence[str] = attrs.field(default=(), init=False)
    """Where the member listens for gRPC, once it does, with the ports that it got."""
    _is_ready: bool = attrs.field(default=False, init=False)
    _is_stopping: bool = attrs.field(default=False, init=False)
    _status: str = attrs.field(default="", init=False)
    _has_failed: bool = attrs.field(default=False, init=False)

    @classmethod
    def of_environment(cls, environment: Mapping[str, str], log: Logger) -> ServiceManager:
        """Return the service manager that the environment variables of this process name."""
        address = environment.get("NOTIFY_SOCKET", "")
        if address and not address.startswith(_SOCKETS):
            log.warn("NOTIFY_SOCKET is neither a path nor an abstract socket: the service manager "
                     "is not notified when this member is ready", address=address)  # fmt: skip
            address = ""
        return cls(log, address, _watchdog_s(environment, log) if address else None)

    def starting(self, status: str) -> None:
        """Report what a start waits for, and request more time."""
        if not self._is_ready:
            self._send(f"EXTEND_TIMEOUT_USEC={START_S_MAX * 1_000_000}", f"STATUS={status}")

    def ready(self, status: str) -> None:
        """Report that the member is ready, and its status; sends nothing if neither has changed."""
        if self._is_stopping or (self._is_ready and status == self._status):
            return
        # A later status says READY=1 again, which changes nothing: the first may have been lost.
        self._is_ready = self._send("READY=1", f"STATUS={status}")
        self._status = status

    def alive(self) -> None:
        """Notify the watchdog."""
        self._send("WATCHDOG=1")

    def stopping(self, status: str) -> None:
        """Report that the member is shutting down."""
        self._is_stopping = True
        self._send("STOPPING=1", f"STATUS={status}")

    def _send(self, *lines: str) -> bool:
        """Send a message; return whether it was delivered, or there is no service manager."""
        if not self.address:
            return True
        # A leading @ stands for the zero byte of an abstract name.
        path = f"\0{self.address[1:]}" if self.address[0] == "@" else self.address
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
                sock.settimeout(_SEND_S_MAX)
                sock.connect(path)
                sock.sendall("\n".join(lines).encode("utf-8", "replace"))
        except OSError as fault:
            if not self._has_failed:
                self.log.warn("cannot notify the service manager of the state of this member",
                              address=self.address, reason=str(fault))  # fmt: skip
            self._has_failed = True
            return False
        self._has_failed = False
        return True


def _watchdog_s(environment: Mapping[str, str], log: Logger) -> float | None:
    """Return the watchdog's timeout; None without a watchdog, or if it is for another process."""
    text = environment.get("WATCHDOG_USEC", "")
    if not text or environment.get("WATCHDOG_PID", str(os.getpid())) != str(os.getpid()):
        return None
    if text.isascii() and text.isdecimal() and int(text):
        return int(text) / 1_000_000
    log.warn("WATCHDOG_USEC is not a number of microseconds: watchdog notifications are off",
             given=text)  # fmt: skip
    return None
