"""Authenticated encryption of records: AES-256-GCM, with nonces that depend on nothing on disk.

    record := salt(12) nonce(12) ciphertext tag(16)        nonce := count(4) random(8)

A record is encrypted with the subkey HMAC-SHA-256(key, salt). A `Cipher` draws a salt for its first
record and again after 2**20 records, and counts the records of a salt. So a truncated log, a reused
file or a directory that was put back cannot repeat a nonce, and no subkey comes near GCM's limits.
The random part of the nonce covers a virtual machine that is resumed twice from one memory image.
So it is drawn once the plain text is given, and never ahead: two copies that resume after the draw
encrypt the same bytes with it.
"""

import hmac
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Final, TypeAlias

from net.disk import Bytes

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

CIPHER: Final = 2
"""The number of this construction in the headers of files."""
KEY_BYTES: Final = 32
OVERHEAD_BYTES: Final = 40
"""How much longer a record is than its plain text."""
RECORDS_A_SALT: Final = 1 << 20
_SALT_END: Final = 12
_NONCE_END: Final = 24
_SUBKEYS_KEPT: Final = 256

RandomBytes: TypeAlias = Callable[[int], bytes]
"""Returns so many unpredictable bytes."""


class Cipher:
    """Encrypts and decrypts with one key. Only one thread at a time may encrypt."""

    __slots__ = ("_count", "_invalid", "_random", "_salt", "_subkey")

    def __init__(self, key: bytes, random: RandomBytes) -> None:
        # Imported here: a member without keys starts sooner.
        from cryptography.exceptions import InvalidTag

        self._invalid = InvalidTag
        self._subkey = lru_cache(_SUBKEYS_KEPT)(partial(_subkey, key))
        self._random = random
        self._salt = b""
        self._count = RECORDS_A_SALT

    def encrypt(self, plain: Bytes, place: bytes) -> bytes:
        """Return a record that `decrypt` accepts only with the same `place`."""
        return self.encrypt_all(((plain, place),))

    def encrypt_all(self, placed: Sequence[tuple[Bytes, bytes]]) -> bytes:
        """Return the records of these plain texts and places in a row, for one random draw."""
        drawn = self._random(8)
        pieces: list[bytes] = []
        for plain, place in placed:
            if self._count >= RECORDS_A_SALT:
                self._salt, self._count = self._random(_SALT_END), 0
            self._count += 1
            nonce = self._count.to_bytes(4) + drawn
            pieces += self._salt, nonce, self._subkey(self._salt).encrypt(nonce, plain, place)
        return b"".join(pieces)

    def decrypt(self, record: bytes, place: bytes) -> bytes | None:
        """Return the plain text; None if the record was changed, or is of another key or place."""
        if len(record) < OVERHEAD_BYTES:
            return None
        subkey, nonce = self._subkey(record[:_SALT_END]), record[_SALT_END:_NONCE_END]
        try:
            return subkey.decrypt(nonce, record[_NONCE_END:], place)
        except self._invalid:
            return None


def _subkey(key: bytes, salt: bytes) -> "AESGCM":
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    return AESGCM(hmac.digest(key, b"trine subkey " + salt, "sha256"))
