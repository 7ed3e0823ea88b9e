"""Frames between members are found however the bytes are split, and invalid ones are refused."""

from random import Random

import attrs
import pytest

from core.cluster.incarnations import LIVES_MAX, Claim, Standing, Verdict
from core.cluster.landmarks import LANDMARKS_MAX
from net.peers.frames import HEAD_BYTES, FrameError, FrameReader, framed
from net.peers.hello import (
    Hello,
    Refusal,
    decode_hello,
    decode_refusal,
    decode_verdict,
    encode_hello,
    encode_refusal,
    encode_verdict,
)
from net.peers.limits import GREETING_BYTES_MAX

FRAMES = [(0, b""), (1, b"a"), (2, b"question" * 9), (3, bytes(70_000)), (0x10, b"\0\xff")]
STREAM = b"".join(framed(*frame) for frame in FRAMES)


@pytest.mark.parametrize("size", [1, 2, 8, 9, 10, 100, 65_536, 1 << 20])
def test_frames_are_found_however_the_bytes_are_cut(size: int) -> None:
    reader = FrameReader(1 << 20)
    found: list[tuple[int, bytes]] = []
    for at in range(0, len(STREAM), size):
        found += reader.feed(STREAM[at : at + size])
    assert (found, reader.held_bytes) == (FRAMES, 0)


def test_a_frame_above_the_bound_is_refused_by_its_head_alone() -> None:
    reader = FrameReader(10)
    with pytest.raises(FrameError, match="a frame of 11 bytes, above 10"):
        reader.feed(framed(0, bytes(11))[:HEAD_BYTES])


def test_only_the_first_frame_has_the_bound_of_a_greeting() -> None:
    # A member that accepts says HELLO and sends what it has in one breath.
    reader = FrameReader(100, first_bytes_max=10)
    large = framed(1, b"x" * 50)
    assert list(reader.feed(framed(0x10, b"hello") + large)) == [(0x10, b"hello"), (1, b"x" * 50)]
    with pytest.raises(FrameError, match="of 50 bytes, above 10"):
        FrameReader(100, first_bytes_max=10).feed(large)


def test_a_frame_with_any_bit_flipped_is_refused_or_waits_for_more() -> None:
    whole = framed(1, b"what a member says")
    for bit in range(len(whole) * 8):
        bent = bytearray(whole)
        bent[bit // 8] ^= 1 << bit % 8
        reader = FrameReader(1 << 20)
        try:
            frames = reader.feed(bytes(bent))
        except FrameError:
            continue
        assert not frames
        assert reader.held_bytes == len(whole)


def test_garbage_is_refused_or_held_within_the_bound() -> None:
    chance = Random(7)
    for _ in range(2_000):
        reader = FrameReader(4096)
        try:
            for _ in range(20):
                assert not reader.feed(chance.randbytes(chance.randint(1, 400)))
        except FrameError:
            continue
        assert reader.held_bytes <= 4096 + HEAD_BYTES + 400


def test_a_greeting_comes_back_as_it_went() -> None:
    hello = Hello(cluster_id=2**64 - 1, sender=1, target=2, life=3)
    assert decode_hello(encode_hello(hello)) == hello
    assert decode_hello(encode_hello(hello) + b"of a later version") == hello
    claim = Claim(5, [6, 7], 8, Standing.FOUNDING, 9, 10, True, 11, (12, 13))
    hello = attrs.evolve(hello, claim=claim, urls=("https://10.0.0.1:2380",))
    assert decode_hello(encode_hello(hello)) == hello
    hello = attrs.evolve(hello, reads=44)
    assert decode_hello(encode_hello(hello)) == hello
    assert decode_hello(encode_hello(hello) + b"of a later version") == hello


def test_the_largest_greeting_is_read_by_the_released_build() -> None:
    lives = [2**64 - 1] * LIVES_MAX
    urls = tuple(f"https://member-{number}.example.com:2380" for number in range(25))
    claim = Claim(5, lives, successor=6)
    assert len(encode_hello(Hello(1, 2, 3, 4, claim=claim, urls=urls, reads=44))) <= 4096
    claim = claim._replace(landmarks=tuple((each, each) for each in range(LANDMARKS_MAX)))
    hello = Hello(1, 2, 3, 4, claim=claim, urls=urls, reads=44, replaces=False, avoids_leading=True)
    said = encode_verdict(Verdict.OTHER_HISTORY, hello)
    assert len(said) <= GREETING_BYTES_MAX
    assert decode_verdict(said) == (Verdict.OTHER_HISTORY, hello)


@pytest.mark.parametrize(
    "field", ["has_writes", "is_sole_voter", "began_alone", "abstains", "is_given_up"]
)
def test_each_fact_about_a_log_is_read_as_it_was_written(field: str) -> None:
    claim = Claim(5, [6], successor=7, term=8, leader=9, landmarks=((1, 2),), knows_life=10)
    claim = claim._replace(has_writes=False)._replace(**{field: True})  # type: ignore[arg-type]
    hello = Hello(1, 2, 3, 4, claim=claim, reads=44)
    whole = encode_hello(hello)
    assert decode_hello(whole) == hello
    for size in range(whole.index(b"DIR2") + 4, len(whole)):
        with pytest.raises(FrameError, match=r"about a log|entries of a log"):
            decode_hello(whole[:size])


def test_a_verdict_of_a_later_release_accepts_nothing() -> None:
    assert decode_verdict(b"\xff") == (Verdict.AGAIN, None)


def test_a_greeting_whose_claim_is_cut_is_refused() -> None:
    bare = len(encode_hello(Hello(1, 2, 3, 4)))
    whole = encode_hello(Hello(1, 2, 3, 4, claim=Claim(5, [6])))
    for size in range(bare + 4, len(whole)):
        with pytest.raises(FrameError, match=r"about a data directory|starts of"):
            decode_hello(whole[:size])


def test_a_greeting_that_is_none_is_refused() -> None:
    whole = encode_hello(Hello(1, 2, 3, 4))
    for size in range(len(whole)):
        with pytest.raises(FrameError):
            decode_hello(whole[:size])
    with pytest.raises(FrameError, match="another protocol"):
        decode_hello(b"X" + whole[1:])


@pytest.mark.parametrize(
    ("oldest", "newest", "version"), [(1, 1, 1), (1, 9, 1), (2, 9, None), (0, 0, None)]
)
def test_two_ends_speak_the_newest_version_of_both(
    oldest: int, newest: int, version: int | None
) -> None:
    assert Hello(1, 2, 3, 4, oldest, newest).version == version


def test_a_refusal_comes_back_with_its_reason() -> None:
    sent = encode_refusal(Refusal.REMOVED_MEMBER, "it was removed")
    assert decode_refusal(sent) == (Refusal.REMOVED_MEMBER, "it was removed")
    assert decode_refusal(b"\xee\xff\xfe") == (None, "\ufffd\ufffd")
    with pytest.raises(FrameError):
        decode_refusal(b"")
