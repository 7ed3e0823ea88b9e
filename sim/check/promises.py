"""Checks of other guarantees: availability after faults, correct errors, caches, equal hashes.

Each function checks one guarantee in one pass over the history.
"""

from sim.check import shape
from sim.check.guarantees import Found
from sim.check.settings import Bounds
from sim.check.timeline import Timeline
from sim.check.verdict import Side, seconds
from sim.check.wording import side
from sim.histories.history import NEVER_US, Call, Fault, History
from sim.histories.ops import Admin, AdminDone, Auth, Delete, Failed, Put, Range, Txn, Unknown

SAYS_SOMETHING = shape.OF_THE_DATA | shape.OF_THE_SHAPE | shape.OF_THE_USER | {shape.NO_SPACE}
"""Errors that are valid answers: they show that the cluster works."""
NO_QUOTA = 1 << 40
"""The quota of runs that do not test quotas."""
LOSSES = frozenset(
    {"disk_lost", "copy_put_back", "journal_left", "begun_alone", "first_copy_put_back"}
)
"""Faults that last until their member is restored."""


def judge_answers(history: History, bounds: Bounds, found: Found) -> None:
    """Check that after all faults and an election, every operation is answered in time."""
    if history.healed_us == NEVER_US:
        return
    moved_us = [
        call.invoked_us
        for call in history.calls
        if isinstance(call.op, Admin) and call.op.what == "move_leader"
    ]
    quiet_us = max([history.healed_us, *moved_us]) + bounds.elect_us
    for call in [each for each in history.calls if each[4] >= quiet_us]:
        if isinstance(call.op, Admin | Auth):
            continue
        result = call.result
        healed = Side(f"all faults healed at {seconds(history.healed_us)} s", "no fault since")
        if isinstance(result, Unknown):
            # The cluster gave up on the request, or the client waited long enough.
            given_up = result.text.startswith("etcdserver:")
            if given_up or call.invoked_us + bounds.answer_us <= history.ended_us:
                why = "it was not answered, although all faults had ended"
                found.add("liveness/unanswered", why, (healed, side(call)), call.invoked_us)
        elif isinstance(result, Failed) and not _says_something(result.text):
            why = f"it was refused, although all faults had ended: {result.text}"
            found.add("liveness/refused", why, (healed, side(call)), call.returned_us)
        elif call.returned_us - call.invoked_us > bounds.answer_us:
            why = f"its answer took {seconds(call.returned_us - call.invoked_us)} s"
            found.add("liveness/slow", why, (healed, side(call)), call.returned_us)


def _says_something(error: str) -> bool:
    return error in SAYS_SOMETHING or shape.AT_A_LIMIT in error


def judge_strength(history: History, bounds: Bounds, found: Found) -> None:
    """Check that a member that lost its disk or older data is restored soon after the faults."""
    if history.healed_us == NEVER_US:
        return
    lacking: dict[tuple[str, tuple[int, ...]], Fault] = {}
    for fault in history.faults:
        if fault.what in LOSSES:
            if fault.on:
                lacking[fault.what, fault.members] = fault
            else:
                lacking.pop((fault.what, fault.members), None)
    for fault in lacking.values():
        if history.ended_us - max(fault.time_us, history.healed_us) >= bounds.whole_us:
            member = ", ".join(f"member {number}" for number in fault.members)
            lost = Side(f"{member}, {fault.what} at {seconds(fault.time_us)} s", "it lost its log")
            end = Side(
                f"the cluster at {seconds(history.ended_us)} s", "it still lacks its log or vote"
            )
            why = "it did not get its log and vote back, although the others were a quorum"
            found.add("liveness/not-whole", why, (lost, end), fault.time_us)


def judge_space(history: History, found: Found) -> None:
    """Check that no write fails with NOSPACE while faults have affected only a minority."""
    until_us = _spacious_until_us(history)
    for call in history.calls:
        result = call.result
        if isinstance(call.op, Admin):
            continue  # A member defragments on its own disk: without room there it must refuse.
        if type(result) is Failed and result.text == shape.NO_SPACE and call.returned_us < until_us:
            whole = Side("a quorum of the members", "no fault until then")
            why = "it was refused with NOSPACE, although a quorum had space"
            found.add("liveness/no-space", why, (whole, side(call)), call.returned_us)


def _spacious_until_us(history: History) -> int:
    """Return the time until which a quorum certainly had space; 0 if the history does not tell.

    A small quota of one member counts as a fault of all, because the data that it limits is
    replicated.
    """
    options = history.facts.get("options")
    if not isinstance(options, dict) or options.get("engine") not in ("raft", "pysyncobj"):
        return 0
    members = options.get("members")
    has_no_quota = options.get("quota_bytes") == NO_QUOTA
    if not isinstance(members, int) or options.get("voters") or not has_no_quota:
        return 0
    ends_us = [
        call.invoked_us
        for call in history.calls
        if isinstance(call.op, Admin) and call.op.what.startswith("member_")
    ]
    touched: set[int] = set()
    for fault in history.faults:
        affects_all = not fault.members or fault.what == "small_quota"
        touched.update(range(members) if affects_all else fault.members)
        if len(touched) > (members - 1) // 2:
            ends_us.append(fault.time_us)
            break
    return min(ends_us, default=NEVER_US)


def judge_shapes(history: History, found: Found) -> None:
    """Check that invalid requests, and no others, fail with the right error."""
    # Most requests only need keys that are not empty.
    doubtful = [
        call
        for call in history.calls
        if type(call[3]) in (Txn, Put) or type(call[6]) is Failed or call[3][:1] == ("",)
    ]
    for call in doubtful:
        op, result = call.op, call.result
        if isinstance(result, Unknown):
            continue
        if isinstance(result, Failed):
            # etcd checks the request itself first.
            due = shape.refused(op)
            is_judged = result.text in shape.OF_THE_SHAPE or (
                due and result.text in shape.OF_THE_DATA
            )
            if is_judged and due != result.text:
                why = f"the correct error is: {due or 'none'}"
                found.add("linear/wrong-refusal", why, (side(call),), call.returned_us)
        elif isinstance(op, Txn | Put | Delete | Range) and shape.refused(op):
            why = f"it must fail with: {shape.refused(op)}"
            found.add("linear/misshapen-accepted", why, (side(call),), call.returned_us)


def judge_caches(history: History, timeline: Timeline, bounds: Bounds, found: Found) -> None:
    """Check that an informer's cache equals the store at its revision, which must be recent."""
    for cache in history.caches:
        name = f"informer of process {cache.process}, at revision {cache.rev}"
        if cache.rev > timeline.head:
            why = f"revision {cache.rev} never existed; the newest is {timeline.head}"
            sides = (Side(name, f"{len(cache.objects)} objects"),)
            found.add("watch/informer-cache", why, sides, cache.time_us)
            continue
        rev = cache.rev
        if history.healed_us != NEVER_US and cache.time_us >= history.healed_us + bounds.watch_us:
            rev = max(rev, timeline.surely(cache.time_us - bounds.watch_us))
        held = dict(((key, (mod, value)) for key, mod, value in cache.objects))
        due = {kv.key: (kv.mod, kv.value) for kv in timeline.model.at(cache.key, cache.end, rev)}
        for key in sorted(held.keys() | due.keys()):
            if held.get(key) != due.get(key):
                saw = f"{key}: {_object(held.get(key))}"
                why = f"{key} is {_object(due.get(key))} at revision {rev}"
                mod = (due.get(key) or held[key])[0]
                writer = timeline.writers[mod] if mod <= timeline.head else None
                maker = Side(f"revision {mod}", "") if writer is None else side(writer)
                found.add("watch/informer-cache", why, (maker, Side(name, saw)), cache.time_us)
                break


def judge_hashes(history: History, found: Found) -> None:
    """Check that hashes of the same revision and compact revision are equal on all members."""
    first: dict[tuple[int, ...], tuple[int, Call]] = {}
    for call in [each for each in history.calls if type(each[3]) is Admin]:
        if not isinstance(call.op, Admin) or not isinstance(call.result, AdminDone):
            continue
        facts = dict(call.result.facts)
        if call.op.what != "hash" or "hash" not in facts:
            continue
        # etcd before 3.6 does not return the revision of the hash: it is that of the header.
        key = (facts.get("hash_revision") or call.result.rev, facts.get("compacted", 0))
        hashed, other = first.setdefault(key, (facts["hash"], call))
        if hashed != facts["hash"]:
            why = f"at revision {key[0]}, compacted at {key[1]}: {hashed} and {facts['hash']}"
            sides = (_hashed(other), _hashed(call))
            found.add("convergence/hash", why, sides, call.returned_us)


def _hashed(call: Call) -> Side:
    result = call.result
    assert isinstance(result, AdminDone)
    told = ", ".join(f"{name} {value}" for name, value in result.facts)
    return side(call)._replace(saw=told)


def _object(held: tuple[int, str] | None) -> str:
    return "absent" if held is None else f"{held[1]!r:.40} @{held[0]}"
