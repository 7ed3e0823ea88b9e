"""Every limit of the core with its unit; relations between limits are asserted at import."""

LEASE_TTL_S_MIN = 2
"""A shorter TTL is raised to this when it is applied: `shortest_lease_s` with etcd's defaults."""
LEASE_TTL_S_MAX = 9_000_000_000
LEASE_CLOCK_STEP_MS_MAX = 1000
"""A longer gap between two ticks means a paused machine; lease time does not count it."""
LEASE_EXPIRIES_PER_TICK_MAX = 500

TXN_OPS_MAX = 128
TXN_PARTS_MAX = 40_000
"""Compares and operations of a transaction at all depths: with the default limits any two levels
fit, and the command fits a pack. `txn_parts_max` raises it with `--max-txn-ops`."""
TXN_KEYS_MAX = 500_000
"""Keys that the compares and reads of a transaction may visit beyond two passes over the store."""
TXN_ANSWER_BYTES_MAX = 64 << 20
"""Bytes that the reads of a transaction may return beyond the size of the store."""
TURN_WORK_MAX = 65_536
"""Costly requests wait once those under way amount to this much work: about 0.1 s.

It is also 64 MiB of values that `ignore_value` stores once more, which the quota sees only when
they are applied.
"""
LONG_WORK_MIN = 3 * TURN_WORK_MAX
"""After a request with this much work, the next costly one waits a tick, so that other writes
pass."""
PART_WORK = 16
"""Units of work for a compare or an operation. A visited key and a copied KiB cost 1 each."""
POSTPONED_BYTES_MAX = 256 << 20
POSTPONED_MS_MAX = 7_000
"""Postponed requests beyond this memory or time are refused: "too many requests"."""
ANSWER_BYTES_MAX = (1 << 31) - 1
"""The longest message that etcd sends."""
REQUEST_BYTES_MAX = 1_572_864
REQUEST_BYTES_MOST = 256 << 20
"""The largest value of `--max-request-bytes`."""
REQUEST_OVERHEAD_BYTES = 524_288
"""What a gRPC message may hold beyond the request limit before the transport refuses it."""

PART_BYTES_MAX = 54
"""Most bytes that the codec adds to one compare or operation: a range of 7 bytes takes 61."""
ENCODED_PER_BYTE_MAX = 10
"""Most bytes of an encoded command for each byte of its request, plus a few dozen in all."""
COMMAND_BYTES_MAX = 2 * REQUEST_BYTES_MOST
"""The longest encoded command that any member admits, whatever its flags. The limits of entries
and of frames between members follow from it, so that members may differ in their flags."""

PACK_COMMANDS_MAX = 512
PACK_BYTES_MAX = 4 << 20
"""Most bytes of the commands of a pack, and the longest command that every release accepts. A
longer command gets a pack of its own: a long entry."""
PROPOSALS_WAITING_MAX = 20_000
"""Commands proposed and not yet applied; more are refused with "too many requests"."""

BATCH_BYTES_MAX = 16 << 20
"""A write batch, by `core.model.checks.part_bytes`. Heartbeats wait behind its entry: for four
followers at 1 Gbit/s about half an election timeout."""
BATCH_WRITES_MAX = 10_000
BATCH_GUARDS_MAX = 30_000
BATCH_RANGE_GUARDS_MAX = 8
"""Each may visit all keys."""
DRY_RUN_KEYS_MAX = 50_000

CHANGES_WAITING_MAX = 64
"""Membership changes that may wait for the one in progress."""
MEMBER_URLS_MAX = 256
MEMBER_TEXT_CHARS_MAX = 65_536
"""Name and URLs of a member together. Each change of members stores and returns all of them."""
ALARMS_MAX = 1_024
"""Most alarms that clients may raise. Each change stores all alarms, and each command checks
all."""
AUTH_ROW_BYTES_MAX = 8 << 20
"""The stored text of one role or user: some 100,000 permissions. Each change hashes all of it."""

KEY_COST_BYTES = 150
"""Resident bytes of a live key without its name: dict, order, room for a history."""
VERSION_COST_BYTES = 450
"""Resident bytes of one stored version without its serialised record: tuple, numbers, log entry.

Measured with values of 100 B and 1 KiB: key and version 419 and 471, the first superseded version
of a key 556 and 585, each further one 400 and 468.
"""
LEASE_COST_BYTES = 600
GROWTH_PER_BYTE_MAX = 1024
"""Most bytes that one byte of a request can add to the account: a put of an empty value takes six
bytes on the wire and is charged a key and a version."""

WATCH_SLICE_REVISIONS = 1000
"""Changes that one catch-up slice reads for all unsynced watchers, and the rest of a revision."""
WATCH_MESSAGE_BYTES = 1 << 20
"""Catch-up ends a message at the first whole revision beyond this size."""
PROGRESS_INTERVAL_MS_MIN = 100

SCRUB_SLICE_REVISIONS = 500
"""Changes whose older versions one slice frees."""
HASH_SLICE_KEYS = 400
HASH_SLICE_BYTES = 1 << 20
"""A slice of HashKV ends at this many keys or bytes, whichever comes first: 3 ms."""
LISTING_SLICE_KEYS = 500
"""A range with more keys is read in slices of this many: 0.5 to 3 ms each at 1M keys of 1 KiB."""
STREAM_CHUNK_BYTES = 1_572_864
STREAM_FIRST_CHUNK_KEYS = 10
PAGE_COUNTS_KEPT = 256
"""How many (range, revision) counts of paginated lists are cached."""

CHANGE_CHUNK_REVISIONS = 1024


def shortest_lease_s(*, election_ms: int, heartbeat_ms: int) -> int:
    """Return the shortest TTL that a member grants: a lease must outlast an election.

    It is one and a half election timeouts in whole heartbeats, rounded up, as in etcd.
    """
    ticks = election_ms // heartbeat_ms * 3 // 2
    return max(LEASE_TTL_S_MIN, -(-ticks * heartbeat_ms // 1000))


def txn_parts_max(ops_max: int) -> int:
    """Return how many compares and operations a transaction may have at all depths."""
    return max(TXN_PARTS_MAX, 3 * ops_max)


assert PACK_BYTES_MAX > REQUEST_BYTES_MAX + (TXN_PARTS_MAX + 1) * PART_BYTES_MAX
assert PACK_BYTES_MAX > REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES
assert LEASE_TTL_S_MIN * 1000 > LEASE_CLOCK_STEP_MS_MAX
