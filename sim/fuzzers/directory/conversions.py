"""Encrypting and decrypting a directory: no write is lost, wherever the power fails.

With its keys the directory always opens. Without them it opens whole, or is refused untouched.
After an encryption no file has plain text, and after a decryption none needs a key.
"""

from collections.abc import Sequence
from contextlib import closing
from typing import Final

from net.encryption.keys import Key, KeyMissing, Keyring
from net.store.encrypted_disk import EncryptedDisk
from net.store.errors import StoreError
from server.directory import encryption
from server.directory.opening import Directory, state_faults
from server.directory.refusals import RefusedToStartError
from sim.environment.disk import SimDisk
from sim.fuzzers.directory.real_member import FILE_BYTES, SECRET, require_unchanged, start, use
from sim.fuzzers.directory.simulated_member import DATA, PowerFuzzer
from sim.fuzzers.fuzzer import Action, Actions, Setting, same

_OPERATIONS: Final = 150
"""About as many as a conversion takes."""


class ConversionsFuzzer(PowerFuzzer):
    """A directory that begins plain."""

    STEPS = 3

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        keys = [Key(self.chance.randbytes(32))]
        self._keyring = Keyring(lambda: keys, self.chance.randbytes)
        opened = start(self, self.where)
        self._due = use(self, opened)
        if self.odds(0.5):
            opened.close()
        self.restart("all")

    def opening(self) -> Sequence[Action]:
        return (self.pick(self._encrypt, self._encrypt, self._encrypt_without_room),)

    def actions(self) -> Actions:
        return {self._encrypt: 2, self._decrypt: 3, self._write: 1, self._decrypt_elsewhere: 0.7}

    def finish(self) -> None:
        same("INV-DATA-KEPT: with keys", self.served_in(self._keyed(self.where)), self._due)

    def _encrypt(self) -> None:
        def work() -> None:
            same("what it serves with keys", self.served_in(self._keyed(self.where)), self._due)

        if self.interrupt(work, self.pick(20, _OPERATIONS, 10**6)):
            same(
                "files with plain text",
                [e for e, data in self.files().items() if SECRET in data],
                [],
            )
            assert not self._opens_without_keys(), "an encrypted directory opens without keys"
        else:
            self._opens_without_keys()

    def _encrypt_without_room(self) -> None:
        self.disk.faults.capacity_bytes = self.disk.used_bytes + FILE_BYTES
        try:
            self.served_in(self._keyed(self.where))
        except OSError:
            self.restart("all")
            assert self._opens_without_keys(), "a full disk locks the member out of its plain data"
        else:
            raise AssertionError("it encrypts without room for a copy")

    def _decrypt(self) -> None:
        has_ended = self.interrupt(lambda: self._run(self.journal), self.pick(_OPERATIONS, 10**6))
        opens = self._opens_without_keys()
        assert opens or not has_ended, "a decrypted directory needs keys"

    def _decrypt_elsewhere(self) -> None:
        """The operator forgets `--wal-dir`."""
        try:
            self._run("/elsewhere")
        except StoreError:
            self.restart("all")
        else:
            raise AssertionError("it decrypts a directory without its journal")

    def _write(self) -> None:
        with closing(start(self, self._keyed(self.where))) as opened:
            self._due = use(self, opened)

    def _run(self, journal: str) -> None:
        disk = self._keyed(self.where).disk
        assert isinstance(disk, EncryptedDisk), "it has keys"
        encryption.decrypt(
            disk, DATA, journal, state_faults, lambda _done, _total: None, segment_bytes=FILE_BYTES
        )

    def _opens_without_keys(self) -> bool:
        where = self.copy()
        disk = where.disk
        assert isinstance(disk, SimDisk), "a copy has no keys"
        try:
            same("INV-DATA-KEPT: without keys", self.served_in(where), self._due)
        except (RefusedToStartError, KeyMissing):
            after = {path: disk.image(path) for path in disk.paths()}
            require_unchanged("a start without keys", self.files(), after)
            return False
        return True

    def _keyed(self, where: Directory) -> Directory:
        return where.with_keys(self._keyring)
