"""What a fuzzing client sends: mostly usual requests, and near misses of them at every layer."""

from collections.abc import Sequence
from functools import lru_cache
from random import Random

from net.pb import rpc_pb2 as pb
from tests.support import http2_client as h2
from tests.support.grpc_world import KV, WATCH

KEYS = (b"a", b"b", b"c", b"k" * 117, b"k" * 128, b"k" * 300)
NUMBERS = (0, 0, 0, 0, 1, 2, 127, 128, 1 << 14, (1 << 63) - 1, -1)
SIZES = (0, 1, 1, 5, 5, 5, 127, 128, 600, 5_000, 16_330, 16_370)
LEASE_ID = 127


def damaged(chance: Random, data: bytes, odds: float = 1.0) -> bytes:
    """Change, add or drop a byte, or cut the end. Lengths and tags are mostly near the ends."""
    while chance.random() < odds:
        odds = 0.2
        at = chance.randrange(len(data) + 1)
        at = chance.choice((at, at % 24, max(0, len(data) - at % 12)))
        old = data[at] if at < len(data) else 0
        byte = chance.choice((old + 1, old - 1, old ^ 128, 0, 255, chance.getrandbits(8))) & 255
        new, rest = bytes((byte,)), data[at + 1 :]
        longer_varint = bytes((old | 128, 0)) + rest
        tails = (new + rest, new + rest, new + data[at:], rest, b"", longer_varint)
        data = data[:at] + chance.choice(tails)
    return data


@lru_cache
def _block(path: str, wants_leader: bool, token: bytes) -> bytes:
    extra = [(b"token", token)] if token else []
    return h2.block(path.encode(), wants_leader=wants_leader, extra=extra)


class Traffic:
    """The frames of one connection after its handshake."""

    def __init__(self, chance: Random, tokens: Sequence[bytes] = ()) -> None:
        """Requests mostly have the token of the one before."""
        self._chance = chance
        self._tokens = tokens
        self._token = b""
        self._last_id = 1
        self._odds = chance.choice((0, 0.002, 0.02))
        """Of faults that usually end a connection."""

    def burst(self, revision: int) -> bytes:
        """Return some requests whose frames may interleave, with other frames between them."""
        chance = self._chance
        frames: list[bytes] = []
        for _ in range(chance.choice((1, 1, 2, 5, 5, 12, 80))):
            first, *rest = self._call(revision)
            overtakes = frames and frames[-1][3] == h2.DATA and chance.random() < 0.3
            frames.insert(len(frames) - bool(overtakes), first)
            frames += rest
            if chance.random() < 0.05:
                frames.append(self._other_frame())
        return b"".join(damaged(chance, frame, self._odds) for frame in frames)

    def _call(self, revision: int) -> list[bytes]:
        chance = self._chance
        self._last_id += chance.choice((0, 1, 1 << 31)) if chance.random() < self._odds else 2
        stream_id, self._last_id = self._last_id, self._last_id % (1 << 31)
        path, message = self._request(revision)
        body = h2.prefixed(damaged(chance, message.SerializeToString(), 0.25))
        body = damaged(chance, body, 0.02)
        frames = [h2.headers(stream_id, self._headers(path))]
        if len(body) > 16_384 or chance.random() < 0.03:
            frames.append(h2.frame(h2.DATA, 0, stream_id, body[: len(body) // 2]))
            body = body[len(body) // 2 :]
        return [*frames, h2.frame(h2.DATA, int(path != WATCH), stream_id, body)]

    def _headers(self, path: str) -> bytes:
        chance = self._chance
        if self._tokens and chance.random() < 0.2:
            self._token = chance.choice(self._tokens)
        block = _block(path, chance.random() < 0.8, self._token)
        if chance.random() < 0.2:
            return block
        digits = str(chance.randrange(10 ** chance.randint(1, 9)))
        text = damaged(chance, (digits + chance.choice("numSMH")).encode(), 0.05)
        field = h2.literal(b"grpc-timeout", text, huffman=chance.random() < 0.8)
        field = damaged(chance, field, self._odds * 3)
        other = h2.literal(b"x", b"y", huffman=False)
        return block + (other + field if chance.random() < 0.03 else field + other)

    def _request(self, revision: int):
        chance = self._chance
        key = chance.choice(KEYS)

        def seldom() -> bool:
            return chance.random() < 0.05

        def its_key() -> bytes:
            return chance.choice((b"", *KEYS)) if seldom() else key

        def number() -> int:
            return chance.choice((*NUMBERS, revision, revision - 1))

        put = pb.PutRequest(key=its_key(), value=b"v" * chance.choice(SIZES), prev_kv=seldom())
        put.lease = chance.choice((0, 0, LEASE_ID, number()))
        kind = chance.random()
        if kind < 0.2:
            return KV + "Put", put
        if kind < 0.6:
            txn = pb.TxnRequest(success=[pb.RequestOp(request_put=put)] * (1 + seldom()))
            txn.compare.add(
                target=2 - seldom(), result=int(seldom()), key=its_key(), mod_revision=number()
            )
            if chance.random() < 0.6:
                txn.failure.add(request_range=pb.RangeRequest(key=its_key(), keys_only=seldom()))
            return KV + "Txn", txn
        if kind < 0.87:
            read = pb.RangeRequest(key=its_key(), limit=number(), revision=number())
            read.range_end = chance.choice((b"", b"", b"\0", b"c"))
            read.serializable, read.keys_only, read.count_only = seldom(), seldom(), seldom()
            return KV + chance.choice(("Range",) * 18 + ("RangeStream", "Unknown")), read
        if kind < 0.98:
            return KV + "DeleteRange", pb.DeleteRangeRequest(key=key)
        watch = pb.WatchCreateRequest(key=key, watch_id=number(), prev_kv=seldom())
        return WATCH, pb.WatchRequest(create_request=watch)

    def _other_frame(self) -> bytes:
        chance = self._chance
        stream_id = max(1, self._last_id - 2 * chance.randrange(4))
        size = chance.choice((30, 700, 65_535, 1 << 20))
        return chance.choice(
            (
                h2.frame(h2.RST_STREAM, 0, stream_id, b"\0\0\0\x08"),
                h2.frame(h2.WINDOW_UPDATE, 0, stream_id, size.to_bytes(4, "big")),
                h2.frame(h2.WINDOW_UPDATE, 0, 0, size.to_bytes(4, "big")),
                h2.settings((4, size)),
                h2.data(stream_id, b"\x0a\x01a"),
            )
        )
