"""All effects of `Node`: what the shell must do, in order."""

from typing import NamedTuple

from core.apply.machine import Applied
from core.events.watch_types import Message, WatchStream
from core.model.answers import Answer
from core.model.errors import Failure
from core.model.members import Change
from core.model.operations import Command, MembersChange, Query


class Propose(NamedTuple):
    """Put this encoded command into the next pack; its outcome is unknown until it is committed."""

    sequence: int
    payload: bytes
    """Empty after `CommandsReceived`: the command is then encoded straight into the pack."""
    command: Command


class ProposeChange(NamedTuple):
    """Put this encoded command into a pack of its own, which also changes Raft's configuration."""

    sequence: int
    payload: bytes
    command: Command
    change: Change


class ReadIndex(NamedTuple):
    """Confirm leadership, then report the commit index for this round of reads."""

    round: int


class Reply(NamedTuple):
    """Answer a client. A range stream gets several answers; the last one has `last` set."""

    token: object
    answer: Answer


class Notify(NamedTuple):
    """Send a watch message on its stream."""

    stream: WatchStream
    message: Message


class Erase(NamedTuple):
    """Delete these change rows: a compaction made them invisible. `done`: none are left."""

    numbers: list[int]
    scrubbed_revision: int
    done: bool


class ForwardToLeader(NamedTuple):
    """Forward a request to the leader; the answer comes back with this number."""

    number: int
    leader: int
    query: Query | MembersChange


class TransferLeadership(NamedTuple):
    """Try to transfer leadership to another member; no answer is needed."""

    target: int


class EndStream(NamedTuple):
    """End a Watch RPC with a status."""

    stream: WatchStream
    failure: Failure


Effect = (
    Propose | ProposeChange | ReadIndex | Reply | Notify | Applied | Erase | ForwardToLeader
    | TransferLeadership | EndStream
)  # fmt: skip
"""`Applied`: write the result of a command to the store, with the next batch."""
