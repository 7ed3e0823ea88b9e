"""Drops and delays single packets, which iptables hands over through a netfilter queue.

Not every kernel has netem, and the link proxy delays bytes, not packets. Here the kernel keeps each
packet until a thread gives its verdict. Packets with different delays overtake each other, as on a
real network. The thread never sees their contents.
"""

import errno
import heapq
import select
import socket
import struct
import threading
import time
from collections.abc import Iterator
from random import Random
from typing import Final

from attrs import frozen

from jepsen.environment.cluster import ClusterError

_NETLINK_NETFILTER: Final = 12
_ERROR, _PACKET, _VERDICT, _CONFIGURE = 2, 0x300, 0x301, 0x302
"""Types of messages: NLMSG_ERROR, and those of linux/netfilter/nfnetlink_queue.h."""
_REQUEST, _ACKNOWLEDGE = 1, 4
_BIND: Final = struct.pack("=HH4B", 8, 1, 1, 0, 0, 0)
_WITHOUT_CONTENTS: Final = struct.pack("=HH4xB3x", 9, 2, 1)
_PACKET_HEADER: Final = 1
_DROP, _ACCEPT = 0, 1
_MESSAGE: Final = struct.Struct("=IHHII")
_ATTRIBUTE: Final = struct.Struct("=HH")
_QUEUE: Final = struct.Struct(">BBH")
_READ_BYTES: Final = 1 << 16
_LOOK_S: Final = 0.05
"""How soon the thread notices that it is to end."""


@frozen
class Impairment:
    """What happens to packets."""

    loss_percent: int
    delay_ms_max: int = 0
    """Each packet that passes is late by a random time up to this."""
    outage_ms: int = 0
    """For so long from the first packet on, none passes."""


class PacketFilter:
    """Decides on the packets of one queue, in the network namespace in which it is made.

    Raises ClusterError if the queue cannot be bound.
    """

    def __init__(self, queue: int, impairment: Impairment, chance: Random) -> None:
        self.passed = 0
        self.dropped = 0
        self._queue = queue
        self._impairment = impairment
        self._chance = chance
        self._held: list[tuple[float, int]] = []
        """When each delayed packet is due, and its id."""
        self._outage_until_s: float | None = None
        self._over = threading.Event()
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        self._send(_CONFIGURE, _BIND + _WITHOUT_CONTENTS, _ACKNOWLEDGE)
        answer = self._socket.recv(_READ_BYTES)
        (code,) = struct.unpack_from("=i", answer, _MESSAGE.size)
        if _MESSAGE.unpack_from(answer)[1] == _ERROR and code:
            self._socket.close()
            raise ClusterError(f"netfilter queue {queue}: {errno.errorcode.get(-code, code)}")
        self._thread = threading.Thread(target=self._run, name="packets", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Release the queue; the kernel drops the packets that are still held."""
        self._over.set()
        self._thread.join()
        self._socket.close()

    def _run(self) -> None:
        while not self._over.is_set():
            while self._held and self._held[0][0] <= time.monotonic():
                self._decide(heapq.heappop(self._held)[1], _ACCEPT)
            wait_s = self._held[0][0] - time.monotonic() if self._held else _LOOK_S
            if select.select([self._socket], [], [], max(0.0, min(wait_s, _LOOK_S)))[0]:
                for packet in _packet_ids(self._receive()):
                    self._arrive(packet)

    def _receive(self) -> bytes:
        try:
            return self._socket.recv(_READ_BYTES)
        except OSError as error:
            if error.errno != errno.ENOBUFS:
                raise
        return b""  # This thread fell behind, and the kernel has dropped packets.

    def _arrive(self, packet: int) -> None:
        now_s, impairment = time.monotonic(), self._impairment
        if self._outage_until_s is None:
            self._outage_until_s = now_s + impairment.outage_ms / 1000
        if now_s < self._outage_until_s or self._chance.randrange(100) < impairment.loss_percent:
            self.dropped += 1
            self._decide(packet, _DROP)
            return
        self.passed += 1
        late_s = self._chance.random() * impairment.delay_ms_max / 1000
        heapq.heappush(self._held, (now_s + late_s, packet))

    def _decide(self, packet: int, verdict: int) -> None:
        self._send(_VERDICT, _ATTRIBUTE.pack(12, 2) + struct.pack(">II", verdict, packet))

    def _send(self, kind: int, attributes: bytes, flags: int = 0) -> None:
        body = _QUEUE.pack(socket.AF_UNSPEC, 0, self._queue) + attributes
        head = _MESSAGE.pack(_MESSAGE.size + len(body), kind, _REQUEST | flags, 0, 0)
        self._socket.send(head + body)


def _packet_ids(data: bytes) -> Iterator[int]:
    """Yield the id of each packet that these messages announce."""
    begin = 0
    while begin < len(data):
        size, kind, *_ = _MESSAGE.unpack_from(data, begin)
        at = begin + _MESSAGE.size + _QUEUE.size
        while kind == _PACKET and at < begin + size:
            length, name = _ATTRIBUTE.unpack_from(data, at)
            if name == _PACKET_HEADER:
                yield int.from_bytes(data[at + _ATTRIBUTE.size :][:4], "big")
                break
            at += _aligned(length)
        begin += _aligned(size)


def _aligned(size: int) -> int:
    return (size + 3) & ~3
