"""Workload "kv": reads and writes with every field that etcd has, and at the borders of ranges.

Ranges of reads, deletions and comparisons hold one key, a prefix, all keys from one on, or nothing;
they often end at a key or just behind one. Reads are sorted, limited, and bounded by revisions that
keys really have. Puts keep the value or the lease of a key. Transactions are nested, and put such
operations into both branches.

Checked by: linear (every response whole), serializable, watch.
"""

from collections.abc import Iterator
from itertools import count
from typing import cast

from sim.histories.ops import (
    Compare,
    Delete,
    DeleteDone,
    Grant,
    GrantDone,
    Json,
    Kv,
    Put,
    PutDone,
    Range,
    RangeDone,
    Result,
    Txn,
    TxnDone,
    TxnOp,
    TxnResult,
)
from sim.plans.plan import Item
from sim.workloads import verbs
from sim.workloads.clients import Ask, Memory, Performance
from sim.workloads.draw import Draw, Intent, Workload, between, n

PREFIX = "z/"
"""No other workload's keys are behind these, so a range from one of them on has only its own."""
_END = verbs.prefix_end(PREFIX)
_ALL = "\0"
_DEEPEST = 2
_BOUNDS = ("min_mod", "max_mod", "min_create", "max_create")

_SLIPS = (-1, 0, 0, 1)
"""Distance of a bound or operand from what a key really has."""

Args = dict[str, Json]


# ---- what is drawn: the fields of a request, without those that have their defaults


def _key(draw: Draw) -> str:
    """Draw a key, seldom one just behind another or the prefix itself."""
    name = f"{PREFIX}{int(draw.random() * draw.keys)}"
    luck = draw.random()
    if luck < 0.85:
        return name
    return f"{name}\0" if luck < 0.95 else PREFIX


def _span(draw: Draw) -> Args:
    """Draw a key or a range. One in seven is empty."""
    key, other = _key(draw), _key(draw)
    luck = draw.random()
    if luck < 0.3:
        return {"key": key}
    if luck < 0.4:
        return {"key": key, "end": _ALL}
    if luck < 0.45:
        return {"key": _ALL, "end": _ALL}
    if luck < 0.6:
        return {"key": PREFIX, "end": _END}
    if luck < 0.68:
        return {"key": key, "end": f"{key}\0"}
    if luck < 0.75:
        return {"key": key, "end": key}
    return (
        {"key": min(key, other), "end": max(key, other)}
        if luck < 0.93
        else {"key": max(key, other), "end": min(key, other)}
    )


def _range(draw: Draw) -> Json:
    args = _span(draw)
    if draw.sets("revision", 0.3):
        args["back"] = draw.near(40)
    if draw.sets("limit", 0.5):
        args["limit"] = 1 + draw.near(5)
    if draw.sets("sort", 0.5):
        args["sort_order"] = draw.word(("none", "ascend", "descend"))
        args["sort_target"] = draw.word(("key", "version", "create", "mod", "value"))
    for name, share in (("serializable", 0.3), ("keys_only", 0.2), ("count_only", 0.2)):
        if draw.sets(name, share):
            args[name] = True
    if draw.sets("bounds", 0.4):
        args["like"] = _key(draw) if args["key"] in (_ALL, PREFIX) else args["key"]
        for name in _BOUNDS:
            if draw.random() < 0.4:
                args[name] = _SLIPS[draw.below(len(_SLIPS))]
    return args


def _put(draw: Draw) -> Json:
    args: Args = {"key": _key(draw)}
    if draw.sets("lease", 0.25):
        args["lease"] = draw.near(8)
    for name, share in (("prev_kv", 0.4), ("ignore_value", 0.15), ("ignore_lease", 0.2)):
        if draw.sets(name, share):
            args[name] = True
    if draw.random() < 0.1:
        args["both"] = True
    return args


def _delete(draw: Draw) -> Json:
    args = _span(draw)
    if args.get("end") == _ALL:
        args["end"] = _END
    if args["key"] == _ALL:
        args["key"] = PREFIX
    if draw.flag():
        args["prev_kv"] = True
    return args


def _clear(draw: Draw) -> Json:
    """Draw a deletion up to the end of the key space."""
    return {"key": _ALL if draw.random() < 0.3 else _key(draw), "end": _ALL, "prev_kv": draw.flag()}


def _compare(draw: Draw) -> Json:
    return {
        **_span(draw),
        "target": draw.word(("version", "create", "mod", "value", "lease")),
        "sign": draw.word(("=", "=", "!=", "<", ">")),
        "slip": _SLIPS[draw.below(len(_SLIPS))],
    }


def _txn(draw: Draw, depth: int = 0) -> Json:
    """Draw a transaction. Few have puts and deletions, which are refused for the same key."""
    luck = draw.random()
    kinds: tuple[str, ...] = ("range", "put", "delete")
    if luck < 0.25:
        kinds = ("range",)
    elif luck < 0.65:
        kinds = ("range", "put", "put")
    elif luck < 0.85:
        kinds = ("range", "delete")
    compares: list[Json] = [_compare(draw) for _ in range(draw.near(4))]
    return {
        "compare": compares,
        "then": _branch(draw, kinds, depth),
        "orelse": _branch(draw, kinds, depth),
    }


def _branch(draw: Draw, kinds: tuple[str, ...], depth: int) -> list[Json]:
    parts: list[Json] = []
    for _ in range(draw.below(4)):
        kind = "txn" if depth < _DEEPEST and draw.random() < 0.2 else draw.word(kinds)
        match kind:
            case "txn":
                parts.append({"txn": _txn(draw, depth + 1)})
            case "put":
                parts.append({"put": _put(draw)})
            case "delete":
                parts.append({"delete": _delete(draw)})
            case _:
                parts.append({"range": _range(draw)})
    return parts


# ---- requests, made of what was drawn and of what the client saw


def _range_of(args: Args, memory: Memory) -> Range:
    like = memory.kvs.get(str(args.get("like")))
    newest = memory.common.newest
    mod, create = (newest, newest) if like is None else (like.mod, like.create)
    bounds = {
        name: max(0, _whole(args[name]) + (mod if name.endswith("mod") else create))
        for name in _BOUNDS
        if name in args
    }
    return Range(
        str(args["key"]),
        str(args.get("end", "")),
        rev=verbs.past(memory, _whole(args["back"])) if "back" in args else 0,
        limit=_whole(args.get("limit", 0)),
        serializable=bool(args.get("serializable")),
        keys_only=bool(args.get("keys_only")),
        count_only=bool(args.get("count_only")),
        sort_order=str(args.get("sort_order", "none")),
        sort_target=str(args.get("sort_target", "key")),
        stream=False,
        **bounds,
    )


def _put_of(args: Args, memory: Memory, value: str) -> Put:
    """Return a put. With `both` it names a value or lease and also wants to keep the key's."""
    ignore_value, ignore_lease = bool(args.get("ignore_value")), bool(args.get("ignore_lease"))
    known, is_both = memory.common.leases, bool(args.get("both"))
    lease = known[-1 - _whole(args["lease"]) % len(known)] if known and "lease" in args else 0
    return Put(
        str(args["key"]),
        "" if ignore_value and not is_both else value,
        0 if ignore_lease and not is_both else lease,
        prev_kv=bool(args.get("prev_kv")),
        ignore_value=ignore_value,
        ignore_lease=ignore_lease,
    )


def _delete_of(args: Args) -> Delete:
    return Delete(str(args["key"]), str(args.get("end", "")), prev_kv=bool(args.get("prev_kv")))


def _compare_of(args: Args, memory: Memory) -> Compare:
    """Return a comparison with what the client saw last of the key, or with something close."""
    key, target, slip = str(args["key"]), str(args["target"]), _whole(args["slip"])
    kv = memory.kvs.get(key, Kv(key, "", 0, 0, 0))
    operand: int | str = getattr(kv, target)
    if isinstance(operand, str):
        operand = operand[:-1] if slip < 0 else operand + "0" * slip
    else:
        operand += slip
    return Compare(key, target, str(args["sign"]), operand, str(args.get("end", "")))


def _txn_of(args: Args, memory: Memory, values: Iterator[str]) -> Txn:
    compares = tuple(_compare_of(each, memory) for each in _listed(args["compare"]))
    then, orelse = (
        tuple(_part_of(each, memory, values) for each in _listed(args[name]))
        for name in ("then", "orelse")
    )
    return Txn(compares, then, orelse)


def _part_of(part: Args, memory: Memory, values: Iterator[str]) -> TxnOp:
    ((kind, args),) = cast(dict[str, Args], part).items()
    match kind:
        case "txn":
            return _txn_of(args, memory, values)
        case "put":
            return _put_of(args, memory, next(values))
        case "delete":
            return _delete_of(args)
        case _:
            return _range_of(args, memory)


def _listed(value: Json) -> list[Args]:
    return cast(list[Args], value)


def _whole(value: Json) -> int:
    assert isinstance(value, int), "a number was drawn"
    return value


# ---- operations


def _args(item: Item) -> Args:
    args = item.args["ask"]
    assert isinstance(args, dict), f"{item.do}: ask must be an object"
    return args


def _ask(item: Item, memory: Memory, op: TxnOp) -> Performance:
    """Send an operation, and remember the versions that its result shows."""
    result = yield Ask(op, verbs.at(item, memory))
    _note(memory, op, cast(Result, result))


def _note(memory: Memory, op: TxnOp, result: Result | TxnResult) -> None:
    match op, result:
        case Range(keys_only=False), RangeDone(kvs=kvs):
            memory.kvs.update((kv.key, kv) for kv in kvs)
        case Put(), PutDone(rev=rev, prev=prev):
            old = prev or memory.kvs.get(op.key)
            create, version = (rev, 1) if old is None else (old.create, old.version + 1)
            memory.kvs[op.key] = Kv(op.key, op.value, create, rev, version, op.lease)
        case Delete(), DeleteDone():
            memory.kvs.pop(op.key, None)
        case Txn(), TxnDone(succeeded=succeeded, results=results):
            branch = op.then if succeeded else op.orelse
            for each, done in zip(branch, results, strict=False):
                _note(memory, each, done)
        case _:
            pass


def _do_range(item: Item, memory: Memory) -> Performance:
    yield from _ask(item, memory, _range_of(_args(item), memory))


def _do_put(item: Item, memory: Memory) -> Performance:
    yield from _ask(item, memory, _put_of(_args(item), memory, verbs.value(item, memory)))


def _do_delete(item: Item, memory: Memory) -> Performance:
    yield from _ask(item, memory, _delete_of(_args(item)))


def _do_txn(item: Item, memory: Memory) -> Performance:
    values = (f"{verbs.integer(item, 'n')}.{place}" for place in count())
    yield from _ask(item, memory, _txn_of(_args(item), memory, values))


def _grant(item: Item, memory: Memory) -> Performance:
    """Grant a lease for the puts. It is not renewed."""
    lease = verbs.integer(item, "n")
    result = yield Ask(Grant(lease, verbs.integer(item, "ttl_s")), verbs.at(item, memory))
    if isinstance(result, GrantDone):
        memory.common.leases.append(lease)


CLEAR = "kv.clear"
"""The operation that may delete any key of the store."""

WORKLOAD = Workload(
    "kv",
    PREFIX,
    (
        Intent("kv.range", 34, _do_range, {"ask": _range}),
        Intent("kv.put", 26, _do_put, {"ask": _put, "n": n}),
        Intent("kv.delete", 8, _do_delete, {"ask": _delete}),
        Intent("kv.txn", 28, _do_txn, {"ask": _txn, "n": n}),
        Intent("kv.grant", 3, _grant, {"n": n, "ttl_s": between(3, 60)}),
        Intent(CLEAR, 1, _do_delete, {"ask": _clear}),
    ),
)
