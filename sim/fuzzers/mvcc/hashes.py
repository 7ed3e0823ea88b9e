"""State hashes: members whose memory is damaged are found by the others, and no sound one is."""

from collections import Counter

from core.apply.agreement import Agreement, Finding, Mark
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same


class HashesFuzzer(Fuzzer):
    """Members that apply one log at their own pace, and tell each other their newest hash."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._voters = range(1, self.pick(3, 4, 5, 6))
        self._members = {each: Agreement() for each in (0, *self._voters)}
        """Member 0 is a learner."""
        self._damage = dict.fromkeys(self._members, 0)
        self._index = 0
        self._known: dict[int, dict[int, dict[int, int]]] = {each: {} for each in self._members}
        """The hashes that each member knows, by index and member."""

    def actions(self) -> Actions:
        return {self._apply: 1, self._tell: 20, self._corrupt: 1, self._install: 0.5}

    def finish(self) -> None:
        self._damage = dict.fromkeys(self._members, 0)
        self._apply()
        for _ in range(20):
            self._tell()

    def _apply(self) -> None:
        self._index += 1
        for number, member in self._members.items():
            if self.odds(0.9):
                mark = Mark(self._index, self._damage[number])
                self.note(number, "applies", mark)
                member.applied(mark)
                same("newest mark", member.latest, mark)
                self._known[number].setdefault(mark.at, {})[number] = mark.state_hash

    def _corrupt(self) -> None:
        self._damage[self.pick(*self._members)] = self.pick(1, 2)

    def _install(self) -> None:
        number = self.pick(*self._members)
        self.note(number, "installs a snapshot")
        self._damage[number] = 0
        self._members[number].restarted()
        same("finding", self._members[number].judge(self._voters, number), Finding.FINE)
        for hashes in self._known[number].values():
            hashes.pop(number, None)

    def _tell(self) -> None:
        sender = self.pick(*self._members)
        mark = self._members[sender].latest
        for number, member in self._members.items():
            if mark is not None and number != sender and self.odds(0.8):
                self.note(number, "hears from", sender, mark)
                member.heard(sender, mark)
                self._known[number].setdefault(mark.at, {})[sender] = mark.state_hash
                if (due := self._finding(number)) is not None:
                    same("finding", member.judge(self._voters, number), due)

    def _finding(self, number: int) -> Finding | None:
        """Judge by the newest of the last indexes that can be compared; None if there is none."""
        for index in range(self._index, self._index - 8, -1):
            hashes = self._known[number].get(index, {})
            if number not in hashes or hashes.keys() <= {0, number}:
                continue
            votes = Counter(hashes[each] for each in self._voters if each in hashes)
            ((most, count),) = votes.most_common(1)
            if 2 * count > len(self._voters):
                return Finding.FINE if most == hashes[number] else Finding.CONTRADICTED
            return Finding.SPLIT if votes.total() == len(self._voters) else Finding.FINE
        return None
