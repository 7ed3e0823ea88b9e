"""INV-COUNTS-EXACT and INV-PREFIX-LIMIT: counts and refusals against a full count of the state.

Of the core's quotas it uses only `resource_of` and the sizes of the limits. Each check reads all
keys.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from core.apply.machine import plain
from core.events.effects import Effect, Propose, Reply
from core.events.inputs import CommandReceived, Committed, Input
from core.model.errors import Failure
from core.model.limits import KEY_COST_BYTES, LEASE_COST_BYTES, VERSION_COST_BYTES
from core.model.operations import Command, CompareResult, CompareTarget, Operation, Put, Txn
from core.mvcc.state import State
from core.node import Node
from core.quotas.limits import UNLIMITED, bytes_of, stored_limits
from core.quotas.report import Count, Report
from core.quotas.resources import resource_of
from sim.check.shape import AT_A_LIMIT

_VITAL: Final = ("leases", "masterleases", "namespaces", "nodes", "peerserverleases")
_GROWTH_BYTES: Final = 1024
_MOD_EQUALS: Final = CompareResult.EQUAL, CompareTarget.MOD, b""
_COUNT_EVERY: Final = 16
"""Not after each pack: a report lets the counts catch up, which a verdict must do by itself."""


class PrefixRules:
    """The rules for one life of a member. Its methods yield an invariant and what is wrong."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._asked: dict[int, CommandReceived] = {}
        """By the `id` of their tokens."""

    def stepped(self, given: Input, effects: Sequence[Effect]) -> Iterator[tuple[str, str]]:
        """Check the verdicts of a step, which leaves the state at which they were made."""
        if type(given) is CommandReceived:
            self._asked[id(given.token)] = given
        for effect in effects if self._node.quotas.is_complete else ():
            if words := self._misjudged(given, effect):
                yield "INV-PREFIX-LIMIT", words
        if type(given) is Committed and not given.log_index % _COUNT_EVERY:
            yield from self.counted()

    def counted(self) -> Iterator[tuple[str, str]]:
        """Check the counts."""
        if (report := self._node.quotas.report()).is_complete:
            yield from (("INV-COUNTS-EXACT", words) for words in count_faults(self._node, report))

    def _misjudged(self, given: Input, effect: Effect) -> str:
        if type(effect) is Propose and (full := full_prefixes(self._node, plain(effect.command))):
            return f"admits {effect.command!r:.200}, although {min(full)!r} is at its limit"
        if type(effect) is not Reply or (asked := self._asked.pop(id(effect.token), None)) is None:
            return ""
        if type(effect.answer) is not Failure or not (prefix := refused_prefix(effect.answer.text)):
            return ""
        if asked is given:
            return "refuses a write for a limit without a linearizable read"
        if prefix not in full_prefixes(self._node, plain(asked.command)):
            return f"refuses {asked.command!r:.200} for the limit of {prefix!r}"
        return ""


def free_bytes(node: Node) -> int:
    """Return what a member's quota would have left after a compaction at the newest revision."""
    state = node.state
    held = full_count(state, state.index.live).live_bytes + len(state.leases) * LEASE_COST_BYTES
    newest = {change.key: change for change in state.changes.at(state.revision)}
    buried = [each for each in newest.values() if each.is_tombstone]
    held += sum(len(each.framed) + VERSION_COST_BYTES for each in buried)
    return node.config.quota_bytes - held


def full_count(state: State, keys: Iterable[bytes]) -> Count:
    """Return the count of these keys, without writes. Compacted versions may still be held."""
    live_keys = live_bytes = old_versions = old_bytes = 0
    for key in keys:
        versions = state.index.all_versions(key)
        for version, successor in zip(versions, [*versions[1:], None], strict=False):
            size = len(version.framed) + VERSION_COST_BYTES
            is_replaced = successor is not None and successor.mod <= state.compact_revision
            if successor is None and version.version:
                live_keys, live_bytes = live_keys + 1, live_bytes + size + len(key) + KEY_COST_BYTES
            elif not is_replaced and (version.version or version.mod >= state.compact_revision):
                old_versions, old_bytes = old_versions + 1, old_bytes + size
    return Count(live_keys, live_bytes, old_versions, old_bytes)


def count_faults(node: Node, report: Report) -> Iterator[str]:
    """Yield where a member's report, taken with no counting left, differs from a full count."""
    state = node.state
    keys = state.index.live.keys() | state.index.history.keys()
    grouped: dict[bytes | None, list[bytes]] = {None: [], **{each: [] for each in report.resources}}
    for key in keys:
        prefix = resource_of(key).prefix
        grouped[prefix if prefix in report.resources else None].append(key)
    rows = [
        ("other resources" if prefix is None else f"resource {prefix!r}",
         report.others if prefix is None else report.resources[prefix], own)
        for prefix, own in grouped.items()
    ]  # fmt: skip
    for use in report.limits:
        below = [key for key in keys if key.startswith(use.prefix)]
        own = grouped[use.prefix] if use.is_each_resource else below
        rows.append((f"the limit of {use.prefix!r}", use.count, own))
    for name, count, own in rows:
        if count[:4] != (due := full_count(state, own))[:4]:
            yield f"counts (keys, bytes, old versions, bytes) {count[:4]} for {name}, not {due[:4]}"


def full_prefixes(node: Node, command: Command) -> set[bytes]:
    """Return the limited prefixes that must refuse a command, which has no user."""
    state, config = node.state, node.config
    sizes = dict(config.limits) | stored_limits(state.management)
    if not (sizes and isinstance(command, Put | Txn)):
        return set()
    found: set[bytes] = set()
    for key in _growing(state, command):
        resource = resource_of(key)
        for prefix, size in ((text.encode(), size) for text, size in sizes.items()):
            if not prefix:
                applies = resource.name not in ("", *_VITAL)
                applies = applies and resource.prefix.decode() not in sizes
                keys = [each for each in state.index.live if resource_of(each) == resource]
            else:
                is_spared = resource.name in _VITAL and len(prefix) < len(resource.prefix)
                applies = key.startswith(prefix) and not is_spared
                keys = [each for each in state.index.live if each.startswith(prefix)]
            is_full = full_count(state, keys).live_bytes >= bytes_of(size, config.quota_bytes)
            if applies and size != UNLIMITED and is_full:
                found.add(prefix or resource.prefix)
            if not prefix and size != UNLIMITED and resource.name not in ("", *_VITAL):
                is_exempt = sizes.get(resource.prefix.decode()) == UNLIMITED
                if not is_exempt and _is_crowding(node, keys):
                    found.add(resource.prefix)
    return found


def refused_prefix(text: str) -> bytes | None:
    """Return the prefix that an error names; None if it is not the refusal of a limit."""
    prefix, found, _ = text.removeprefix("trine: ").partition(AT_A_LIMIT)
    return prefix.encode() if found else None


def _is_crowding(node: Node, keys: Iterable[bytes]) -> bool:
    """Whether 80 % of the quota are used, and these keys would not fit once more below 90 %."""
    quota_bytes = node.config.quota_bytes
    used_bytes = quota_bytes - free_bytes(node)
    again_bytes = used_bytes + full_count(node.state, keys).live_bytes
    return used_bytes >= quota_bytes * 8 // 10 and again_bytes >= quota_bytes * 9 // 10


def _growing(state: State, op: Operation) -> Iterator[bytes]:
    live = state.index.live
    if type(op) is Put and not op.ignore_value:
        if op.key not in live or len(op.value) > len(live[op.key].value) + _GROWTH_BYTES:
            yield op.key
    elif type(op) is Txn:
        cannot_succeed = any(
            (each.result, each.target, each.range_end) == _MOD_EQUALS
            and each.operand in range(1, state.revision + 1)
            and (each.key not in live or live[each.key].mod != each.operand)
            for each in op.compares
        )
        for inner in (*(() if cannot_succeed else op.success), *op.failure):
            yield from _growing(state, inner)
