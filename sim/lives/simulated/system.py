"""Puts the simulation below Trine: every name that is replaced while a life runs is listed here.

Files are real, so the shipped checks of a start, restore and recovery run unchanged. A kill keeps
what was written, as the page cache would; losses of power belong to tier 2 and its fuzzers.
"""

import gc
import io
import os
import pkgutil
import random
import selectors
import socket
import ssl
import sys
import time
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import cache, partial
from importlib import import_module
from typing import Any, Final, TypeVar

import grpc
import trio

import net
import server
from net.backup.saving import save_in_process
from net.disk import RealDisk, RealFile, RealLock
from net.event_loop.store_buffer import Pace
from net.observe.telemetry import Logger, Sink
from server.backups.taking import Order, Outcome, take
from server.configuration.logs import LogSettings
from server.directory.opening import Directory
from sim.environment.world import World
from sim.lives.simulated import channels, member, sockets
from sim.lives.simulated.processes import PROCESS, Handle, Stream
from sim.lives.simulated.threads import block, in_thread, may_block
from sim.tier_2.moments import Moments

T = TypeVar("T")

EPOCH_S: Final = 1_798_761_600
"""When every life begins: 2027-01-01."""
_FILE_BYTES: Final = 64 << 10
"""The size of a journal's segments, and of the reserve."""
_FREE_BYTES: Final = 100 << 30
_JOB_S: Final = 0.002
_NOT_LOADED: Final = ("retired", "building", ".s3", ".move", ".embedding", "pb.generate")
_CHANGES: Final = ("create", "rename", "unlink", "remove_directory", "sync_directory")


@cache
def load_product() -> None:
    """Import all that a life may run, so that no module keeps a replaced name for good."""
    for package in (net, server):
        for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if not any(each in found.name for each in _NOT_LOADED):
                import_module(found.name)


@contextmanager
def simulated(world: World, moments: Moments, handles: list[tuple[int, Handle]]) -> Generator[None]:
    """Replace clocks, chance, threads and sockets within the block. Enter it inside `trio.run`."""
    mask, collects = os.umask(0o077), gc.isenabled()
    gc.disable()
    with ExitStack() as stack:
        stack.callback(os.umask, mask)
        stack.callback(gc.enable if collects else gc.disable)
        for owner, name, value in (
            *_clocks(world),
            *_threads(),
            *_sockets(moments),
            *_process(world),
            *_files(world, handles),
        ):
            found = import_module(owner) if isinstance(owner, str) else owner
            stack.callback(setattr, found, name, getattr(found, name))
            setattr(found, name, value)
        yield


Swaps = Iterator[tuple[object, str, object]]
"""An object or the name of a module, one of its names, and the value for it."""


def _clocks(world: World) -> Swaps:
    real_sleep = time.sleep

    def now_s() -> float:
        return EPOCH_S + world.now_us / 1e6

    def sleep(seconds: float) -> None:
        block(trio.sleep, seconds) if may_block() else real_sleep(seconds)

    def monotonic_s() -> float:
        return world.now_us / 1e6

    clocks: dict[object, object] = {time.time: now_s, time.monotonic: monotonic_s}
    yield time, "time", now_s
    yield time, "time_ns", lambda: (EPOCH_S * 1_000_000 + world.now_us) * 1000
    yield time, "monotonic", monotonic_s
    yield time, "monotonic_ns", lambda: world.now_us * 1000
    yield time, "sleep", sleep
    # These took the real clock as a default when they were defined.
    for module, name in (
        ("net.transport.tls", "ServerTls"),
        ("server.trust.trust_store", "TrustStore"),
        ("server.management.readings", "Readings"),
    ):
        begin = getattr(import_module(module), name).__init__
        named: dict[str, object] = begin.__kwdefaults__ or {}
        yield begin, "__kwdefaults__", {key: clocks.get(each, each) for key, each in named.items()}
        placed = begin.__defaults__ or ()
        yield begin, "__defaults__", tuple(clocks.get(each, each) for each in placed)


def _threads() -> Swaps:
    yield trio, "run", block
    yield trio.to_thread, "run_sync", _to_thread
    yield "server.cli.examining", "ThreadPoolExecutor", _OneByOne
    yield "server.client.calls", "Event", _Event
    yield "server.process.peering", "SocketDialler", member.Dialler
    yield "server.process.platform", "OsPlatform", member.Platform
    yield import_module("server.process.blocked_threads").BlockedThreads, "start", _nothing
    # A member's child processes run in the member.
    yield "net.etcd.maintenance", "save_in_subprocess", save_in_process
    yield "server.backups.scheduler", "_in_process", _take_backup


def _sockets(moments: Moments) -> Swaps:
    def channel(*parts: Any, **options: Any) -> channels.Channel:
        return channels.Channel(PROCESS.get().spawn, *parts, **options)

    yield socket, "socket", sockets.Socket
    yield socket, "create_connection", sockets.create_connection
    yield socket, "getaddrinfo", _resolve
    yield ssl.SSLContext, "wrap_socket", sockets.wrap_socket
    yield selectors, "DefaultSelector", sockets.Selector
    yield "net.transport.listen", "_bind_host", sockets.Port
    yield "net.transport.listen", "_bind_file", sockets.Port
    yield "server.process.platform", "EpollSockets", partial(member.MemberSockets, moments)
    yield grpc, "insecure_channel", channel
    yield grpc, "secure_channel", channel
    yield grpc, "ssl_channel_credentials", channels.credentials


def _process(world: World) -> Swaps:
    """What the one real process must not take over from its simulated ones."""
    for owner, name in ((os, "urandom"), (random, "_urandom")):
        yield owner, name, world.chance("urandom").randbytes
    yield os, "environ", {}
    yield sys, "stdin", io.StringIO()
    for name in ("out", "err"):
        stream: Any = Stream(name)
        yield sys, f"std{name}", io.TextIOWrapper(stream, "utf-8", write_through=True)
    yield "server.cli.serve", "open_log", _open_log
    yield trio, "open_signal_receiver", _signals
    yield "server.process.starting", "end_at_signals", _nothing
    yield "server.cli.serve", "share_heap", _nothing
    yield "net.native.twins", "chosen", _as_it_is
    for name in ("collect", "enable", "freeze", "unfreeze", "set_threshold"):
        yield gc, name, _nothing


def _files(world: World, handles: list[tuple[int, Handle]]) -> Swaps:
    def tracked(begin: Callable[..., None]) -> Callable[..., None]:
        def track(handle: Handle, *parts: Any) -> None:
            begin(handle, *parts)
            handles.append((parts[-1], handle))

        return track

    def announced(change: Callable[..., T]) -> Callable[..., T]:
        def announce(*parts: Any) -> T:
            if (process := PROCESS.get(None)) is not None:
                process.at_change()
            return change(*parts)

        return announce

    for kind in (RealFile, RealLock):
        yield kind, "__init__", tracked(kind.__init__)
    for name in _CHANGES:
        yield RealDisk, name, announced(getattr(RealDisk, name))
    yield RealDisk, "free_bytes", _free_bytes
    yield os, "fsync", _nothing
    yield os, "fdatasync", _nothing
    # A short log makes members that were away need a snapshot.
    pace = Pace(log_bytes=world.chance("pace").choice((2 << 10, Pace().log_bytes)))
    yield Directory.__init__, "__defaults__", (None, _FILE_BYTES, _FILE_BYTES, pace)


async def _to_thread(call: Callable[..., T], *parts: object, **_options: object) -> T:
    await trio.sleep(_JOB_S)
    return await in_thread(partial(call, *parts))


async def _take_backup(order: Order) -> Outcome:
    return await _to_thread(take, order)


class _OneByOne(nullcontext["_OneByOne"]):
    """A pool of threads that makes each call at once."""

    def __init__(self) -> None:
        super().__init__(self)

    def submit(self, call: Callable[..., T], *parts: object) -> Future[T]:
        future = Future[T]()
        try:
            future.set_result(call(*parts))
        except Exception as error:  # The future raises it again.
            future.set_exception(error)
        return future


class _Event:
    """A `threading.Event` whose waiter learns of it only when its time is up."""

    _is_set = False

    def set(self) -> None:
        self._is_set = True

    def wait(self, timeout_s: float | None) -> bool:
        block(trio.sleep, float("inf") if timeout_s is None else timeout_s)
        return self._is_set


def _open_log(settings: LogSettings, _outputs: object) -> Logger:
    process = PROCESS.get()
    write = partial(process.write, process.err)
    return Logger(Sink(write, time.time_ns, settings.level, settings.format))


def _signals(*_numbers: int) -> AbstractContextManager[trio.MemoryReceiveChannel[int]]:
    return PROCESS.get().receiving_signals()


def _resolve(host: str, *_parts: object, **_options: object) -> list[tuple[object, ...]]:
    return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, 0))]


def _as_it_is(**_options: object) -> AbstractContextManager[None]:
    return nullcontext()


def _free_bytes(*_parts: object) -> int:
    return _FREE_BYTES


def _nothing(*_parts: object) -> None:
    """Takes the place of a call that has no effect in a simulation."""
