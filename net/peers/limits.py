"""Every limit of the protocol between members.

An unknown peer costs at most `HALF_OPEN_MAX` connections of `GREETING_BYTES_MAX` for
`GREETING_MS_MAX`; a certified member that misbehaves costs one frame and one outbox.

`GREETING_MS_MAX`, `SILENCE_MS`, `DIAL_S_MAX` and `STALL_MS` hold at the default election timeout,
and grow with a longer one (`core.cluster.timeouts`).
"""

from typing import Final

from net.raft.messages import ENTRY_BYTES_MAX

FRAME_BYTES_MAX: Final = ENTRY_BYTES_MAX + (1 << 16)
"""Largest frame accepted from a member: a message with the longest entry, which travels alone."""
GREETING_BYTES_MAX: Final = 5 << 10
"""Largest frame before the greeting is accepted. Earlier releases take 4 KiB: they get no
landmarks."""
GREETING_MS_MAX: Final = 5_000
HALF_OPEN_MAX: Final = 32
"""Most connections at a time whose greeting is not accepted yet."""
STRANGERS_MAX: Final = 32
"""Most members outside the member list whose greetings are remembered."""
STRANGER_GONE_MS: Final = 30_000
"""A member outside the list counts as stopped after this long without a greeting. A running one
dials every `RETRY_MS_MAX`."""
OUTBOX_BYTES_MAX: Final = 32 << 20
"""Outbox of one member; further messages are dropped, and the engine sends them again."""

PING_MS: Final = 1_000
"""The same at every election timeout: the other end may wait only `SILENCE_MS`."""
SILENCE_MS: Final = 3_000
"""A connection without any received byte for so long is closed."""
RETRY_MS_MIN: Final = 50
RETRY_MS_MAX: Final = 2_000
CALL_MS: Final = 10_000
"""How long a member that founds a cluster alone waits for members of an older cluster to connect.
Each of them dials several times meanwhile."""
ASK_MS: Final = 5_000
"""How long a founder or the only voter waits at its start for the members that it knows: each has
dialled by then (`YIELD_MS`, `RETRY_MS_MAX`)."""
STEADY_MS: Final = 5_000
"""A connection that lasted this long resets the backoff."""
YIELD_MS: Final = 1_000
"""How long the member with the lower id waits to be dialled before it dials the other."""
FIRST_MS: Final = 100
"""As `YIELD_MS`, but at a start: most pairs then begin with one connection, not with two."""
FAREWELL_MS: Final = 1_000
"""How long a removed member keeps its connection, to learn of its removal from the log."""
ROSTER_MS: Final = 100
"""Shortest interval between two checks of the member list. A check does not cause a turn."""
ROSTER_MS_MAX: Final = 1_000
"""Longest interval between two checks of the member list: an idle member wakes for the check."""
DIAL_S_MAX: Final = 5.0

CHUNK_BYTES: Final = 256 << 10
"""Largest chunk of a snapshot: a heartbeat may have to wait for one in the outbox."""
READ_BYTES: Final = 1 << 20
"""Bytes of a snapshot that one job reads."""
PACE_MS: Final = 3
"""The fixed pause between two reads in releases up to 0.1.1. Now `net.peers.pacing` decides."""
WINDOW_BYTES: Final = 8 << 20
"""Most bytes of a snapshot that are sent and not yet written by the receiver: 70 ms at 1 Gbit/s."""
SYNC_BYTES: Final = 512 << 10
"""Bytes of a snapshot between two syncs. One sync of a large snapshot would delay every commit on
this disk for seconds."""
WRITEBACK_BYTES_MIN: Final = 8 << 20
"""A snapshot of this size is written out by a thread instead, beside its transfer and its load."""
WRITE_BYTES: Final = 2 << 20
"""Most bytes of a snapshot that one job writes: the window moves on before it is used up."""
LOAD_SLICES: Final = 16
"""Slices of a received state that one job loads: 8192 rows each, 40 to 100 ms together."""
BACKUP_KEPT_MS: Final = 60_000
"""How long a sent snapshot and a received part are kept, so that an interrupted transfer can
continue."""
STALL_MS: Final = 30_000
"""A transfer fails after its receiver was silent for this long."""
LOAD_BYTES_PER_MS: Final = 4_000
"""Once all is sent, the receiver may also be silent for a load at this rate, a fifth of the usual
one: releases up to 0.2.0 report no progress while they load."""
NO_ROOM_AGAIN_MS: Final = 30_000
"""Delay before the store is copied again, after a copy has filled the disk."""
DISCARD_PAUSE_MS_MIN: Final = 2_000
DISCARD_PAUSE_MS_MAX: Final = 30_000
"""Longest time for which a member that discards each snapshot refuses the next."""
FULL_DISK_MS: Final = 600_000
"""How long after a snapshot has filled its disk a member refuses those above its free space."""
STRANGER_LOG_MS: Final = 5_000
"""Refused connections are logged once in this interval, with their count: any peer causes them."""
LOST_QUORUM_LOG_MS: Final = 30_000
"""Interval of the warning that a member waits for a leader to accept it."""
MISSING_MS: Final = 60_000
"""After how long a member that was never started is reported, and reported again."""
LINK_LINES_MAX: Final = 10
"""Most log lines in a row about the changes of one link."""
LINK_LINE_MS: Final = 5_000
"""Beyond `LINK_LINES_MAX`, one more line is allowed at this interval."""
