"""The links of a member in tier 1: the shipped mesh and its connections, without a reactor.

`Links1` moves bytes between `sim.environment.wires` and the codecs, at the start and the end of the
member's turns, as `net.transport.reactor` does in tier 2.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from core.cluster.timeouts import DEFAULT_ELECTION_MS
from net.observe.telemetry import SILENT
from net.peers.greeter import Greeter
from net.peers.hello import Contact
from net.peers.links import Arrivals
from net.peers.mesh import Mesh, Roster, Self
from net.transport.application import Codec
from net.transport.listen import PeerInfo
from sim.client_wire.words import peer_url
from sim.environment.streams import End
from sim.environment.wires import WINDOW_BYTES, WireDialler, Wires

CLUSTER_ID: Final = 0xC1
_NEVER_MS: Final = 1 << 52


class Links1:
    """The connections of one life. `wake` makes the member take a turn."""

    def __init__(
        self,
        wires: Wires,
        number: int,
        roster: Roster,
        greeter: Greeter | None,
        *,
        arrivals: Arrivals,
        bits: Callable[[int], int],
        wake: Callable[[], None],
        on_directory_change: Callable[[], None] = lambda: None,
        election_ms: int = DEFAULT_ELECTION_MS,
    ) -> None:
        me = Self(CLUSTER_ID, number + 1, bits(64), election_ms=election_ms)
        dialler = WireDialler(wires, number, self._open)
        self.mesh = Mesh(
            me,
            roster,
            dialler,
            SILENT,
            bits,
            greeter=greeter,
            on_directory_change=on_directory_change,
        )
        self.due_ms = 0
        """When `receive` must be called at the latest."""
        self._wake = wake
        self._ends: dict[Codec, End] = {}
        self._new: list[tuple[End, PeerInfo]] = []
        self._ready: dict[Codec, End] = {}
        self._dirty: list[Codec] = []
        self._sweep_ms = _NEVER_MS
        self.mesh.open(arrivals, wake, self._dirty)

    def accept(self, end: End, info: PeerInfo) -> None:
        """Serve a connection that another member opened, from the next turn on."""
        self._new.append((end, info))
        self._wake()

    def receive(self, now_ms: int) -> None:
        """Feed the codecs what has arrived, and do what is due."""
        while self._new:
            end, info = self._new.pop(0)
            self._open(end, info, self.mesh.accepted(info, now_ms))
        if self._ready:
            ready, self._ready = self._ready, {}
            for codec, end in ready.items():
                self._read(codec, end, now_ms)
        if now_ms >= self._sweep_ms:
            self._sweep(now_ms)
        due_ms = self.mesh.tick(now_ms)
        self.due_ms = due_ms if due_ms is not None and due_ms < self._sweep_ms else self._sweep_ms

    def flush(self) -> None:
        """Send the output of all codecs, as far as their connections accept it."""
        dirty = self._dirty
        while dirty:
            codec = dirty.pop(0)
            end = self._ends.get(codec)
            if end is None:
                continue
            if end.error is None and (data := codec.take(end.room())):
                end.send(data)
            if codec.closing:
                self._close(codec)

    def end(self, is_off: Callable[[], bool]) -> None:
        """End the life. The kernel closes its connections, unless the machine is off."""
        self.mesh.dialler.close()
        for end in (*self._ends.values(), *(end for end, _ in self._new)):
            end.changed = _nothing
            end.die(is_off) if is_off() else end.close()
        self._ends.clear()

    def _open(self, end: End, _: PeerInfo, codec: Codec) -> None:
        self._ends[codec] = self._ready[codec] = end
        self._dirty.append(codec)
        self._sweep_ms = 0
        end.changed = partial(self._changed, codec, end)

    def _changed(self, codec: Codec, end: End) -> None:
        self._ready[codec] = end
        self._wake()

    def _read(self, codec: Codec, end: End, now_ms: int) -> None:
        if end.error is None and end.inbox:
            was_greeted = codec.messages_in
            codec.feed(end.recv(WINDOW_BYTES) or b"", now_ms)
            if not was_greeted:
                self._sweep_ms = 0
        if end.error is not None or end.is_ended:
            self._close(codec)
        else:
            self._dirty.append(codec)

    def _sweep(self, now_ms: int) -> None:
        for codec in list(self._ends):
            if 0 < codec.next_deadline_ms <= now_ms:
                codec.tick(now_ms)
                self._dirty.append(codec)
        deadlines = (codec.next_deadline_ms for codec in self._ends)
        self._sweep_ms = min(filter(None, deadlines), default=_NEVER_MS)

    def _close(self, codec: Codec) -> None:
        end = self._ends.pop(codec)
        self._ready.pop(codec, None)
        end.changed = _nothing
        end.close()
        codec.eof()
        self._wake()  # The mesh may want to dial again.


def contacts_of(members: Iterable[int]) -> dict[int, Contact]:
    """Return the names and URLs of the members with these ids."""
    return {each: Contact(each, f"m{each}", (peer_url(each),)) for each in members}


def _nothing() -> None:
    """For an end that is no longer read."""
