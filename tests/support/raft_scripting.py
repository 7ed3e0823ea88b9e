"""Runs the golden scripts in tests/scripts/raft on the fuzzer's cluster, with all its checks.

A script is made of cases: commands, a line `---`, what is then observed, an empty line. After each
command messages arrive and disks sync until nothing moves, and 5 ms pass. A heartbeat is due every
100 ms. Member 1 times out after 302 ms without a leader, and each next one 45 ms later.

    cluster SIZE [spares=N] [kept=N] [unchecked] [led]
                           founders from 1, and spare machines behind them; `led`: 1 is elected
    wait MS
    propose N WORD...      read N      transfer N TARGET
    change N add_learner|add_voter|promote|demote|remove|replace TARGET
    checkpoint N...        the store is durable, so the log is cut; `kept` entries stay
    split 1,2 3            only members of one group are linked;  heal  links all
    hold A B               messages from A to B wait;  release A B  lets them arrive
    crash N...             a power loss;  start N...;  wipe N  empties a stopped member's disk
    hang N...              its syncs do not complete;  resume N...;  left_behind N  reports that
    fill N [terms]         its disk takes no entries, or not even terms;  free N
    reserve N              its disk is full, but it writes into the released reserve
    inject A B MESSAGE NUMBER...     B receives a message that A never sent
    status [N...]      log N...      progress N      trace on|off

An entry is shown as INDEX/TERM and its word; `-` is the empty entry that begins a term. A log
begins with one entry for each founder. `trace on` also shows every message and every write.
`unchecked` is for forged messages and disks, which break the rules that are checked.
"""

from collections.abc import Sequence
from itertools import combinations, count
from pathlib import Path
from typing import NamedTuple

from net.raft import messages, replicator as raft
from net.raft.changes import change_of
from net.raft.delegation import Make
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig
from net.raft.replicator import Entry, RaftInput, RaftOutput
from sim.fuzzers.consensus.raft_checks import RaftChecks
from sim.fuzzers.consensus.raft_cluster import RaftCluster, founded
from sim.fuzzers.consensus.raft_conduct import MESSAGE_BYTES, TIMING
from sim.fuzzers.consensus.raft_member import RaftDisk
from sim.tier_1.models import LogImage
from tests.support.scripting import cases

SCRIPTS = sorted((Path(__file__).parents[1] / "scripts" / "raft").glob("*.txt"))
PAUSE_MS = 5


def play(path: Path, make: Make | None = None) -> str:
    """Run a script, and return it with the observed output."""
    stage, blocks = Stage(make), []
    for comments, commands, _ in cases(path.read_text()):
        observed = ["---", *stage.run(*commands)] if commands else []
        blocks.append("\n".join([*comments, *commands, *observed]))
    return "\n\n".join(blocks) + "\n"


class _Fixed(NamedTuple):
    """Stands for the randomness of a member's election timeouts."""

    share: float

    def random(self) -> float:
        return self.share


class Stage:
    """A cluster that obeys the commands of scripts. Tests in Python use it too."""

    cluster: RaftCluster

    def __init__(self, make: Make | None = None) -> None:
        self.sent: list[tuple[int, int, bytes]] = []
        """Every message so far: sender, receiver, bytes."""
        self._make = make
        self._events: list[tuple[list[int], str]] = []
        self._is_tracing = False

    def run(self, *commands: str) -> list[str]:
        """Carry out commands; return what is observed."""
        lines = []
        for command in commands:
            verb, *words = command.split()
            getattr(self, f"_{verb}")(*(int(each) if each.isdigit() else each for each in words))
            if verb not in ("status", "log", "progress", "trace", "wait"):
                self._wait(PAUSE_MS)
            lines += [f"{','.join(map(str, sorted(who)))}{text}" for who, text in self._events]
            self._events.clear()
        return lines

    def engine(self, number: int) -> RaftEngine:
        """Return the engine of a running member."""
        engine = self.cluster.members[number].engine
        return getattr(engine, "engine", engine)

    def step(self, number: int, *inputs: object, after_ms: int = 0) -> tuple[RaftOutput, list]:
        """Step one engine, and carry out nothing; return its output and its decoded messages.

        A pair of sender and message stands for the input that receives it.
        """
        self.cluster.now_ms += after_ms
        given = [
            raft.Receive(e[0], messages.encode(e[1])) if type(e) is tuple else e for e in inputs
        ]
        out = self.engine(number).step(self.cluster.now_ms, given)
        return out, [(peer, messages.decode(data)) for peer, data, _ in out.send]

    # Time.

    def _cluster(self, size: int, *options: str) -> None:
        given = {name: int(value or 1) for name, _, value in (e.partition("=") for e in options)}
        disks = founded(size, spares=given.get("spares", 0))
        self._kept = given.get("kept", 5_000)
        self._tokens, self._requests = count(1), {}
        self._held, self._hung, self._groups = set(), set(), {}
        self._shown_roles = {}
        checks = None if "unchecked" in given else RaftChecks(disks)
        self.cluster = RaftCluster(
            disks, self._settings, self._observe, checks=checks, make=self._make
        )
        self._start(*disks)
        if "led" in given:
            shown = len(self._events)
            self._wait(305)
            del self._events[shown:]
            self._tell(1, f": {_role(self.engine(1))}")

    def _settings(self, number: int) -> tuple[RaftConfig, _Fixed]:
        config = RaftConfig(number, TIMING, self._kept, message_bytes=MESSAGE_BYTES)
        return config, _Fixed(0.15 * (number - 1))

    def _wait(self, ms: int) -> None:
        cluster, end_ms = self.cluster, self.cluster.now_ms + ms
        self._settle()
        while cluster.now_ms < end_ms:
            due_ms = min([end_ms, *(each.due_ms or end_ms for each in cluster.members.values())])
            cluster.wait(max(1, due_ms - cluster.now_ms))
            self._settle()

    def _settle(self) -> None:
        cluster = self.cluster
        for _ in range(1_000):
            syncs = [n for n, each in cluster.members.items() if each.unsynced]
            syncs = [number for number in syncs if number not in self._hung]
            for number in syncs:
                cluster.sync(number, len(cluster.members[number].unsynced))
            ways = [(way, len(queue)) for way, queue in sorted(cluster.links.items()) if queue]
            ways = [(way, waiting) for way, waiting in ways if way not in self._held]
            for way, waiting in ways:
                cluster.deliver(*way, waiting)
            if not (syncs or ways):
                return
        raise AssertionError("messages go back and forth without end")

    # Requests.

    def _token(self, name: str) -> int:
        self._requests[token := next(self._tokens)] = name
        return token

    def _propose(self, number: int, *words: str) -> None:
        proposals = [raft.Propose(self._token(word), word.encode()) for word in words]
        self.cluster.step(number, *proposals)

    def _read(self, number: int) -> None:
        self.cluster.step(number, raft.ReadIndex(self._token("read")))

    def _transfer(self, number: int, target: int) -> None:
        self.cluster.step(number, raft.Transfer(self._token(f"transfer to {target}"), target))

    def _change(self, number: int, kind: str, target: int) -> None:
        change, token = raft.Change(raft.ChangeKind[kind.upper()], target), self._token("")
        self._requests[token] = f"{kind} {target}"
        self.cluster.step(number, raft.ChangeMember(token, b"change %d" % token, change))

    def _checkpoint(self, *numbers: int) -> None:
        assert all([self.cluster.checkpoint(number) for number in numbers])

    # Faults.

    def _split(self, *groups: object) -> None:
        self._groups = {int(each): group for group in groups for each in str(group).split(",")}
        for one, other in combinations(sorted(self.cluster.members), 2):
            if not groups or self._groups.get(one, -one) == self._groups.get(other, -other):
                self.cluster.connect(one, other)
            else:
                self.cluster.disconnect(one, other)

    def _heal(self) -> None:
        self._split()

    def _hold(self, sender: int, receiver: int) -> None:
        self._held.add((sender, receiver))

    def _release(self, sender: int, receiver: int) -> None:
        self._held.remove((sender, receiver))

    def _crash(self, *numbers: int) -> None:
        for number in numbers:
            for peer in self.cluster.members:
                self.cluster.disconnect(number, peer)
            del self.cluster.members[number]
            self._hung.discard(number)

    def _start(self, *numbers: int) -> None:
        for number in numbers:
            self._shown_roles.pop(number, None)
            self.cluster.start(number)
        self._split(*dict.fromkeys(self._groups.values()))

    def _wipe(self, number: int) -> None:
        self.cluster.disks[number] = RaftDisk(LogImage())

    def _hang(self, *numbers: int) -> None:
        self._hung.update(numbers)

    def _resume(self, *numbers: int) -> None:
        self._hung.difference_update(numbers)

    def _left_behind(self, number: int) -> None:
        self.cluster.step(number, raft.DiskState.LEFT_BEHIND)

    def _fill(self, number: int, terms: str = "") -> None:
        self.cluster.members[number].refuses = ("append", "hard_state") if terms else ("append",)

    def _free(self, number: int, *, is_free: bool = True) -> None:
        self.cluster.members[number].refuses = ()
        self.cluster.step(number, raft.DiskRoom(writes=True, is_free=is_free))

    def _reserve(self, number: int) -> None:
        self._free(number, is_free=False)

    def _inject(self, sender: int, number: int, kind: str, *fields: int) -> None:
        entries = [()] * (kind == "AppendEntries")
        data = messages.encode(getattr(messages, kind)(*fields, *entries))
        self.cluster.step(number, raft.Receive(sender, data))

    # What is shown.

    def _trace(self, switch: str) -> None:
        self._is_tracing = switch == "on"

    def _status(self, *numbers: int) -> None:
        for number in numbers or sorted(self.cluster.members):
            engine = self.engine(number)
            words = [_role(engine), f"applied={engine.commit_index}"]
            for name, votes in (("voters", True), ("learners", False)):
                if these := sorted(each for each, has in engine.members.items() if has == votes):
                    words.append(f"{name}={','.join(map(str, these))}")
            if self.cluster.members[number].refuses:
                words.append(f"full, {'needed' if engine.needs_disk else 'not needed'}")
            if engine.refused_frames:
                words.append(f"refused={engine.refused_frames}")
            self._tell(number, ": " + " ".join(words))

    def _log(self, *numbers: int) -> None:
        for number in numbers:
            disk = self.cluster.disks[number]
            base = f"snapshot {disk.log.base_index}, " if disk.log.base_index else ""
            later = [each for each in disk.log.entries if each.term > 1]
            self._tell(number, f": disk has term {disk.ballot()[0]}, {base}{_entries(later)}")

    def _progress(self, number: int) -> None:
        for peer, each in sorted(self.engine(number)._leader.progress.items()):
            if peer != number:
                words = f"{each.state.value} match={each.match} next={each.next}"
                self._tell(number, f": {peer} is in {words}{', full' * each.lacks_room}")

    def _observe(self, number: int, _inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        role = _role(self.engine(number))
        if self._shown_roles.setdefault(number, role) != role:
            self._shown_roles[number] = role
            self._tell(number, f": {role}")
        self.sent += [(number, peer, data) for peer, data, _ in out.send]
        if self._is_tracing:
            self._show_work(number, out)
        for peer, _ in out.send_snapshot:
            self._tell(number, f": sends {peer} a snapshot")
        if out.install is not None:
            self._tell(number, ": installs the snapshot {}/{}".format(*out.install))
        if applied := [_entry(entry) for entry in out.apply if entry.term > 1]:
            self._tell(number, f": applies {', '.join(applied)}")
        for token, is_refused in out.resolved:
            outcome = "is refused" if is_refused else "has an unknown outcome"
            self._tell(number, f": {self._requests.get(token, 'a proposal')} {outcome}")
        for _, index in out.read_ready:
            self._tell(number, f": may read at {index}")
        for _ in out.read_lost:
            self._tell(number, ": read fails")
        for token, succeeded in out.transferred:
            self._tell(number, f": {self._requests[token]} {'is done' if succeeded else 'fails'}")

    def _show_work(self, number: int, out: RaftOutput) -> None:
        for persist in out.persist:
            words = []
            if persist.hard_state is not None:
                words.append("term={} vote={}".format(*persist.hard_state))
            if persist.append:
                words.append(_entries(persist.append))
            if persist.truncate_from is not None:
                self._tell(number, f": truncates from {persist.truncate_from}")
            if words:
                self._tell(number, f": writes {' '.join(words)}")
        for peer, data, sequence in out.send:
            when = " once synced" if sequence else ""
            self._tell(number, f"->{peer} {_message(messages.decode(data))}{when}")

    def _tell(self, number: int, text: str) -> None:
        """Add a line. Without a trace, members that do the same share one."""
        for who, other in self._events:
            if other == text and number not in who and not self._is_tracing:
                who.append(number)
                return
        self._events.append(([number], text))


def _role(engine: RaftEngine) -> str:
    replica = engine._replica
    if replica.role.value != "follower":
        return f"{replica.role.value} in term {replica.term}"
    return f"follows {replica.leader or 'no leader'} in term {replica.term}"


def _entry(entry: Entry) -> str:
    change = change_of(entry.payload)
    word = (
        f"{change.kind.name.lower()} {change.member}"
        if change
        else entry.payload[:20].decode(errors="replace")
    )
    return f"{entry.index}/{entry.term} {word or '-'}"


def _entries(entries: Sequence[Entry]) -> str:
    return f"[{', '.join(map(_entry, entries))}]"


def _message(message: messages.Message) -> str:
    words = [type(message).__name__]
    for name, value in message._asdict().items():
        if name == "entries":
            words.append(_entries(value))
        elif name == "payload":
            words.append(value.decode())
        elif value is True:
            words.append(name)
        elif value and name not in ("stamp", "token"):
            words.append(f"{name}={value}")
    return " ".join(words)
