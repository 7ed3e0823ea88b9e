"""Records: what decrypts, and that no nonce comes twice."""

import os
from copy import copy

import pytest

from net.encryption import cipher
from net.encryption.cipher import Cipher
from tests.support.encryption import NEW, OLD


def test_a_record_decrypts_only_unchanged_with_its_key_and_at_its_place() -> None:
    record = Cipher(OLD.secret, os.urandom).encrypt(b"text", b"here")
    reader = Cipher(OLD.secret, os.urandom)
    assert reader.decrypt(record, b"here") == b"text"
    assert reader.decrypt(record, b"there") is None
    assert Cipher(NEW.secret, os.urandom).decrypt(record, b"here") is None
    for at in range(len(record)):
        flipped = record[:at] + bytes([record[at] ^ 1]) + record[at + 1 :]
        assert reader.decrypt(flipped, b"here") is None
        assert reader.decrypt(record[:at], b"here") is None


def test_nonces_differ_after_a_restart_and_in_a_resumed_memory_image() -> None:
    first = Cipher(OLD.secret, os.urandom)
    records = [first.encrypt(b"", b"")]
    for writer in (copy(first), first, Cipher(OLD.secret, os.urandom)):
        records += (writer.encrypt(b"", b"") for _ in range(100))
    assert len({record[:24] for record in records}) == 301
    assert len({record[:12] for record in records}) == 2


def test_records_of_one_draw_have_their_own_nonces_and_places() -> None:
    writer = Cipher(OLD.secret, os.urandom)
    both = writer.encrypt_all([(b"one", b"here"), (b"two", b"there")])
    one, two = both[:43], both[43:]
    assert (writer.decrypt(one, b"here"), writer.decrypt(two, b"there")) == (b"one", b"two")
    assert one[:24] != two[:24]


def test_the_count_alone_keeps_the_nonces_of_a_subkey_apart() -> None:
    writer = Cipher(OLD.secret, bytes)
    assert len({writer.encrypt(b"", b"")[:24] for _ in range(100)}) == 100


def test_a_subkey_is_replaced_at_its_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cipher, "RECORDS_A_SALT", 3)
    writer = Cipher(OLD.secret, os.urandom)
    records = [writer.encrypt(b"text", b"") for _ in range(7)]
    assert len({record[:12] for record in records}) == 3
    assert {writer.decrypt(record, b"") for record in records} == {b"text"}
