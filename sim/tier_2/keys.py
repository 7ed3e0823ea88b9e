"""The encryption keys of a simulated cluster: an operator adds a new first key at intervals.

All members read the same keys and a plan removes none, so a directory that is put back or exchanged
can be opened. Members that started before there were keys encrypt their directories at the next
start.
"""

from hashlib import sha256
from typing import Final

from attrs import frozen

from net.encryption.keys import Key, Keyring
from sim.environment.disk import SimDisk
from sim.environment.world import World

RELOAD_MS: Final = 700


@frozen
class SimKeys:
    """A new key every `rotation_ms`, for members that start from `from_ms` on; 0: no keys."""

    rotation_ms: int = 0
    from_ms: int = 0
    kept_from_ms: int = 0
    """The operator has removed the keys that were replaced before this time."""

    def keyring(self, world: World, name: str) -> Keyring | None:
        """Return the keys of a process that starts now; `name` names its random numbers."""
        if not self._are_given(world):
            return None

        def read() -> list[Key]:
            newest = world.now_us // 1000 // self.rotation_ms
            numbers = range(newest, self.kept_from_ms // self.rotation_ms - 1, -1)
            return [Key(sha256(b"%d" % number).digest()) for number in numbers]

        return Keyring(read, world.chance(f"keys/{name}").randbytes)

    def lacks_room(self, world: World, disk: SimDisk) -> bool:
        """Whether a plain store is to be encrypted on a full disk: its member refuses to start."""
        has_plain = any(disk.image(path).startswith(b"SQLite") for path in disk.paths())
        return self._are_given(world) and has_plain and disk.faults.capacity_bytes is not None

    def _are_given(self, world: World) -> bool:
        return self.rotation_ms > 0 and world.now_us >= self.from_ms * 1000
