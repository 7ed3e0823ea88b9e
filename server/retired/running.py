"""What the parts of a running member offered in releases 0.1.0 and 0.1.1.

`core.old_paths` puts these properties into `Running` and `HttpEndpoint`.
"""

from collections.abc import Callable
from typing import Any

from net.etcd.member_handle import MemberHandle
from net.retired.port import ClientPort
from net.transport.reactor import Reactor
from server.process.platform import Running


class RunningPort(ClientPort):
    """The client port of those releases, over the handle and the application of a member."""

    def __init__(self, handle: MemberHandle, reactor: Any) -> None:
        self.__dict__ = vars(handle)  # One state: the loop expires the barriers of both.
        application = reactor._application
        self._loop, self._port, self._peers = application.loop, application.port, application.peers
        self.dirty, self.flush = application.dirty, reactor.flush

    def start(self, wake: Callable[[], None]) -> None:
        """Set the function that wakes the reactor; the helper threads run already."""
        self.wake = wake


def _port_of(self: Running) -> MemberHandle:
    if type(self.handle) is not MemberHandle:
        return self.handle  # The program has made its own port.
    state = vars(self.handle)
    if "running_port" not in state:
        state["running_port"] = RunningPort(self.handle, self.reactor)
    made: RunningPort = state["running_port"]
    return made


def _set_reactor(self: Any, reactor: Reactor) -> None:
    self._reactor = lambda: reactor


port = property(_port_of)
reactor = property(lambda self: self._reactor(), _set_reactor)
