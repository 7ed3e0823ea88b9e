"""Why a member lost its leader, and how its campaigns went. For the log; no rule reads it."""

from enum import StrEnum

from attrs import define


class Cause(StrEnum):
    """Why this member stopped following a leader, or stopped leading."""

    STARTED = "this member has started"
    SILENCE = "the leader was silent for an election timeout"
    DISCONNECTED = "the connection to the leader was lost"
    HIGHER_TERM = "another member has begun a higher term"
    TRANSFER = "leadership transfer"
    NO_QUORUM = "a majority of the voters did not answer this leader"
    REMOVED = "this leader was removed from the cluster"
    DISK_FULL = "the disk of this member is full"
    DISK_STALLED = "the disk of this member does not complete a sync"
    DIRECTORY = "the data directory of this member is in doubt"
    CONTRADICTED = "the log of the leader lacks committed entries"


@define
class ElectionRecord:
    """What one engine remembers of elections since its start."""

    cause: Cause = Cause.STARTED
    failed_campaigns: int = 0
    """Rounds of PreVote or RequestVote that timed out without a leader."""
