"""Admission: a request is weighed as a count of its keys and bytes says, and refused at the limit.

No run has the data to reach a shipped limit, so each limit is moved to the size of the request.
"""

from collections.abc import Iterator, Sequence
from itertools import count
from typing import Final

from core.auth.commands import RoleAdd, RoleGrantPermission, UserAdd, UserGrantRole
from core.auth.users import escaped, role_row, user_row
from core.events.inputs import CommandReceived, QueryReceived
from core.model import limits, operations as ops
from core.model.errors import REQUEST_TOO_LARGE, TOO_MANY_REQUESTS, TXN_READS_TOO_MUCH, Failure
from core.model.operations import Compare, Operation, Put, Range, SortOrder, SortTarget, Txn
from core.model.records import Version
from core.mvcc import quota, weight
from core.mvcc.ranges import fetch_limit, read
from core.requests import admission, pacing
from core.requests.admission import Admission
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer, is_within

_KEYS: Final = tuple(bytes([letter]) * (1 + letter % 3) for letter in b"abcdefg")
_OTHERS: Final[Sequence[ops.Command]] = (Put(b"k"), ops.DeleteRange(b"k"), ops.Compact(1))
_PART_BYTES: Final = 256
_LINE_BYTES: Final = 16


class WeightsFuzzer(StateFuzzer):
    """Requests of every form on a few keys, with values of up to some KiB."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._put_max = self.pick(1_024, 3_000, 9_000)
        self._sized_max = self.limit(weight, "_SIZED_KEYS_MAX", 2, 3, 100)
        self._any_put_max = self.limit(weight, "REQUEST_BYTES_MOST", 2 * self._put_max, 1 << 28)
        self._alarms_max = self.limit(admission, "ALARMS_MAX", 1, 2, 3)
        self._waiting: set[int] = set()
        self._sequences = count(1)
        self._granting = Admission(self._put_max, self._waiting)
        self._grants: list[tuple[int, int]] = []

    def opening(self) -> Sequence[Action]:
        return [self._write] * 8

    def actions(self) -> Actions:
        return {
            self._write: 4, self._weigh: 6, self._refuse: 6, self._postpone: 2, self._grant: 2,
            self._raise_alarm: 0.5, self._change_member: 0.3,
        }  # fmt: skip

    def finish(self) -> None:
        self._weigh()

    # Requests.

    def _span(self) -> tuple[bytes, bytes]:
        key = self.pick(_KEYS[0], self.pick(*_KEYS))
        return key, self.pick(b"", b"", b"\0", b"\0", self.pick(*_KEYS))

    def _put(self) -> Put:
        if self.odds(0.2):
            return Put(self.pick(*_KEYS), ignore_value=True)
        return Put(self.pick(*_KEYS), bytes(self.pick(0, 2, self.chance.randrange(5_000))))

    def _operation(self, depth: int) -> Operation:
        if self.odds(0.6):
            head = self.state.revision
            revision = self.pick(0, 0, 0, -1, head, head + 1, self.chance.randint(1, head))
            return Range(
                *self._span(), self.pick(0, 0, -1, 1, 2), revision, self.pick(0, 0, 1, 2),
                self.pick(0, 0, 3, 4), keys_only=self.odds(0.25), count_only=self.odds(0.15),
            )  # fmt: skip
        if self.odds(0.65):
            return self._put()
        return self._txn(depth + 1) if depth < 2 and self.odds(0.6) else self._deletion()

    def _deletion(self) -> ops.DeleteRange:
        return ops.DeleteRange(*self._span())

    def _txn(self, depth: int = 0) -> Txn:
        most = self.pick(1, 2, 2 if depth else 4)
        compares, success, failure = (range(self.chance.randint(0, most)) for _ in range(3))
        return Txn(
            tuple(Compare(0, 0, *self._span(), 0) for _ in compares),
            tuple(self._operation(depth) for _ in success),
            tuple(self._operation(depth) for _ in failure),
        )

    def _named(self, command: ops.Command) -> ops.Command:
        return ops.AuthenticatedCommand("user", 1, command) if self.odds(0.3) else command

    # Steps.

    def _write(self) -> None:
        self.apply(self._put() if self.odds(0.85) else ops.DeleteRange(self.pick(*_KEYS)))

    def _weigh(self) -> None:
        write: Put | Txn = self._txn() if self.odds(0.85) else self._put()
        self.note(write)
        same("work", weight.work_of(self.state, write, self._put_max), self._work(write))
        same("memory", weight.memory_bytes(write), _memory(write))
        same("cost for the quota", quota.cost_of(self._named(write)), _cost(write))
        same("is harmless", admission.is_harmless(write), _is_harmless(write))
        other = self.chance.choice(_OTHERS)
        pack = [CommandReceived(0, self._named(each), 0) for each in (write, other)]
        is_harmless = _is_harmless(write) and type(other) is not ops.Compact
        same("a pack is harmless", admission.are_harmless(pack), is_harmless)

    def _refuse(self) -> None:
        txn, state, near = self._txn(), self.state, self.pick(-1, 0)
        ahead = self.pick(txn.success, txn.failure)
        keys_max = bytes_max = 1 << 40
        if self.odds(0.4):
            keys_max = self._keys(ahead, txn.compares if self.odds(0.7) else None) + near
        else:
            bytes_max = max(0, self.pick(*self._bytes(ahead)) + near)
        self.note(txn, "keys:", keys_max, "bytes:", bytes_max)
        spare_keys = 2 * (len(state.index.live) + len(state.index.history))
        answer_max, beyond_max = self.pick((bytes_max, 1 << 50), (1 << 50, bytes_max))
        beyond_max -= self._put_max + state.resident_bytes

        def is_refused(compares: Sequence[Compare] | None) -> bool:
            return not _is_light(txn) and any(
                self._keys(each, compares) > keys_max or min(self._bytes(each)) > bytes_max
                for each in (txn.success, txn.failure)
            )

        gate = Admission(self._put_max, {1})
        with (
            swapped(weight, "TXN_KEYS_MAX", keys_max - spare_keys),
            swapped(weight, "ANSWER_BYTES_MAX", answer_max),
            swapped(weight, "TXN_ANSWER_BYTES_MAX", beyond_max),
        ):
            refusal = gate.admit(state, self._named(txn), self.counts, 1)
            same("refusal", refusal, TXN_READS_TOO_MUCH if is_refused(txn.compares) else None)
            same("it may read", gate.may_read(state, txn, self.counts), not is_refused(None))
        same("the work of this turn", gate.writes.turn_work, self._work(txn) if refusal else 0)
        same("the work of proposals", gate.writes.proposed, {} if refusal else {1: self._work(txn)})

    def _postpone(self) -> None:
        """Let one request fill a queue: the next one waits, until it is released or refused."""
        gate, txn, state = Admission(self._put_max, ()), self._txn(), self.state
        asked, is_read = QueryReceived("token", txn), self.odds(0.5)
        self.note(txn, "as a read" if is_read else "as a write")
        work = self._work(txn)
        is_long = self.odds(0.5)
        with (
            swapped(pacing, "TURN_WORK_MAX", work),
            swapped(pacing, "LONG_WORK_MIN", work + (not is_long)),
        ):
            if is_read:
                waits = [gate.postpones_read(state, asked, txn, 5) for _ in range(2)]
                same("reads that wait", waits, [False, not _is_harmless(txn)])
            else:
                waits = [gate.postpones_write("token", command := self._named(txn), 5)]
                gate.writes.count(work)
                waits.append(gate.postpones_write("token", command, 5))
                same("writes that wait", waits, [False, True])
                assert not gate.postpones_write("other", ops.Compact(1), 5), "a compaction waits"
            for is_paused in (is_long and waits[1], is_long and waits[1], False):
                same("it needs ticks", gate.needs_ticks(), is_paused)
                same("a request is due", gate.has_work(), waits[1] and not is_paused)
                same("refusals", gate.tick(4 + limits.POSTPONED_MS_MAX), [])
            refused = gate.tick(5 + limits.POSTPONED_MS_MAX)
            same("refusals", refused, [("token", TOO_MANY_REQUESTS)] * waits[1])

    def _grant(self) -> None:
        name = self.pick("a", "a", "b")
        if self.odds(0.3):
            self.apply(RoleAdd(name))
            self.apply(UserAdd(name, has_no_password=True))
        role, user = self.state.auth.roles.get(name), self.state.auth.users.get(name)
        command: ops.Command
        if self.odds(0.5):
            command = RoleGrantPermission(name, 0, *self._span())
            row, names = role and role_row(role), command.key + command.range_end
        else:
            command = UserGrantRole(name, self.pick("a", "b", "é"))
            row, names = user and user_row(user), command.role.encode()
        added = len(escaped(names)) + _LINE_BYTES
        self._waiting -= {each for each in sorted(self._waiting) if self.odds(0.3)}
        pending = [each for each in self._grants if each[0] >= min(self._waiting, default=1 << 60)]
        with_others = added + sum(size for _, size in pending)
        room = self.pick(added, with_others, with_others, 1_000) + self.pick(-1, 0, 0)
        due: Failure | None = None
        if with_others > room:
            due = REQUEST_TOO_LARGE if added > room else TOO_MANY_REQUESTS
        sequence = next(self._sequences)
        self.note(command, "with room for", room)
        with swapped(admission, "AUTH_ROW_BYTES_MAX", room + (len(row[2]) if row else 0)):
            same("refusal", self._granting.admit(self.state, command, self.counts, sequence), due)
        if due is None:
            self._grants.append((sequence, added))
            self._waiting.add(sequence)
            self.apply(command)

    def _raise_alarm(self) -> None:
        alarms = self.state.alarms
        for _ in range(6):
            command = ops.AlarmSet(self.pick(3, 4), self.pick(1, 2), self.odds(0.8))
            is_refused = command.raised and len({*alarms, command[:2]}) > self._alarms_max
            refusal = self._granting.admit(self.state, command, self.counts, 0)
            same(f"refusal of {command}", refusal, TOO_MANY_REQUESTS if is_refused else None)
            if not is_refused:
                self.apply(command)
        for member, kind in sorted(alarms):
            self.apply(ops.AlarmSet(member, kind, False))
        same("names", [*map(ops.alarm_name, range(4))], ["NONE", "NOSPACE", "CORRUPT", "3"])

    def _change_member(self) -> None:
        for excess in (0, 1):
            many = ("u",) * (limits.MEMBER_URLS_MAX + excess)
            long = "u" * (limits.MEMBER_TEXT_CHARS_MAX + excess - 2)
            for command in (
                ops.MemberAdd(1, many[:1], client_urls=many[1:]), ops.MemberUpdate(1, many),
                ops.MemberAdd(1, (long,), name="n", client_urls=("c",)),
            ):  # fmt: skip
                refusal = admission.change_refusal(command)
                same("refusal of a member", refusal, REQUEST_TOO_LARGE if excess else None)
        same("refusal of a removal", admission.change_refusal(ops.MemberRemove(1)), None)

    # The model: it looks at every key.

    def _live(self, part: Compare | Range) -> list[Version]:
        live = self.state.index.live
        return [live[key] for key in _KEYS if key in live and _has(part, key)]

    def _visited(self, query: Range, branch: Sequence[Operation]) -> int:
        if not query.range_end:
            return 1
        keys = len(_puts_in(query, branch))
        if 0 < query.revision <= self.state.revision:
            return keys + len({each.key for each in self.changes if _has(query, each.key)})
        keys += len(self._live(query))
        return 0 if query.count_only else min(keys, fetch_limit(query) or keys)

    def _keys(self, branch: Sequence[Operation], compares: Sequence[Compare] | None) -> int:
        """Return how many keys a branch visits; without `compares`, only its reads count."""
        parts = [*_parts(branch), *(compares or ())]
        compared = [each for each in parts if type(each) is Compare and each.range_end]
        keys = sum(self._visited(each, branch) for each in _reads(branch))
        return keys + sum(len(self._live(each)) for each in compared if compares is not None)

    def _bytes(self, branch: Sequence[Operation]) -> tuple[int, int]:
        """Return the bytes that a branch reads: if all values were the largest, and in fact."""
        reads = _reads(branch)
        keys = sum(_copied(each, self._visited(each, branch)) for each in reads)
        size = sum(self._read_bytes(each, branch) for each in reads if not each.count_only)
        return keys * (self._any_put_max if len(reads) > 2 else self._put_max), size

    def _read_bytes(self, query: Range, branch: Sequence[Operation]) -> int:
        has_values = not query.keys_only or query.revision > 0
        size = sum(len(each.framed if has_values else each.key) for each in self._found(query))
        is_plain_get = not (query.range_end or query.revision > 0 or query.keys_only)
        if _sorts_all(query) and not is_plain_get:
            whole = self._found(Range(query.key, query.range_end, revision=query.revision))
            by_value = query.sort_target == SortTarget.VALUE
            size = max(size, sum(len(each.value if by_value else each.key) for each in whole))
        return size + sum(len(put.key) + len(put.value) for put in _puts_in(query, branch))

    def _found(self, query: Range) -> Sequence[Version]:
        answer = read(self.state, query, self.counts)
        return () if isinstance(answer, Failure) else answer.versions

    def _work(self, write: Put | Txn) -> int:
        branch, live = (write,), self.state.index.live
        parts = list(_parts(branch))
        keys, size = self._keys(branch, ()), 0
        for put in (each for each in parts if type(each) is Put and each.ignore_value):
            size += max(self._put_max, len(live[put.key].value) if put.key in live else 0)
        for query in _reads(branch):
            if not query.range_end and query.revision <= 0:
                keys -= 1
                size += sum(len(each.value) for each in self._live(query))
            elif not query.count_only:
                visited = self._visited(query, branch)
                bounds = [_copied(query, visited) * self._put_max, self.state.resident_bytes]
                if query.revision <= 0 and visited <= self._sized_max:
                    held = sum(len(each.framed) for each in self._live(query)[:visited])
                    bounds.append(held + self._put_max)
                size += min(bounds)
        return len(parts) * limits.PART_WORK + keys + size // 1024


def _has(part: Compare | Range, key: bytes) -> bool:
    return is_within(key, part.key, part.range_end)


def _parts(branch: Sequence[Operation]) -> Iterator[Operation | Compare]:
    for each in branch:
        yield each
        if type(each) is Txn:
            yield from (*each.compares, *_parts(each.success + each.failure))


def _reads(branch: Sequence[Operation]) -> list[Range]:
    return [each for each in _parts(branch) if type(each) is Range]


def _puts_in(query: Range, branch: Sequence[Operation]) -> list[Put]:
    return [each for each in _parts(branch) if type(each) is Put and _has(query, each.key)]


def _sorts_all(query: Range) -> bool:
    is_reversed = (query.sort_target, query.sort_order) == (SortTarget.KEY, SortOrder.DESCEND)
    return is_reversed or query.sort_target == SortTarget.VALUE


def _copied(query: Range, visited: int) -> int:
    return visited if query.limit <= 0 or _sorts_all(query) else min(visited, query.limit)


def _is_light(txn: Txn) -> bool:
    parts = txn.success + txn.failure
    keeps = any(type(each) is Put and each.ignore_value for each in parts)
    return max(map(len, txn)) <= 1 and Txn not in map(type, parts) and not keeps


def _is_harmless(write: Put | Txn) -> bool:
    if isinstance(write, Put):
        return not write.ignore_value
    spans = (each.range_end for each in _parts((write,)) if not isinstance(each, Put | Txn))
    return _is_light(write) and not any(spans)


def _memory(write: Put | Txn) -> int:
    parts = list(_parts((write,)))
    texts = (text for each in parts for text in each if isinstance(text, bytes))
    return _PART_BYTES * len(parts) + sum(map(len, texts))


def _cost(op: Operation) -> int:
    if isinstance(op, Txn):
        return max(sum(map(_cost, branch)) for branch in (op.success, op.failure))
    fixed = limits.KEY_COST_BYTES + limits.VERSION_COST_BYTES
    return fixed + 2 * len(op.key) + len(op.value) if isinstance(op, Put) else 0
