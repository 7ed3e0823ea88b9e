"""The promises that a life checks."""

from enum import Enum


class Promise(Enum):
    """What Trine promises its operator; the value says it in a sentence."""

    KEEPS_WRITES = "a member that answers has every acknowledged write, unless a remedy gave it up"
    RESTORES_EXACTLY = "a restore brings back nothing that is newer than its source"
    REVISION_RISES = "the revision never goes back"
    PROTECTS = "data that needed a certificate is never served without one"
    SURVIVES = "once all members are ready, any one of three or more may fail"
    HEALS = "beside a quorum, a member with a lost, old or damaged directory comes back by itself"
    LEAVES_A_TRACE = "doctor reports a replaced directory until it is acknowledged"
    KEEPS_FILES = "the operator's own files stay in the data directory"
    WORKS = "a procedure works as the manual describes it"
    GETS_WELL = "an operator who does what Trine prints has a healthy cluster after a few remedies"
    HEALTHY_IS_TRUE = "doctor calls no cluster healthy that lacks a member or a vote"
    NAMES_A_REMEDY = "a member that ends by itself names a remedy"
    NO_INTERNAL_ERROR = "no command and no member meets an internal error"


class BrokenPromise(AssertionError):
    """A life has shown that a promise does not hold."""

    def __init__(self, promise: Promise, seen: str) -> None:
        super().__init__(f"{promise.name.lower()}: {seen}")
        self.promise = promise
