"""Dialling: an attempt takes the first URL that is allowed and answers, and no socket is left.

The shipped `net.peers.dial` runs on stand-ins for the modules `socket` and `threading`, and for the
TLS handshake: nothing leaves the process. A thread runs as a whole, at a step of its own.
"""

import socket
import ssl
import threading
from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from types import SimpleNamespace
from typing import Final, NamedTuple, cast

from attrs import define, field

from net.peers import dial
from net.peers.dial import SocketDialler
from net.peers.hello import Contact
from net.peers.limits import DIAL_S_MAX
from net.peers.mesh import Dialled
from net.transport.application import Codec
from net.transport.listen import PeerInfo, Role
from net.transport.tls import CertificateNames, TlsConfigError
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same

_Address = tuple[str, int] | str | None


class _Url(NamedTuple):
    """A peer URL, and what it means."""

    text: str
    address: _Address
    """As `connect` gets it; None if the URL is invalid."""
    is_secure: bool = False
    is_local: bool = True


_URLS: Final = (
    _Url("https://m2.test:2380", ("m2.test", 2380), is_secure=True, is_local=False),
    _Url("https://192.0.2.2:1", ("192.0.2.2", 1), is_secure=True, is_local=False),
    _Url("http://m2.test:2", ("m2.test", 2), is_local=False),
    _Url("http://192.0.2.2:3", ("192.0.2.2", 3), is_local=False),
    _Url("http://127.0.0.2:4", ("127.0.0.2", 4)), _Url("http://[::1]:5", ("::1", 5)),
    _Url("http://localhost:6", ("localhost", 6)), _Url("unix:///run/m2", "/run/m2"),
    _Url("unix://@m2", "\0m2"), _Url("unixs://m2:7", "m2:7", is_secure=True),
    _Url("tcp://localhost:8", None), _Url("http://localhost:port", None),
    _Url("http://localhost:9\n", None),
)  # fmt: skip


class _Far(Enum):
    """What an attempt meets at an address. Without TLS only the first two make it fail."""

    REFUSES = auto()
    IS_SILENT = auto()
    RESETS = auto()
    FAILS_HANDSHAKE = auto()
    HAS_REFUSED_NAME = auto()
    ANSWERS = auto()


@define(eq=False)
class _Socket:
    """A socket of the operating system, with or without TLS."""

    fars: dict[object, _Far]
    address: _Address = None
    timeout_s: float | None = None
    options: set[tuple[int, int]] = field(factory=set[tuple[int, int]])
    is_secure: bool = False
    is_open: bool = True

    def settimeout(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s

    def setsockopt(self, level: int, option: int, value: int) -> None:
        if value:
            self.options.add((level, option))

    def connect(self, address: _Address) -> None:
        same("time limit of a dial", self.timeout_s, DIAL_S_MAX)
        assert address in self.fars, f"it connects to {address!r}, which it must not dial"
        self.address = address
        if self.fars[address] is _Far.REFUSES:
            raise ConnectionRefusedError("connection refused")
        if self.fars[address] is _Far.IS_SILENT:
            raise TimeoutError("timed out")

    def getpeername(self) -> None:
        if self.fars[self.address] is _Far.RESETS:
            raise OSError("not connected")

    def close(self) -> None:
        self.is_open = False


class DialsFuzzer(Fuzzer):
    """One dialler, and members whose URLs fail in all ways."""

    STEPS = 40

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._has_tls, self._is_plain_allowed = self.odds(0.85), self.odds(0.3)
        self._are_files_readable, self._is_closed = True, False
        self._fars: dict[object, _Far] = {}
        self._sockets: list[_Socket] = []
        self._served: list[object] = []
        self._threads: list[tuple[Callable[[], None], Contact]] = []
        self._due: dict[int, _Url | None] = {}
        """For each attempt whose thread has ended: the URL that it must have opened."""
        self._wakes = self._attempts = 0
        self._contact: Contact
        made = {"socket": self._socket, "create_connection": self._connected}
        for name, value in (
            ("socket", SimpleNamespace(**vars(socket) | made)),
            ("threading", SimpleNamespace(Thread=self._thread, Lock=threading.Lock)),
            ("certificate_names", _names_of),
        ):
            self.cleanup.enter_context(swapped(dial, name, value))
        self._dialler = SocketDialler(
            self._context if self._has_tls else None,
            lambda names: None if names.common_name == "m2" else "its name is not allowed",
            lambda sock, _info, _codec: self._served.append(sock),
            self._is_plain_allowed,
            wake=self._wake,
        )
        self.note("TLS:", self._has_tls, "plaintext to other machines:", self._is_plain_allowed)

    def actions(self) -> Actions:
        return {self._dial: 5, self._run: 6, self._deliver: 3, self._spoil: 1, self._close: 0.05}

    def finish(self) -> None:
        while len(self._threads) > 1:
            self._run()
            self._deliver()
        self._close()
        self._run()
        left = [each for each in self._sockets if each.is_open != (each in self._served)]
        same("sockets that are neither served nor closed", left, [])

    def _dial(self) -> None:
        if not self._is_closed:
            self._attempts += 1
            drawn = self.chance.sample(_URLS, self.pick(1, 1, 2, 4)) + [_URLS[0]] * self.odds(0.4)
            urls = tuple(dict.fromkeys(each.text for each in drawn))
            self._contact = Contact(self._attempts, "m2", urls)
            self.note("dials", self._contact)
            self._dialler.dial(self._contact, partial(self._done, self._contact))

    def _run(self) -> None:
        if not self._threads:
            return
        thread, contact = self._threads.pop(self.chance.randrange(len(self._threads)))
        known = {each.text: each for each in _URLS}
        allowed = [known[each] for each in contact.urls if self._is_allowed(known[each])]
        self._fars = {each.address: self.pick(*_Far, *[_Far.ANSWERS] * 3) for each in allowed}
        self.note("attempt", contact.id, "meets", self._fars)
        self._due[contact.id] = next(filter(self._answers, allowed), None)
        wakes = self._wakes
        thread()
        assert self._wakes > wakes, "the owner is not woken"

    def _is_allowed(self, url: _Url) -> bool:
        if url.address is None:
            return False
        return self._has_tls if url.is_secure else url.is_local or self._is_plain_allowed

    def _answers(self, url: _Url) -> bool:
        far = self._fars[url.address]
        if url.is_secure:
            return far is _Far.ANSWERS and self._are_files_readable
        return far not in (_Far.REFUSES, _Far.IS_SILENT)

    def _deliver(self) -> None:
        if not self._is_closed:
            self._dialler.deliver()
            same("attempts that have ended without a result", self._due, {})

    def _done(self, contact: Contact, result: Dialled | str) -> None:
        self.note("attempt", contact.id, "->", result if isinstance(result, str) else result.info)
        assert contact.id in self._due, "an attempt has two results"
        due = self._due.pop(contact.id)
        if isinstance(result, str):
            same("URL that answers", due, None)
            same(
                "URLs that the error lacks", [url for url in contact.urls if url not in result], []
            )
            return
        assert due is not None, f"{result.info.url} must fail"
        name, names = ("m2", ("m2.test",)) if due.is_secure else (None, ())
        address = due.text.partition("://")[2]
        info = PeerInfo(address, Role.PEER, due.text, due.is_secure, None, name, names)
        same("the other end", result.info, info)
        if self._is_closed or self.odds(0.3):
            result.abandon()
            return
        result.adopt(cast(Codec, None))  # The dialler only passes it on.
        sock = cast(_Socket, self._served[-1])
        same("address and TLS", (sock.address, sock.is_secure), (due.address, due.is_secure))
        if isinstance(due.address, tuple):
            needed = (
                (socket.IPPROTO_TCP, socket.TCP_NODELAY),
                (socket.SOL_SOCKET, socket.SO_KEEPALIVE),
            )
            same("missing options", [each for each in needed if each not in sock.options], [])

    def _spoil(self) -> None:
        self._are_files_readable = self.odds(0.6)
        self.note("the certificate's files are readable:", self._are_files_readable)

    def _close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._dialler.close()

    # In place of the operating system.

    def _wake(self) -> None:
        self._wakes += 1

    def _thread(self, target: Callable[[], None], name: str, *, daemon: bool) -> object:
        assert daemon, f"the thread {name} would hold up the end of the process"
        return SimpleNamespace(start=partial(self._threads.append, (target, self._contact)))

    def _socket(self, *_: int) -> _Socket:
        self._sockets.append(_Socket(self._fars))
        return self._sockets[-1]

    def _connected(self, address: tuple[str, int], timeout: float) -> _Socket:
        sock = _Socket(self._fars, timeout_s=timeout)
        sock.connect(address)
        self._sockets.append(sock)
        return sock

    def _context(self) -> ssl.SSLContext:
        if not self._are_files_readable:
            raise TlsConfigError("cannot read the certificate")
        return cast(ssl.SSLContext, SimpleNamespace(wrap_socket=self._wrapped))

    def _wrapped(self, sock: _Socket, server_hostname: str | None) -> _Socket:
        """As `ssl` does, take the descriptor over, and close it if the handshake fails."""
        assert sock.fars[sock.address] is not _Far.RESETS, "`ssl` leaks a socket that was reset"
        if isinstance(sock.address, tuple):
            same("name in the handshake", server_hostname, sock.address[0])
        sock.close()
        if sock.fars[sock.address] is _Far.FAILS_HANDSHAKE:
            raise ssl.SSLError("handshake failure")
        self._sockets.append(_Socket(sock.fars, sock.address, None, sock.options, is_secure=True))
        return self._sockets[-1]


def _names_of(sock: _Socket) -> CertificateNames:
    is_refused = sock.fars[sock.address] is _Far.HAS_REFUSED_NAME
    return CertificateNames("other" if is_refused else "m2", ("m2.test",))
