"""The repair of a journal: a pass finds what the next start would refuse, and a repair ends it.

Bits flip in the journal of a running member. Clients write between the steps of pass and repair,
and the power fails. No start serves less than was acknowledged.
"""

from collections.abc import Callable, Generator
from typing import Any, TypeVar

from net.integrity.journal_pass import journal_pass, journal_repair
from net.journal import JournalDamaged
from server.directory.refusals import RefusedToStartError
from sim.fuzzers.directory.real_member import start, use
from sim.fuzzers.directory.simulated_member import PowerFuzzer
from sim.fuzzers.fuzzer import Actions, Setting, same

T = TypeVar("T")


class RotFuzzer(PowerFuzzer):
    """A member that is alone."""

    STEPS = 3

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._opened = start(self, self.where)
        self._due = use(self, self._opened)

    def actions(self) -> Actions:
        return {self._write: 1, self._verify: 1, self._rot: 3}

    def finish(self) -> None:
        self._flip()
        due, driver = self._due, self._opened.driver
        if self.interrupt(lambda: self._perform(journal_repair(driver), writes=False), 60):
            same("what a start serves after a repair", self.served_in(self.where), due)
            return
        try:
            same("INV-DATA-KEPT: after half a repair", self.served_in(self.where), due)
        except (JournalDamaged, RefusedToStartError):
            self.note("the start refuses the damage")

    def _write(self) -> None:
        self._due = use(self, self._opened)

    def _verify(self) -> None:
        same("damage in a sound journal", self._damage(), None)

    def _rot(self) -> None:
        self._flip()
        if self._damage() is not None:
            driver = self._opened.driver
            same("why it cannot repair", self._perform(journal_repair(driver)), None)
            self._verify()
        same("what a start would serve", self.served_in(self.copy()), self._due)

    def _flip(self) -> None:
        """Flip a bit that is synced. A later write shows that it was no torn end."""
        journal = self._opened.driver.journal
        end = journal.synced
        number = self.pick(*journal.segment_paths)
        path = journal.segment_paths[number]
        size = end.offset if number == end.segment else len(self.disk.image(path).rstrip(b"\0"))
        self._write()
        self._write()
        if size and self.disk.exists(path):
            self.note("a bit flips in", path, "at", at := self.chance.randrange(size))
            self.disk.flip_bit(path, at, self.chance.randrange(8))

    def _damage(self) -> str | None:
        return self._perform(journal_pass(self._opened.driver.journal, self.disk))

    def _perform(self, steps: Generator[Callable[[], object], Any, T], *, writes: bool = True) -> T:
        """Do the blocking work of some steps, as the helper thread does."""
        result: object = None
        while True:
            try:
                work = steps.throw(result) if isinstance(result, Exception) else steps.send(result)
            except StopIteration as end:
                value: T = end.value
                return value
            try:
                result = work()
            except JournalDamaged as damage:
                result = damage
            if writes and self.odds(0.2):
                self._write()
