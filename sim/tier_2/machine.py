"""A machine of tier 2: its disk and clocks, and the member that runs on it, life after life.

A life is a task that runs `server.process.member.run_member` from beginning to end. It ends by
itself, or is ended: then its connections are closed first, the task is cancelled, and whatever it
still tries on the disk fails. The next life starts in the same way, from what the disk kept.
"""

import json
from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol, cast

import apsw
import trio
from attrs import define, field

from core.model.ids import Index, Term
from core.model.members import Member
from net.encryption.cipher import OVERHEAD_BYTES
from net.journal import PACK, Frame, Journal
from net.journal.filler import written_bytes
from net.journal.layout import decode_frame, frame_bytes
from net.journal.scan import segment_path
from net.observe.telemetry import INFO, Logger, Sink
from net.raft.replicator import Entry, Replicator
from net.transport.boundary import LOG_LINE
from net.transport.listen import PeerInfo
from server.configuration.config import Config
from server.directory.opening import REJOINING, Engine
from server.process.member import EXIT_OK, run_member
from server.process.platform import Running
from sim.consensus.engines import kind_without_mesh
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.network import Network
from sim.environment.platter import SECTOR_BYTES, Survival
from sim.environment.streams import End, StreamSockets
from sim.environment.vfs import SimVfs
from sim.environment.wires import Wires
from sim.environment.world import CRASH, START, TURN, MemberClock, World
from sim.tier_2.platform import DATA, SimPlatform, Traits

LINES_KEPT = 50
SUFFIXES = {"journal": ".seg", "store": ".db"}


class Surroundings(Protocol):
    """The cluster, as its machines use it."""

    def spawn(self, life: Callable[[], Awaitable[None]]) -> None:
        """Run a life in a task of its own."""
        ...

    def woken(self) -> None:
        """A task may be ready: run it before time advances."""
        ...

    def roused(self, sockets: StreamSockets) -> bool:
        """A waiting member may continue. Returns whether the cluster takes care of it."""
        ...

    def entered(self, machine: "Machine") -> None:
        """Code of this machine's member runs from now on."""
        ...

    def began(self, machine: "Machine", running: Running) -> None:
        """A member has started, and serves from its next turn on."""
        ...

    def rested(self, machine: "Machine") -> None:
        """A member has finished its work and waits."""
        ...

    def fell(self, machine: "Machine") -> None:
        """A member has ended. Its further output is ignored."""
        ...

    def ended(self, machine: "Machine", disk: SimDisk) -> None:
        """A member ended by itself. `disk` is the one that it used."""
        ...


@define(eq=False)
class Machine:
    """A machine of the cluster `surroundings`."""

    number: int
    world: World
    traits: Traits
    config: Config
    disk: SimDisk
    clock: MemberClock
    surroundings: Surroundings
    engine_maker: Engine | None = None
    network: Network | None = None
    founders: Sequence[Member] = ()
    kind_of: Callable[[bytes], str] = kind_without_mesh
    holders: Mapping[int, int] = field(factory=dict[int, int], kw_only=True)
    """Whose certificate each member has, if it is not its own. Both are ids."""
    wires: Wires | None = field(default=None, kw_only=True)
    lives: int = 0
    rests: int = 0
    ground: SimPlatform | None = None
    running: Running | None = None
    has_power: bool = True
    holds: int = 0
    """Number of pauses that have not been undone. The process is stopped while it is above 0."""
    lines: deque[str] = field(factory=lambda: deque[str](maxlen=LINES_KEPT))
    fatal: str = ""
    """The last life's reason to end by itself, from its log; "" if it did not."""
    internal_error: str = field(default="", init=False)
    """The first exception that the boundary of any life absorbed, from the log; else ""."""
    journal: Journal | None = None
    """The journal of the current or last life."""
    when_power_goes: Callable[[], None] | None = None
    """Called in the middle of the disk operation in which the power fails; it ends the member."""
    is_damaged: bool = False
    """Whether a fault changed durable bytes. The member may then refuse to serve."""
    is_mixed: bool = field(default=False, kw_only=True)
    """Whether journal and store are from different backups. The member must then refuse to
    serve."""
    rotten_bits: list[tuple[str, int, int]] = field(factory=list[tuple[str, int, int]], init=False)
    """Path, offset and number of each bit that flipped while the member ran."""
    has_files: bool = field(default=False, init=False)
    """Whether an operator's last change left files on the disk."""
    files_of: "Machine | None" = field(default=None, init=False, repr=False)
    """The machine whose data directory is on this disk, if it is another one."""
    is_refused: bool = False
    """Whether the last life ended by itself before it served, or on a damaged disk."""
    _last_index: int = 0
    _held_index: int = 0
    """Not used, nor is the one before: they keep the constructor's parameters of 0.2.0."""
    _survival: Survival | None = None
    _scope: trio.CancelScope | None = None
    _starts: bool = False
    _is_leaving: bool = False
    """Whether it was asked to shut down and still runs."""
    _when_over: Callable[[], None] | None = None
    _told: tuple[int, ...] = ()

    @property
    def is_up(self) -> bool:
        """Whether a life is under way, even if it is still recovering."""
        return self._scope is not None and self._survival is None

    def is_off(self) -> bool:
        """Whether the machine is without power, so that not even its kernel responds."""
        return not self.has_power

    def is_listening(self) -> bool:
        """Whether a process has the peer port open."""
        return self.ground is not None and self.ground.sockets.is_listening

    def accept(self, end: End, info: PeerInfo) -> None:
        """Queue another member's connection for the process that listens."""
        assert self.ground is not None, "no life is under way"
        self.ground.sockets.queue(end, info)

    @property
    def is_lost(self) -> bool:
        """Whether its disk was damaged and the member refuses to serve because of that."""
        return self.is_damaged and self.is_refused

    @property
    def is_repairing(self) -> bool:
        """Whether its disk was damaged and the member runs on new files, so it is not ready."""
        return self.is_damaged and self._journal_directory.endswith(REJOINING)

    @property
    def serves(self) -> bool:
        """Whether the member has reached its first turn."""
        return self.running is not None and self.is_up

    @property
    def engine(self) -> Replicator | None:
        """The running member's engine."""
        return None if self.running is None else self.running.opened.driver.engine

    def start(self) -> None:
        """Start a life, or do so as soon as the current one has ended. Does nothing if one runs."""
        if self._survival is not None or self._is_leaving:
            self._starts = True
        elif self._scope is None:
            self._begin()

    def end(self, survival: Survival, *, is_last: bool = False) -> None:
        """End the current life abruptly. `survival` says which unsynced writes survive."""
        if is_last:
            self._starts = False
        if not self.is_up:
            return
        assert self.ground is not None, "no life is under way"
        assert self._scope is not None, "no life is under way"
        self.world.note(CRASH, self.number, survival)
        self._survival = survival
        self.ground.is_dead = True
        self.disk.power_off()
        self.has_power = survival == "all"
        if self.ground.levers is not None:
            self.ground.levers.peers.close()
        self.surroundings.fell(self)
        self.ground.sockets.power_off(self.is_off)
        self._scope.cancel()
        self.surroundings.woken()

    def has_durably(self, entry: Entry) -> bool:
        """Whether an entry is durable: in the journal, or in the store before the journal's start.

        For a damaged disk it returns True, since the entry may have been there.
        """
        index, journal = Index(entry.index), self.journal
        if self.is_damaged or journal is None or index > journal.last_index:
            return self.is_damaged
        if index < journal.first_index:
            return True
        segment, offset, seed = journal.locate(index)
        path = segment_path(self._journal_directory, segment)
        image = self.disk.platter(path, offset, frame_bytes(len(entry.payload) + OVERHEAD_BYTES))
        decoded = (decode_frame(each, 0, seed) for each in self._before_rot(path, offset, image))
        found = next(filter(None, decoded), None)
        frame = Frame(PACK, Term(entry.term), index, entry.payload)
        if found is not None and (key := journal.keys.get(segment)) is not None:
            return key.decrypted(index, frame.term, found[0].payload) == entry.payload
        return found is not None and found[0] == frame

    def _before_rot(self, path: str, offset: int, image: bytes) -> Iterator[bytes]:
        """Yield a part of a file, then the same with its flips undone, from the newest back.

        A member cannot know of rot at once. Flips from before the write were overwritten by it.
        """
        yield image
        sound = bytearray(image)
        for rotten, at, bit in reversed(self.rotten_bits):
            if rotten == path and offset <= at < offset + len(image):
                sound[at - offset] ^= 1 << bit
                yield bytes(sound)

    @property
    def _journal_directory(self) -> str:
        """Where the journal of the current or last life is, or was moved to."""
        new = f"{DATA}/journal/{REJOINING}"
        return new if any(path.startswith(new) for path in self.disk.paths()) else f"{DATA}/journal"

    def stop(self, grace_ms: int) -> None:
        """Ask the member to shut down, as SIGTERM does."""
        if self.running is not None and self.is_up and not self._is_leaving:
            self._is_leaving = True
            self.enter()
            self.running.stop(grace_ms)

    def pause(self, *, on: bool) -> None:
        """Stop the process, or continue it. Each pause must be undone separately."""
        self.holds += 1 if on else -1
        assert self.holds >= 0, "a pause was undone twice"
        if self.ground is not None:
            self.ground.pause(on=self.holds > 0)

    def damage(self, what: str, file: str, *, at_permille: int, bit: int) -> bool:
        """Change bytes of a durable file, or truncate it. The member must be down."""
        paths = [path for path in self.disk.paths() if path.endswith(SUFFIXES[file])]
        if not any(self.disk.image(path) for path in paths):
            return False
        if self._scope is not None:
            # The last life was ended a moment ago and has not cleaned up yet.
            self.is_damaged = True
            self._when_over = partial(self._damage, what, file, at_permille, bit)
            return True
        self._damage(what, file, at_permille, bit)
        return True

    def _damage(self, what: str, file: str, at_permille: int, bit: int) -> None:
        paths = [path for path in self.disk.paths() if path.endswith(SUFFIXES[file])]
        paths = [path for path in paths if self.disk.image(path)]
        if not paths:
            return
        path = paths[at_permille * len(paths) // 1001]
        offset = at_permille * len(self.disk.image(path)) // 1001
        self.is_damaged = True
        if what == "bit_rot":
            self.disk.flip_bit(path, offset, bit % 8)
        elif what == "truncate":
            self.disk.cut_silently(path, offset)
        else:
            self._spoil(what, *self._written_place(paths, at_permille))

    def _written_place(self, paths: list[str], at_permille: int) -> tuple[str, int]:
        """Return a written byte of the journal: 0 is the newest, and the scale is logarithmic."""
        sizes = [written_bytes(self.disk.image(path)) for path in paths]
        offset = sum(sizes) - round(sum(sizes) ** (at_permille % 1001 / 1000))
        for path, size_bytes in zip(paths, sizes, strict=True):
            if 0 <= offset < size_bytes:
                return path, offset
            offset -= size_bytes
        return paths[0], 0

    def _spoil(self, how: str, path: str, offset: int) -> None:
        if how == "bit":
            self.disk.flip_bit(path, offset, offset % 8)
        else:
            make = bytes if how == "zeros" else self.disk.chance.randbytes
            self.disk.damage(path, offset - offset % SECTOR_BYTES, make(SECTOR_BYTES))

    # Changes of its data directory.

    @property
    def is_folded(self) -> bool:
        """Whether the last life has ended completely, so that its files can be changed."""
        return self._scope is None

    def files(self) -> dict[str, bytes]:
        """Return a copy of all files, as they are now."""
        return {path: self.disk.image(path) for path in self.disk.paths()}

    def change_files(self, files: Mapping[str, bytes]) -> bool:
        """Replace all files. Returns False if the member has not ended completely.

        Expectations from earlier lives do not apply to the new files.
        """
        if not self.is_folded:
            return False
        self.disk = self.disk.holding(files)
        self.has_files = bool(files)
        self.journal = self.files_of = None
        self.is_damaged = self.is_refused = self.is_mixed = False
        return True

    def exchange_files(self, other: "Machine") -> None:
        """Exchange all files with another machine. Their damage moves with them."""
        moves = [
            (to, of.files(), of.files_of or of, of.journal, of.is_damaged)
            for to, of in ((self, other), (other, self))
        ]
        for to, files, owner, journal, is_damaged in moves:
            is_changed = to.change_files(files)
            assert is_changed, "the files of a running member were exchanged"
            to.files_of = None if owner is to else owner
            to.journal, to.is_damaged = journal, is_damaged

    @property
    def partner(self) -> "Machine":
        """The machine with which this one has exchanged its data directory, or else itself."""
        other = self.files_of
        return other if other is not None and other.files_of is self else self

    # For the platform.

    def enter(self) -> None:
        """Note that code of this member runs from now on."""
        self.surroundings.entered(self)

    def began(self, running: Running) -> None:
        """Called when the member's parts are created, before its first turn."""
        running.opened.driver.proposals.verify = True
        self.running = running
        self.journal = running.opened.driver.journal
        if self.ground is not None:
            self.ground.sockets.reactor = running.reactor
        self.is_refused = False
        applied = running.opened.driver.node.state.applied_index
        self.world.note(START, self.number, self.lives, applied)
        self.surroundings.began(self, running)

    def rested(self) -> None:
        """Called when the member has nothing to do now. Records its state if that has changed."""
        running = self.running
        self.rests += 1
        if running is None:
            return
        driver = running.opened.driver
        state, role = driver.node.state, driver.engine.role
        commit = driver.engine.commit_index
        told = (role.term, commit, state.applied_index, state.revision, int(role.is_leader))
        if told != self._told:
            self._told = told
            self.world.note(TURN, self.number, *told)
        self.surroundings.rested(self)

    # A life.

    def _begin(self) -> None:
        self.lives += 1
        self.has_power = True
        self.fatal = ""
        self._told = ()
        chance = self.world.chance(f"member/{self.number}/{self.lives}")
        vfs = SimVfs(f"sim-{self.number}-{self.lives}", self.disk, chance)
        self.ground = SimPlatform(
            self.number, self.world, self, self.traits, self.disk, vfs, self.clock, self._sockets(),
            chance, self.surroundings.woken, self.engine_maker, self.network,
            self.founders, self.kind_of, holders=self.holders, renew=self._sockets,
            wires=self.wires,
            keyring=self.traits.keys.keyring(self.world, f"{self.number}/{self.lives}"),
        )  # fmt: skip
        self.ground.pause(on=self.holds > 0)
        self.disk.on_power_loss = self._lost_power
        self._scope = trio.CancelScope()
        self.surroundings.spawn(self._live)

    def _sockets(self) -> StreamSockets:
        return StreamSockets(
            self.world,
            self.clock,
            woken=self.surroundings.woken,
            enters=self.enter,
            rests=self.rested,
            roused=self.surroundings.roused,
        )

    def _lost_power(self) -> None:
        then, self.when_power_goes = self.when_power_goes, None
        if then is not None:
            then()
        self.end("subset")

    async def _live(self) -> None:
        assert self._scope is not None, "no life is under way"
        assert self.ground is not None, "no life is under way"
        ground = self.ground
        log = Logger(Sink(self._line, self._wall_ns, INFO))
        code = EXIT_OK
        with self._scope:
            try:
                code = await run_member(self.config, log, ground)
            except* PowerLost:
                assert self.disk.is_dead, "PowerLost from a disk that has power"
        self._over(ground, code)

    def _over(self, ground: SimPlatform, code: int) -> None:
        """Free what the life used. Its disk is kept for the next one."""
        is_dead = self._survival is not None
        running, self.running = self.running, None
        if not is_dead:
            self.surroundings.fell(self)
            # The end of a process closes its files, and loses nothing of the page cache.
            ground.is_dead = True
            ground.sockets.power_off(self.is_off)
            self.disk.power_off()
        if running is not None:
            # Otherwise the garbage collector would close the connection at an arbitrary time.
            with suppress(PowerLost, OSError, apsw.Error):
                running.opened.driver.store.close()
        ground.vfs.unregister()
        disk = self.disk
        self.disk = disk.restart(self._survival or "all")
        for met in sorted(disk.met):
            self.world.mark(f"disk met {met}")
        self._survival = None
        self._scope = None
        self._is_leaving = False
        self.ground = None
        if not is_dead and code != EXIT_OK:
            self.is_refused = running is None or self.is_damaged
            self.surroundings.ended(self, disk)
        when_over, self._when_over = self._when_over, None
        if when_over is not None:
            when_over()
        if self._starts:
            self._starts = False
            self._begin()

    def _line(self, line: str) -> None:
        self.lines.append(line)
        if "finished key rotation" in line:
            self.world.mark("encryption key rotated")
        if "encrypted a plain data directory" in line:
            self.world.mark("plain directory encrypted")
        if "removed an unfinished" in line:
            self.world.mark("torn write removed")
        if "the files of this member are damaged" in line:
            self.world.mark("damage found at a start")
        if "trine recover" in line:
            self.world.mark("recovery was named")
        if LOG_LINE in line and not self.internal_error:
            logged = json.loads(line)
            self.internal_error = f"{logged['error']} in {logged['trace'][-1]}"
        if '"level":"fatal"' in line:
            told = cast(dict[str, str], json.loads(line))
            reason = told.get("reason") or told.get("error") or told["msg"]
            self.fatal = f"{reason} {told.get('cause', '')}".strip()

    def _wall_ns(self) -> int:
        return self.clock.wall_us() * 1000
