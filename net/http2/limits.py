"""All limits of the HTTP/2 codec.

Limits that an operator may change are fields of `Http2Settings`; those that protect the process in
any case are constants. Rates are token buckets: `burst` at once, then `per_second`.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import attrs

STREAMS_UNLIMITED: Final = 2**32 - 1
"""As `streams_max`: no limit, and no SETTINGS_MAX_CONCURRENT_STREAMS, as in etcd."""

FRAME_BYTES_MAX: Final = 16_384
"""Largest frame payload in both directions: every peer accepts it, and streams share fairly."""

PASSING_WEIGHT: Final = 16
"""Messages that pass long answers may take a sixteenth of the limit of a connection's output."""

WINDOW_MAX: Final = 2**31 - 1
"""Largest flow-control window (RFC 9113 section 6.9.1)."""

STREAM_WINDOW_BYTES: Final = 65_536
"""Initial receive window of a stream; most requests fit."""

CONNECTION_WINDOW_BYTES: Final = 1 << 20
"""Receive window of a connection; replenished on arrival."""

GRANTED_BYTES_MAX: Final = 16 << 20
"""Sum of the grants for messages longer than a stream's window; further ones wait in a queue."""

PARTIAL_BYTES_MAX: Final = 64 << 20
"""Bytes of incomplete messages held for one connection; beyond that streams are ended."""

GZIP_MEMBERS_MAX: Final = 256
"""Members of one gzip message; each costs 2 us, however small it is."""

GZIP_PIECE_BYTES: Final = 16_384
"""How much of a gzip message is decompressed per call."""

HEADER_BLOCK_BYTES_MAX: Final = 65_536
"""Size of an encoded header block over HEADERS and CONTINUATION (CVE-2024-27316).

Decoding one takes 8 ms at worst.
"""

CONTINUATION_FRAMES_MAX: Final = 8
"""CONTINUATION frames in one block. No client needs many small ones; attackers send them."""

HEADER_LIST_BOMB_FACTOR: Final = 2
"""A header list this many times the limit ends the connection, not only its request."""

HEADER_TABLE_BYTES: Final = 4_096
"""The HPACK table that a client may use until it announces a smaller one."""

HEADER_MEMO_BYTES_MAX: Final = 65_536
"""Encoded size of the header blocks cached for one connection."""

HEADER_MEMO_BLOCK_BYTES_MAX: Final = 4_096
"""Longer header blocks are not cached."""

CONTROL_BYTES_MAX: Final = 65_536
"""Answers to control frames that the peer has not read yet (CVE-2019-9512, 9514, 9515)."""

LINGERING_STREAMS_MAX: Final = 10_000
"""Streams ended by the server first, for which late frames are still ignored."""

PING_STRIKES_MAX: Final = 2
"""How many pings may come too early before the connection is closed, as in grpc-go's server."""

PING_IDLE_MS_MIN: Final = 7_200_000
"""Shortest interval of pings without an open stream, unless the settings permit such pings."""

DEADLINE_GRAIN_MS: Final = 16
"""Stream deadlines are checked at multiples of this interval, so that one scan finds many."""

MESSAGE_WORK: Final = 4
"""The cost of a request in units of work.

A frame without a request costs 1, a reset twice this.
"""

FEED_WORK_MAX: Final = 64 * MESSAGE_WORK
"""Work done in one `feed`; the rest is left for the next one.

All clients share the member's turns: 64 requests of one connection take 1 to 2 ms.
"""

SLOW_WORK_MAX: Final = FEED_WORK_MAX // 8
"""The same for a connection that has exceeded one of its rates."""

SLOW_MS: Final = 1_000
"""How long a connection is slowed down after it has exceeded one of its rates."""

STREAMS_PER_WORK: Final = 64
"""A SETTINGS frame that changes the windows of this many open streams costs 1 unit of work."""

SMALL_WINDOW_UPDATE_BYTES: Final = 256
"""Smaller window updates count against BUSY_WORK (CVE-2019-9511), unless they are earned."""

SMALL_UPDATES_PER_MESSAGE: Final = 4
"""Small window updates and late resets allowed per request and per sent message.

gRPC's C-core grants a few bytes when a request begins, and answers a message with two or three
small window updates. Every client resets a request at its deadline, even if it has just ended.
"""

LAZY_SHARE: Final = 4
"""At least 1/4 of the bytes of one `take` belong to streams with queued messages."""


class Rate(NamedTuple):
    """A token bucket: `burst` at once, then `per_second`.

    Beyond it the connection is slowed down.
    """

    burst: int
    per_second: int


RESETS: Final = Rate(2_000, 2_000)
"""Streams that were reset before they were answered (CVE-2023-44487), or for protocol errors.

A client whose requests wait for a quorum cancels all of them at once, and as many again in the
next second.
"""

SETTINGS_FRAMES: Final = Rate(100, 5)
"""SETTINGS frames (CVE-2019-9515); clients send one, and a few when they tune windows."""

BUSY_WORK: Final = Rate(2_000, 200)
"""Frames without effect: PRIORITY, unknown, empty, stray, tiny window updates, ping answers."""


@attrs.frozen(kw_only=True)
class Http2Settings:
    """What the operator configures for client connections. Defaults are etcd's where it has one.

    Times are in milliseconds. `message_bytes_max` is etcd's request limit of 1.5 MiB plus its
    512 KiB allowance for the envelope.
    """

    streams_max: int = 10_000
    message_bytes_max: int = 1_572_864 + 524_288
    header_list_bytes_max: int = 65_536
    ping_interval_ms_min: int = 5_000
    ping_without_stream: bool = False
    keepalive_interval_ms: int = 7_200_000
    keepalive_timeout_ms: int = 20_000
    handshake_timeout_ms: int = 10_000
    header_block_timeout_ms: int = 10_000
    drain_ping_timeout_ms: int = 5_000
