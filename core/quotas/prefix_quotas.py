"""Judges writes by the limits on prefixes, and keeps the counts that this takes.

The rule (INV-PREFIX-LIMIT): a member refuses a put if the live bytes below a limited prefix of its
key have reached the limit, and the put creates the key or adds more than `GROWTH_BYTES_MAX` to its
value. Like the quota, it is judged before the proposal, at the state that the member has applied:
the log and its application stay those of every release. Near the quota `shared_limit` lowers the
limit of each resource, so that together they cannot fill it.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter

from core.model.errors import RESOURCE_EXHAUSTED, Failure
from core.model.incremental import IncrementalJob, Steps
from core.model.operations import (
    Command,
    CompareResult,
    CompareTarget,
    Operation,
    Put,
    Txn,
    WriteSize,
)
from core.model.settings import NodeConfig
from core.mvcc.quota import put_cost
from core.mvcc.state import State
from core.mvcc.usage import history_bytes
from core.quotas.accounts import Account, Accounts, Cell
from core.quotas.counts import Counts
from core.quotas.limits import (
    CROWDED_PERCENT,
    UNLIMITED_BYTES,
    Limits,
    limits_in_force,
    shared_limit,
    size_text,
)
from core.quotas.report import Report
from core.quotas.reporting import SLICE_ROWS, report_of

GROWTH_BYTES_MAX = 1024
"""Kubernetes begins a deletion by adding a timestamp, finalizers and conditions to the object."""
RECOUNT_CHANGES_MIN = 100_000
"""A full table is made anew after so many changes, or one for each key if that is more."""

_room_bytes = attrgetter("room_bytes")


class PrefixQuotas:
    """The limits and the counts of one member. Owned by the node."""

    def __init__(self, state: State, config: NodeConfig) -> None:
        self.due_at = 0
        """`work` has something to do once the state's `change_count` reaches this number."""
        self.judges_from_bytes = 0
        """While the state's `resident_bytes` are below this, no limit refuses anything."""
        self.limits: Limits = limits_in_force(config, state.management)
        self.refusals = 0
        """Writes that this member has refused for a limit."""
        self.refused_prefix = ""
        """That of the last one."""
        self._state = state
        self._config = config
        self._management = state.management
        self._counts = Counts(state, Accounts(self.limits))
        self._recount: Counts | None = None
        """Counts that replace `_counts` once they are complete."""
        self._lacks_accounts = False
        """Whether a limit has a prefix that the newest counts do not know."""
        self._room_bytes = 0
        """No account had less room when the counts last followed the log."""
        self._measured_at = 0
        self._measure_all()
        self._follow()

    # Judging.

    def refusing(self, command: Command) -> Account | None:
        """Return the account whose limit refuses a command, which has no user; else None."""
        if not isinstance(command, Put | Txn):
            return None
        if not (keys := list(growing_keys(self._state, command))):
            return None
        if self._state.resident_bytes >= self.judges_from_bytes:
            self._follow()
        if self._state.resident_bytes < self.judges_from_bytes and self._room_bytes > 0:
            return None
        cells, shared_bytes = map(self._counts.accounts.cell_of, keys), self._shared_limit()
        return next(filter(None, (self._full(cell, shared_bytes, {}) for cell in cells)), None)

    def refuse(self, command: Command) -> Failure | None:
        """Return the error for a command that a limit refuses, and count it; else None."""
        if (account := self.refusing(command)) is None:
            return None
        account.refused += 1
        self.refusals += 1
        self.refused_prefix = _printable(account.prefix)
        return _failure(account, "has reached", self.limits, self._shared_limit())

    def refusal_of_all(self, sizes: Sequence[WriteSize]) -> Failure | None:
        """Return the error if a limit would refuse one of these writes, done one by one."""
        if not any(self.limits):
            return None
        self._follow()
        live, live_bytes = self._state.index.live, self._live_bytes()
        added, written = Counter[Account](), dict[bytes, int | None]()
        for key, size in sizes:
            was = written.get(key, live[key].value_size if key in live else None)
            cell = self._counts.accounts.cell_of(key)
            if size is not None and _grows(was, size):
                shared_bytes = shared_limit(live_bytes, self._config.quota_bytes)
                if (full := self._full(cell, shared_bytes, added)) is not None:
                    return _failure(full, "would pass", self.limits, shared_bytes)
            written[key] = size
            grown_bytes = _held_bytes(key, size) - _held_bytes(key, was)
            live_bytes += grown_bytes
            for account in cell.accounts:
                added[account] += grown_bytes
        return None

    def _full(self, cell: Cell, shared_bytes: int, added: Mapping[Account, int]) -> Account | None:
        """Return the narrowest account that refuses a cell's keys, with `added` bytes more."""
        for each in cell.guards:
            live_bytes = each.live_bytes + added.get(each, 0)
            if live_bytes >= each.limit_bytes or (
                live_bytes >= shared_bytes and self.limits.is_sharing(each.resource)
            ):
                return each
        return None

    def _shared_limit(self) -> int:
        return shared_limit(self._live_bytes(), self._config.quota_bytes)

    def _live_bytes(self) -> int:
        return self._state.resident_bytes - history_bytes(self._state)

    # What the node tells.

    def on_freed(self) -> None:
        """Note that a compaction or a lease's end lowered `resident_bytes`: that hides growth."""
        if any(self.limits):
            self.judges_from_bytes = 0

    def on_settings(self) -> None:
        """Take over the limits of the table `settings`, which may have changed."""
        if self._management is self._state.management:
            return
        self._management = self._state.management
        limits = limits_in_force(self._config, self._management)
        if limits == self.limits:
            return
        self.limits = limits
        for counts in filter(None, (self._counts, self._recount)):
            counts.accounts.set_limits(limits)
        known = (self._recount or self._counts).accounts.prefixes
        self._lacks_accounts = not limits.by_prefix.keys() <= known.keys()
        self._measure_all()
        self.judges_from_bytes = self.due_at = 0

    def on_installed(self, state: State) -> None:
        """Count a snapshot's state instead."""
        self._state, self._management = state, state.management
        self.limits = limits_in_force(self._config, state.management)
        self._counts, self._recount = self._new_counts(), None
        self._measure_all()
        self._follow()

    def tick(self) -> None:
        """Learn of room that deletions have made: `_follow` only ever lowers the bound."""
        if any(self.limits) and self._measured_at != self._state.change_count:
            self._measure_all()

    # Counting.

    @property
    def needs_compacted(self) -> bool:
        """Whether the counts have yet to follow a compaction, so that nothing may be freed."""
        return any(each.needs_compacted for each in (self._counts, self._recount) if each)

    @property
    def is_complete(self) -> bool:
        """Whether all keys are counted for all limits, apart from the newest changes."""
        return self._counts.is_complete and not (self._recount or self._lacks_accounts)

    def work(self) -> None:
        """Do one slice of counting."""
        self._follow()
        if self._counts.is_current and (self._lacks_accounts or self._is_table_outdated()):
            self._recount = self._new_counts()
        if (recount := self._recount) is None:
            return
        recount.step()
        self.due_at = 0
        if recount.is_complete and recount.is_current:
            for old, new in _pairs(self._counts.accounts, recount.accounts):
                new.refused = old.refused
            self._counts, self._recount = recount, None
            self._measure_all()
            self._follow()

    @property
    def is_report_short(self) -> bool:
        """Whether `report` takes no longer than a slice or two."""
        return len(self._counts.accounts.cells) + len(self.limits.by_prefix) < SLICE_ROWS

    def report(self) -> Report:
        """Return the result of `reporting` at once. Cost O(resources + limits), and a slice."""
        return IncrementalJob(self.reporting()).whole()

    def reporting(self) -> Steps[Report]:
        """Return the counts and the use of each limit; each is as it is at its turn."""
        self.work()
        return report_of(
            self._counts.accounts,
            self.limits,
            is_complete=self.is_complete,
            shared_bytes=self._shared_limit(),
        )

    def _follow(self) -> None:
        """Do a slice of the counts in use, and say when they need the next one."""
        counts = self._counts
        self._room_bytes = min(self._room_bytes, counts.step())
        self.due_at = 0 if self._recount or self._lacks_accounts else counts.due_at
        # Live bytes grow no faster than the whole account, unless something is freed.
        is_known = counts.is_current or not any(self.limits)
        room_bytes = self._room_bytes
        if self.limits.add_up:
            crowded_bytes = self._config.quota_bytes * CROWDED_PERCENT // 100
            room_bytes = min(room_bytes, crowded_bytes - self._live_bytes())
        self.judges_from_bytes = self._state.resident_bytes + room_bytes if is_known else 0

    def _measure_all(self) -> None:
        each_resource = self.limits.each_resource
        # A resource without keys has no account yet.
        new_bytes = UNLIMITED_BYTES if each_resource is None else each_resource.size_bytes
        self._room_bytes = min([new_bytes, *map(_room_bytes, self._counts.accounts.all())])
        self._measured_at = self._state.change_count

    def _is_table_outdated(self) -> bool:
        """Whether resources found no room in the table, from which others may have gone."""
        counts, state = self._counts, self._state
        changes_min = max(RECOUNT_CHANGES_MIN, state.index.key_count)
        is_due = self._recount is None and state.change_count - counts.began_at >= changes_min
        return is_due and bool(counts.accounts.others.cells)

    def _new_counts(self) -> Counts:
        """Begin counts for the present limits, which continue the numbers of writes."""
        before, accounts = self._counts.accounts, Accounts(self.limits)
        is_crowded = bool(before.others.cells)
        for account in before.resources.values():
            if account.resource is not None and (account.live_bytes or not is_crowded):
                accounts.of_resource(account.resource)
        for old, new in _pairs(before, accounts):
            new.earlier, new.refused = old.written(), old.refused
        self._lacks_accounts = False
        return Counts(self._state, accounts)


def _pairs(old: Accounts, new: Accounts) -> Iterator[tuple[Account, Account]]:
    """Yield the accounts that both tables have."""
    yield old.others, new.others
    for before, after in ((old.prefixes, new.prefixes), (old.resources, new.resources)):
        yield from ((before[prefix], each) for prefix, each in after.items() if prefix in before)


def growing_keys(state: State, op: Operation) -> Iterator[bytes]:
    """Yield the keys that an operation may create, or make much larger."""
    if type(op) is Txn:
        for inner in op.failure if _is_outdated(state, op) else op.success + op.failure:
            yield from growing_keys(state, inner)
    elif type(op) is Put and not op.ignore_value:
        live = state.index.live.get(op.key)
        if _grows(None if live is None else live.value_size, len(op.value)):
            yield op.key


def _grows(was_bytes: int | None, value_bytes: int) -> bool:
    return was_bytes is None or value_bytes - was_bytes > GROWTH_BYTES_MAX


def _held_bytes(key: bytes, value_bytes: int | None) -> int:
    return 0 if value_bytes is None else put_cost(key, value_bytes)


def _is_outdated(state: State, txn: Txn) -> bool:
    """Whether a transaction expects a version that is replaced or deleted, so it cannot succeed.

    Its client must get that answer: an update of a deleted object is not a creation.
    """
    for result, target, key, range_end, operand in txn.compares:
        is_guard = result == CompareResult.EQUAL and target == CompareTarget.MOD and not range_end
        if is_guard and isinstance(operand, int) and 0 < operand <= state.revision:
            live = state.index.live.get(key)
            if live is None or live.mod != operand:
                return True
    return False


def _failure(account: Account, verb: str, limits: Limits, shared_bytes: int) -> Failure:
    """Return the error for an account's own limit, or for the shared one if that is lower."""
    prefix = _printable(account.prefix)
    if account.limit_bytes < shared_bytes or not limits.is_sharing(account.resource):
        rest = (
            f"{size_text(account.limit_bytes)}: delete objects below it, or raise the limit: "
            f"trine quota set {_quoted(prefix)} SIZE"
        )
    else:
        rest = (
            f"{size_text(shared_bytes)}, which is lowered while objects fill {CROWDED_PERCENT}% of "
            "the quota: delete some (see trine top), or raise --quota-backend-bytes"
        )
    return Failure(RESOURCE_EXHAUSTED, f"trine: {prefix} {verb} its limit of {rest}")


def _printable(prefix: bytes) -> str:
    # A resource's prefix begins with what any client may have written.
    text = prefix.decode(errors="backslashreplace")
    return text if text.isprintable() else ascii(text)[1:-1]


def _quoted(prefix: str) -> str:
    """Return a prefix as one word of a shell."""
    if all(each.isalnum() or each in "/._-:" for each in prefix):
        return prefix
    return "'" + prefix.replace("'", "'\\''") + "'"
