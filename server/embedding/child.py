"""The process of an embedded member. Its argument is the descriptor of a socket to its parent.

    from the parent    one line: the flags, as JSON. The end of the socket then means "stop"
    to the parent      lines of JSON: {"ready": [client URLs]}, and {"failure": why it ends}

The socket also ends when the parent dies, so that no member stays behind.
"""

import json
import os
import signal
import socket
import sys
from contextlib import suppress
from threading import Thread

import attrs

from net.disk import keep_private
from net.native import twins
from net.observe.telemetry import FATAL, Logger
from server.configuration.config import ConfigError
from server.configuration.logs import open_log
from server.embedding.configuration import settings_of
from server.guards import refusal
from server.process.arenas import share_heap
from server.process.starting import checked_config, run_logged
from server.process.stopping import end_at_signals
from server.process.systemd import ServiceManager


@attrs.frozen(eq=False)
class _Log(Logger):
    """Also tells the parent why the member ends."""

    parent: socket.socket = attrs.field(kw_only=True)

    def fatal(self, msg: str, **fields: object) -> None:
        """Log why the member ends."""
        if self.enabled(FATAL):
            self.sink.emit(FATAL, msg, {**self.fields, **fields}, 1)
        why = fields.get("reason", fields.get("error"))
        _tell(self.parent, failure=msg if why is None else f"{msg}: {why}")


@attrs.define(eq=False)
class _Manager(ServiceManager):
    """The parent in the place of systemd: it only learns that the member is ready."""

    parent: socket.socket = attrs.field(kw_only=True)

    def _send(self, *lines: str) -> bool:
        if "READY=1" in lines and not self._is_ready:
            _tell(self.parent, ready=self.client_urls)
        return True


def main(parent: socket.socket) -> int:
    """Run the member that the parent describes; return the exit code."""
    end_at_signals()
    keep_private()
    parent.set_inheritable(False)
    with parent.makefile("rb") as lines:
        flags: list[str] = json.loads(lines.readline())
    share_heap()
    Thread(target=_stop_at_end, args=(parent,), daemon=True).start()
    try:
        if (sentence := refusal()) is not None:
            raise ConfigError([sentence])
        config, outputs = checked_config(settings_of(flags))
    except ConfigError as fault:
        _tell(parent, failure=str(fault))
        return 2
    log = _Log(open_log(config.logging, outputs).sink, parent=parent)
    with twins.chosen(native=config.wants_native):
        code = run_logged(config, log, _Manager(log, "parent", parent=parent), outputs=outputs)
    outputs.close()
    return code


def _stop_at_end(parent: socket.socket) -> None:
    with suppress(ConnectionResetError):  # The parent died with reports unread.
        parent.recv(1)
    os.kill(os.getpid(), signal.SIGTERM)


def _tell(parent: socket.socket, **report: object) -> None:
    with suppress(ConnectionError):  # The parent is gone, and the member stops anyway.
        parent.sendall(f"{json.dumps(report)}\n".encode())


if __name__ == "__main__":
    sys.exit(main(socket.socket(fileno=int(sys.argv[1]))))
