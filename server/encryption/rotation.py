"""Reads a member's keys again at intervals, and puts its journal and store under the first one.

The journal rotates in place. The store is defragmented, which copies it to a file with a new key.

Rule: keys that lack one which the files need are not taken. A wrong file or a broken command must
not move the data to a key that the operator does not keep.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import trio
from attrs import define, field

from core.model.errors import Failure
from net.disk import DiskFull
from net.encryption.keys import Key, KeysUnreadable
from net.etcd.member_handle import MemberHandle
from net.event_loop.driver import Driver
from net.observe.telemetry import Logger
from net.store.encrypted_disk import EncryptedDisk
from server.http.control import OwnRequest

RETRY_MS: Final = 60_000
"""The pause after a failed rotation, if keys are not read again."""


@define(eq=False)
class Rotation:
    """The task that rotates the keys of one member."""

    disk: EncryptedDisk
    driver: Driver
    port: MemberHandle
    log: Logger
    wake: Callable[[], None]
    in_thread: Callable[[Callable[[], Sequence[Key]]], Awaitable[Sequence[Key]]]
    _asked: trio.Event = field(factory=trio.Event, init=False)
    _askers: list[Callable[[bool], None]] = field(factory=list[Callable[[bool], None]], init=False)

    async def run(self, reload_ms: int) -> None:
        """Rotate whenever a file needs another key than the first; 0: read keys only on request."""
        self.log.info("encryption at rest is on", key=self.disk.keyring.current_id)
        while True:
            if old := self._old_keys():
                await self._rotate(old)
            with trio.move_on_after((reload_ms or RETRY_MS) / 1000):
                await self._asked.wait()
            askers, self._askers, self._asked = self._askers, [], trio.Event()
            if reload_ms or askers:
                has_keys = await self._reload()
                for tell in askers:
                    tell(has_keys)

    async def reload(self) -> bool:
        """Have `run` read the keys now, or after a rotation under way; return if it took them."""
        send, receive = trio.open_memory_channel[bool](1)
        self._askers.append(send.send_nowait)
        self._asked.set()
        return await receive.receive()

    def _needed_keys(self) -> set[str]:
        store = self.disk.vfs.key_id_of(self.driver.store.path)
        assert store is not None, "an open store has a header"
        return {store, *(key.key_id for key in self.driver.journal.keys.values())}

    def _old_keys(self) -> list[str]:
        """Return the needed keys besides the current one, and set their metric."""
        old = sorted(self._needed_keys() - {self.disk.keyring.current_id})
        self.driver.metrics.encryption_keys_needed = 1 + len(old)
        return old

    async def _reload(self) -> bool:
        keyring = self.disk.keyring
        try:
            keys = await self.in_thread(keyring.read)
            if lacking := sorted(self._needed_keys() - {key.id for key in keys}):
                raise KeysUnreadable(f"the data needs key {', '.join(lacking)}: put it back")
        except KeysUnreadable as error:
            self.driver.metrics.encryption_reload_failures_total += 1
            self.log.error(
                "cannot reload the encryption keys; this member keeps its keys, but could not "
                "start again",
                reason=str(error),
            )
            return False
        keyring.replace(keys)
        return True

    async def _rotate(self, old: list[str]) -> None:
        key = self.disk.keyring.current_id
        self.log.info("rotating the encryption key", key=key, old_keys=old)
        reason = await self._rewrite()
        if self._old_keys():
            self.log.warn("key rotation is not finished and will be tried again; keep the old keys",
                          reason=reason, old_keys=old)  # fmt: skip
        else:
            self.log.info("finished key rotation: journal and store no longer need the old keys",
                          key=key, old_keys=old)  # fmt: skip

    async def _rewrite(self) -> str:
        """Rotate journal and store; return the reason in case an old key is still needed."""
        full, path = "the disk has no room for a copy of the store", self.driver.store.path
        # A copy that fills the disk would stop writes, again at each attempt.
        if (
            self.driver.space.is_full
            or self.disk.free_bytes(path) < self.driver.store.in_use_bytes()
        ):
            return full
        try:
            self.driver.journal.rotate()
        except DiskFull:
            return full
        answer = await self._defragment() if self._old_keys() else b""
        return answer.text if isinstance(answer, Failure) else "an older copy became the store"

    async def _defragment(self) -> bytes | Failure:
        send, receive = trio.open_memory_channel[bytes | Failure](1)
        self.port.ask("Defragment", OwnRequest(send.send_nowait), b"")
        self.wake()
        return await receive.receive()
