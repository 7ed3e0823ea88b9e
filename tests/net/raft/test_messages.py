"""Raft's messages: each has one encoding, and invalid bytes are refused."""

import random
from collections.abc import Iterator

import pytest
from hypothesis import given, strategies as st

from net.raft import messages, replicator as raft
from net.raft.changes import framed
from net.raft.messages import (
    NUMBER_MAX,
    AppendEntries,
    ForwardedProposal,
    Message,
    WireError,
    decode,
    encode,
)
from net.raft.replicator import Change, ChangeKind, Entry
from tests.support.raft_scripting import Stage

NUMBERS = st.integers(0, messages.NUMBER_MAX - 1)
TERMS = st.integers(1, messages.NUMBER_MAX - 1)
PAYLOADS = st.binary(max_size=50).filter(lambda payload: payload[:1] != b"\xc1")


@st.composite
def appends(draw: st.DrawFn) -> AppendEntries:
    terms = sorted(draw(st.lists(st.integers(1, 1000), min_size=2, max_size=6)))
    previous = draw(st.integers(0, 1 << 40))
    entries = [
        Entry(previous + 1 + number, term, draw(PAYLOADS))
        for number, term in enumerate(terms[1:-1])
    ]
    return AppendEntries(terms[-1], previous, terms[0], draw(NUMBERS), draw(NUMBERS), entries)


MESSAGES: st.SearchStrategy[Message] = st.one_of(
    appends(),
    st.builds(messages.AppendEntriesResponse, TERMS, NUMBERS, st.booleans(), NUMBERS, NUMBERS),
    st.builds(messages.NeedSnapshot, TERMS, NUMBERS),
    st.builds(messages.PreVote, TERMS, NUMBERS, NUMBERS),
    st.builds(messages.PreVoteResponse, TERMS),
    st.builds(messages.RequestVote, TERMS, NUMBERS, NUMBERS, st.booleans()),
    st.builds(messages.RequestVoteResponse, TERMS),
    st.builds(messages.TimeoutNow, TERMS),
    st.builds(messages.HigherTerm, TERMS),
    st.builds(messages.ReadIndexProbe, TERMS, NUMBERS),
    st.builds(messages.ReadIndexProbeResponse, TERMS, NUMBERS),
    st.builds(messages.ReadIndexRequest, TERMS, NUMBERS),
    st.builds(messages.ReadIndexResponse, TERMS, NUMBERS, NUMBERS),
    st.builds(messages.ForwardedProposal, TERMS, NUMBERS, PAYLOADS),
    st.builds(messages.ForwardedProposalResponse, TERMS, NUMBERS, NUMBERS),
)


@given(MESSAGES)
def test_a_message_comes_back_as_it_was(message: Message) -> None:
    assert decode(encode(message)) == message


@given(MESSAGES)
def test_a_part_of_a_message_or_more_than_one_is_none(message: Message) -> None:
    data = encode(message)
    extends = not isinstance(message, messages.ForwardedProposal)
    for other in [data[:cut] for cut in range(len(data))] + [data + b"\0"] * extends:
        if not (isinstance(message, messages.ForwardedProposal) and len(other) >= 17):
            with pytest.raises(WireError):
                decode(other)


@pytest.mark.parametrize(
    "message",
    [
        messages.RequestVoteResponse(0),
        messages.RequestVoteResponse(messages.NUMBER_MAX),
        messages.AppendEntriesResponse(1, messages.NUMBER_MAX, False, 0),
        AppendEntries(1, 5, 2, 0, 0, ()),
        AppendEntries(2, 5, 1, 0, 0, [Entry(6, 3, b"")]),
        AppendEntries(3, 5, 2, 0, 0, [Entry(6, 1, b"")]),
        AppendEntries(3, messages.NUMBER_MAX - 1, 2, 0, 0, [Entry(6, 2, b"")]),
        messages.ForwardedProposal(1, 1, b"\xc1"),
        messages.ForwardedProposal(1, 1, b"\xc1\x09" + bytes(7) + b"\x01"),
        messages.ForwardedProposal(1, 1, framed(Change(ChangeKind.REMOVE, 0), b"")),
    ],
    ids=str,
)
def test_numbers_out_of_bounds_are_refused(message: Message) -> None:
    with pytest.raises(WireError):
        decode(encode(message))


def test_an_entry_is_accepted_up_to_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(messages, "ENTRY_BYTES_MAX", 1_000)
    longest = messages.ForwardedProposal(1, 1, bytes(1_000))
    assert decode(encode(longest)) == longest
    with pytest.raises(WireError):
        decode(encode(messages.ForwardedProposal(1, 1, bytes(1_001))))


def test_a_pickle_is_no_message() -> None:
    with pytest.raises(WireError):
        decode(b"\x80\x02cos\nsystem\nq\x00X\x02\x00\x00\x00idq\x01\x85q\x02Rq\x03.")


def _garbage(chance: random.Random, frames: list[bytes]) -> Iterator[bytes]:
    """Yield frames that no member sends: noise, and real ones with a part changed."""
    while True:
        if chance.random() < 0.3:
            yield chance.randbytes(chance.randrange(200))
            continue
        frame = bytearray(chance.choice(frames))
        for _ in range(chance.randrange(1, 4)):
            where = chance.randrange(len(frame) + 1)
            match chance.randrange(4):
                case 0:
                    del frame[where:]
                case 1:
                    frame[where:where] = chance.randbytes(chance.randrange(1, 9))
                case 2 if where < len(frame):
                    frame[where] ^= 1 << chance.randrange(8)
                case _:
                    frame[where : where + 8] = b"\xff" * 8
            if not frame:
                break
        yield bytes(frame)


def test_ten_thousand_garbage_frames_change_nothing(stage: Stage) -> None:
    stage.run("cluster 3 led", *(f"propose 1 w{number}" for number in range(20)))
    engine, tried = stage.engine(1), 0
    for frame in _garbage(random.Random(4), [data for _, _, data in stage.sent]):
        try:
            decode(frame)
        except WireError:
            out, _ = stage.step(1, raft.Receive(2, frame))
            asked = (out.persist, out.apply, out.resolved, out.read_ready, out.role)
            assert asked == ([], [], [], [], None)
            tried += 1
            if tried == 10_000:
                break
    assert (engine.refused_frames, engine.role, engine.commit_index) == (tried, (2, 1, True), 24)


def test_frames_that_come_again_change_nothing(stage: Stage) -> None:
    stage.run("cluster 3 led unchecked", *(f"propose {1 + n % 3} w{n}" for n in range(20)))
    for sender, peer, data in list(stage.sent):
        stage.cluster.step(peer, raft.Receive(sender, data))
    assert stage.run("wait 300", "status") == [
        "1: leader in term 2 applied=24 voters=1,2,3",
        "2,3: follows 1 in term 2 applied=24 voters=1,2,3",
    ]


def test_the_term_of_a_proposal_is_below_the_limit():
    assert decode(encode(ForwardedProposal(NUMBER_MAX - 1, 1, b""))).term == NUMBER_MAX - 1
    with pytest.raises(WireError, match="term"):
        decode(encode(ForwardedProposal(NUMBER_MAX, 1, b"")))
