"""Valid frames that no correct member sends, from one with a valid certificate, do no harm.

Such a member can lie: that it holds what it does not, that it leads a later term. Against that Raft
has nothing. But no frame ends a member, takes back what it said, or changes what it has applied.
"""

import random
from collections.abc import Callable, Sequence
from typing import NamedTuple

import pytest

from net.raft import messages, replicator as raft
from net.raft.changes import framed
from net.raft.engine import RaftEngine
from net.raft.messages import AppendEntries, Message, WireError, decode, encode
from net.raft.replicator import Change, ChangeKind, Entry
from tests.support.raft_scripting import Stage

FRAMES = 1_000
FRAMES_A_LIFE = 250


class Standing(NamedTuple):
    """The state that a member must never undo."""

    term: int
    vote: int
    commit: int


def _standing(engine: RaftEngine) -> Standing:
    hard = engine._replica.hard_state
    return Standing(hard.term, hard.vote, engine.commit_index)


def _goes_on(before: Standing, after: Standing) -> None:
    """The cluster itself checks that no index is applied twice."""
    assert after.term >= before.term
    assert after.commit >= before.commit
    if after.term == before.term and before.vote:
        assert after.vote == before.vote


def _recorded(stage: Stage) -> list[tuple[int, Message]]:
    """Return messages of members that elect, read and forward proposals."""
    stage.run("cluster 3 led spares=1 unchecked")
    for leader, target in ((1, 2), (2, 3), (3, 1)):
        stage.run(f"transfer {leader} {target}")
        for each in (1, 2, 3):
            stage.run(f"propose {each} from{each}to{target}", f"read {each}")
    stage.run("crash 1", "wait 500", "start 1", "change 2 add_learner 4", "split 2,4 1,3")
    stage.run("propose 2 lost", "wait 200", "propose 1 behind", "heal", "wait 100")
    return [(sender, decode(data)) for sender, _, data in stage.sent]


class Liar:
    """Makes other messages of true ones."""

    def __init__(self, seed: int, said: Sequence[tuple[int, Message]]) -> None:
        self._chance = random.Random(seed)
        self._kinds: dict[type, list[tuple[int, Message]]] = {}
        for each in said:
            self._kinds.setdefault(type(each[1]), []).append(each)

    def frame(self, now: Standing, last_index: int) -> tuple[int, bytes]:
        """Return a sender and a valid frame, with numbers near those of a member."""
        chance = self._chance
        while True:
            sender, message = chance.choice(self._kinds[chance.choice(list(self._kinds))])
            for _ in range(chance.randrange(1, 4)):
                message = self._mutated(message, now, last_index)
            data = encode(message)
            try:
                decode(data)
            except WireError:
                continue
            return sender, data

    def _mutated(self, message: Message, now: Standing, last_index: int) -> Message:
        chance = self._chance
        field = chance.choice(message._fields)
        value = getattr(message, field)
        near = [0, 1, now.commit, last_index, now.term, now.term, int(value == 0)]
        if field == "entries":
            return message._replace(entries=self._entries(message, now))  # type: ignore[union-attr]
        if field == "payload":
            return message._replace(payload=self._payload())  # type: ignore[union-attr]
        if isinstance(value, bool):
            return message._replace(**{field: not value})
        if isinstance(value, int):
            near += [value + 1, value - 1]
        number = chance.choice(near) + chance.choice((-1, 0, 0, 0, 1, 2))
        if chance.random() < 0.02:
            number = chance.choice((messages.NUMBER_MAX - 1, 1 << 32))
        return message._replace(**{field: max(0, number)})

    def _entries(self, message: Message, now: Standing) -> list[Entry]:
        assert isinstance(message, AppendEntries)
        chance = self._chance
        entries = list(message.entries)
        spoilt: Callable[[], None] = chance.choice((
            lambda: entries.append(Entry(0, max(1, message.term), self._payload())),
            lambda: entries.insert(0, Entry(0, max(1, now.term), self._payload())),
            entries.clear,
            entries.reverse,
        ))  # fmt: skip
        spoilt()
        return entries

    def _payload(self) -> bytes:
        chance = self._chance
        if chance.random() < 0.5:
            return chance.randbytes(chance.randrange(20))
        kind = chance.choice(list(ChangeKind))
        return framed(Change(kind, chance.randrange(1, 6)), b"")


@pytest.mark.full
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("seed", range(5))
def test_no_frame_that_decodes_ends_a_member_or_takes_back_what_it_said(
    stage: Stage, role: str, seed: int
) -> None:
    victim = 1 if role == "leader" else 2
    for life in range(FRAMES // FRAMES_A_LIFE):
        stage.sent.clear()
        liar = Liar(seed * 1_000 + life, _recorded(stage))
        engine = stage.engine(victim)
        assert engine.role.is_leader == (role == "leader")
        stage.run(*(f"crash {each}" for each in range(1, 5) if each != victim))
        before = _standing(engine)
        for _ in range(FRAMES_A_LIFE):
            sender, data = liar.frame(before, engine._replica.log.last_index)
            stage.cluster.step(victim, raft.LinkUp(sender), raft.Receive(sender, data))
            stage.run(f"wait {liar._chance.choice((0, 0, 1, 10, 100))}")
            after = _standing(engine)
            _goes_on(before, after)
            before = after
        # Its disk holds what a start accepts.
        assert stage.cluster.disks[victim].ballot()[0] <= before.term
        stage.run(f"crash {victim}", f"start {victim}")
