"""Directed plans about members that lose, exchange or restore their data directories.

Each schedule is a plan without random items, and the outcome that it must have. All checks of
`sim.check` apply as for any other plan, and so do those of the simulated world, such as: a member
that lost its disk has its log and vote again at the end. `must` adds what only this schedule can
show.

    trine sim replay lost_disk_then_outage --tier 2 --html run.html

Members A, B and C are 0, 1 and 2. W is a write that must not be lost. A member with an empty disk,
an old copy or a cloned machine no longer has W, and the member beside it never had it. If these two
may elect a leader, W is lost.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from attrs import frozen

from sim.generation.generate import final_items
from sim.histories.history import Fault, History
from sim.histories.ops import Json, Op, Put, PutDone, Range, to_json
from sim.plans.plan import Item, Options, Plan
from sim.runs.run import Run

Must = Callable[[Run], Iterable[str]]

_UP_MS: Final = 2_500
"""Every cluster has a leader by then."""


def _nothing(_: Run) -> Iterable[str]:
    return ()


@frozen
class Schedule:
    """A directed plan with its expected outcome. `tiers`: the tiers that can perform its steps."""

    name: str
    steps: str
    end: str
    """The expected outcome."""
    items: tuple[Item, ...]
    options: Mapping[str, object]
    tiers: tuple[int, ...] = (1, 2)
    must: Must = _nothing

    def plan(self, seed: int = 1) -> Plan:
        """Return the plan. The seed changes election timeouts and delays, but no step."""
        given = {"members": 3, "engine": "raft", "clients": 4, "watchers": 1, "keys": 1}
        options = Options(**{**given, **self.options})  # type: ignore[arg-type]  # names of Options
        ordered = sorted(self.items, key=lambda item: item.time_ms)
        return Plan(seed, options, (*ordered, *final_items(options)))


def _fault(time_ms: int, name: str, **args: Json) -> Item:
    return Item(time_ms, "fault", 0, name, args)


def _ask(time_ms: int, op: Op, *, member: int = 0, client: int = 0) -> Item:
    return Item(time_ms, "client", client, "script.ask", {"op": to_json(op), "member": member})


def _put(time_ms: int, value: str, *, member: int = 0, client: int = 0) -> Item:
    return _ask(time_ms, Put("k", value), member=member, client=client)


def _crash(time_ms: int, member: int, down_ms: int) -> Item:
    return _fault(time_ms, "crash", member=member, down_ms=down_ms, survival="all")


def _acknowledged(*values: str) -> Must:
    """Return a check that all these values were written with an acknowledgement."""

    def judge(run: Run) -> Iterator[str]:
        done = {
            call.op.value
            for call in run.history.calls
            if isinstance(call.op, Put) and isinstance(call.result, PutDone)
        }
        for value in values:
            if value not in done:
                yield f"the write {value} was not acknowledged"

    return judge


def _all_of(*judges: Must) -> Must:
    def judge(run: Run) -> Iterator[str]:
        for each in judges:
            yield from each(run)

    return judge


def _marked(mark: str, words: str) -> Must:
    def judge(run: Run) -> Iterator[str]:
        if not run.marks.get(mark):
            yield words

    return judge


def _whole_before(what: str, other: str) -> Must:
    """Return a check that the loss caused by `what` was repaired before the fault `other` ended."""

    def judge(run: Run) -> Iterator[str]:
        back_us = _last(run.history, what, on=False)
        over_us = _last(run.history, other, on=False)
        if back_us is None or over_us is None or back_us > over_us:
            yield f"the loss by {what} was not repaired before {other} ended"

    return judge


def _last(history: History, what: str, *, on: bool) -> int | None:
    found: list[Fault] = [each for each in history.faults if each.what == what and each.on is on]
    return found[-1].time_us if found else None


_W_WITHOUT_C: Final = (
    _fault(_UP_MS, "transfer", member=0),
    _put(2_700, "V"),
    _fault(3_500, "isolate", member=2, ms=1_060),
    _put(4_000, "W"),
)
"""A leads, W is on A and B, and C lags: it is isolated until 4560 ms."""
_A_FALLS: Final = _crash(4_550, 0, 8_000)

_SCHEDULES: Final = (
    Schedule(
        "lost_disk_then_outage",
        "W on A and B; C lags; B's disk is lost and its unit starts it unchanged; A goes down",
        "C and the empty B elect no leader; A returns: W is there, and B votes again",
        (
            *_W_WITHOUT_C,
            _fault(4_500, "disk_lost", member=1, down_ms=200, always=False),
            _A_FALLS,
            _put(8_000, "X", member=2),
        ),
        {"duration_ms": 30_000},
        must=_acknowledged("W"),
    ),
    Schedule(
        "lost_disk_after_restarts",
        "W on A and B; C lags; C and A are started anew, as for an upgrade; the same as before",
        "the same",
        (
            *_W_WITHOUT_C,
            _crash(4_100, 2, 300),
            _crash(4_150, 0, 250),
            _fault(4_500, "disk_lost", member=1, down_ms=200, always=False),
            _A_FALLS,
            _put(8_000, "X", member=2),
        ),
        {"duration_ms": 30_000},
        must=_acknowledged("W"),
    ),
    Schedule(
        "restored_beside_an_old_directory",
        "A and B are restored from a snapshot with unchanged flags; C starts on its old directory, "
        "whose term is higher and whose log is longer",
        "C is refused, and what was written to A and B since stays",
        (
            _put(2_700, "V"),
            _fault(3_000, "restored", member=0, side=[0, 1], age_ms=6_000, down_ms=500),
            *(_fault(3_300 + 700 * n, "transfer", member=n % 3) for n in range(8)),
            _fault(9_000, "isolate", member=2, ms=5_000),
            _put(12_500, "W"),
            _put(17_000, "X", member=1),
        ),
        {"duration_ms": 22_000},
        tiers=(2,),
        must=_acknowledged("W", "X"),
    ),
    Schedule(
        "power_lost_behind_a_first_vote",
        "C meets B for the first time, votes for it, and loses power; A asks for C's vote next",
        "C votes once in a term",
        (
            *(_fault(0, "clog", **{"from": a, "to": b, "ms": 12_000}) for a, b in ((0, 1), (1, 0))),
            _crash(0, 2, 5_200),  # By then A and B have stopped waiting for each other.
            # With seed 1 the vote is sent at 5679 ms. The new leader does not reach C before A
            # does.
            _fault(5_685, "clog", **{"from": 1, "to": 2, "ms": 4_000}),
            _fault(5_686, "crash", member=2, down_ms=20, survival="none"),
            _put(14_000, "W", member=2),
        ),
        {"duration_ms": 17_000, "link_ms": 20},
        tiers=(1,),
        must=_acknowledged("W"),
    ),
    Schedule(
        "learner_with_old_progress",
        "B's disk is lost and B returns at once, while the leader still has B's old progress; A "
        "goes down as soon as B has its vote back",
        "B votes only once it has the log: B and C continue without A, and W is there",
        (
            _fault(_UP_MS, "transfer", member=0),
            _put(2_700, "V"),
            _fault(3_500, "disk_lost", member=1, down_ms=20, always=False),
            *(_put(4_000 + 100 * n, f"W{n}", member=2, client=n % 4) for n in range(150)),
            _fault(
                3_400, "crash_at_change", change="voter", ms=20_000, down_ms=6_000, survival="all"
            ),
        ),
        {"duration_ms": 30_000},
        must=_acknowledged("W0", "W149"),
    ),
    Schedule(
        "leader_dies_amid_a_replacement",
        "of five members B's disk is lost; the leader dies between the two entries that replace B",
        "the next leader completes the replacement: B votes before the old leader returns",
        (
            _fault(_UP_MS, "transfer", member=0),
            _put(2_700, "V"),
            _fault(3_500, "disk_lost", member=1, down_ms=200, always=False),
            _fault(
                3_400, "crash_at_change", change="learner", ms=20_000, down_ms=20_000,
                survival="all",
            ),
            _put(20_000, "W", member=3),
        ),
        {"duration_ms": 40_000, "members": 5},
        must=_all_of(_acknowledged("W"), _whole_before("disk_lost", "crash_at_change")),
    ),
    Schedule(
        "cloned_machine",
        "W on A and B; C lags; a clone of B's machine with an empty disk is in B's place; A goes "
        "down",
        "the clone is refused: C and it elect no leader; B returns, and W is there",
        (
            *_W_WITHOUT_C,
            _fault(4_500, "cloned", member=1, ms=4_000),
            _A_FALLS,
            _put(9_500, "X", member=2),
        ),
        {"duration_ms": 20_000},
        must=_acknowledged("W"),
    ),
    Schedule(
        "one_disk_of_two_lost",
        "of two voters one loses its disk; the survivor is recovered",
        "the survivor logs that `trine recover` is needed; after it W is there",
        (
            _put(2_700, "W"),
            _fault(4_000, "disk_lost", member=1, down_ms=200, always=True),
            _put(10_000, "X"),
            _fault(20_000, "recovered", member=0, down_ms=500),
            _put(24_000, "Y"),
        ),
        {"duration_ms": 28_000, "members": 2},
        tiers=(2,),
        must=_all_of(
            _acknowledged("W", "Y"),
            _marked("recovery was named", "the survivor did not name `trine recover`"),
        ),
    ),
    Schedule(
        "recovered_then_the_others_return",
        "B and C lose power; A is recovered to a cluster of one; B and C return much later",
        "A keeps its cluster, with the writes that it acknowledged meanwhile",
        (
            _fault(_UP_MS, "transfer", member=0),
            _put(2_700, "V"),
            _crash(4_000, 1, 16_000),
            _crash(4_000, 2, 16_000),
            _fault(8_000, "recovered", member=0, down_ms=500),
            _put(12_000, "W"),
            _put(24_000, "X"),
        ),
        {"duration_ms": 30_000},
        tiers=(2,),
        must=_acknowledged("W", "X"),
    ),
    Schedule(
        "old_copy_then_outage",
        "W on A and B; C lags; B's directory is put back from a copy made before B's last start; A "
        "goes down",
        "B and C elect no leader; A returns: W is there, and B votes again",
        (
            *_W_WITHOUT_C,
            _fault(2_100, "copy_put_back", member=1, age_ms=2_400, restarts=True, down_ms=200),
            _A_FALLS,
            _put(8_000, "X", member=2),
        ),
        {"duration_ms": 30_000},
        must=_acknowledged("W"),
    ),
    Schedule(
        "replaced_disk_returns",
        "B's disk is lost and B is whole again; W on A and B; C lags and loses power; B's first "
        "disk is found and put back; A goes down",
        "B and C elect no leader, though C has not applied the entry that replaced the disk; A "
        "returns: W is there",
        (
            _fault(_UP_MS, "transfer", member=0),
            _put(2_700, "V"),
            _fault(3_000, "copy_put_back", member=1, age_ms=19_000, restarts=False, down_ms=200),
            _fault(3_500, "disk_lost", member=1, down_ms=20, always=False),
            _fault(20_800, "transfer", member=0),
            _fault(21_000, "isolate", member=2, ms=1_060),
            _put(21_500, "W"),
            _crash(22_050, 0, 8_000),
            _fault(22_060, "crash", member=2, down_ms=100, survival="none"),
            _put(25_000, "X", member=2),
        ),
        {"duration_ms": 45_000},
        must=_acknowledged("W"),
    ),
    Schedule(
        "contradicted_member_returns",
        "C was down since the cluster was founded; W on A and B; B's disk is lost, A goes down, B "
        "and C elect a leader; A returns with W, which no other member can know of",
        "A keeps W and answers no client, until an operator gives its directory up",
        (
            # Each pair of founders first waits 5 s for the third.
            _crash(0, 2, 9_600),
            _put(8_000, "W"),
            _fault(9_500, "disk_lost", member=1, down_ms=200, always=True),
            _crash(9_550, 0, 13_000),
            _put(19_000, "X", member=2),
            *(_ask(22_600 + 150 * n, Range("k"), client=n % 2) for n in range(60)),
            *(_put(22_700 + 300 * n, f"Y{n}", member=2, client=2 + n % 2) for n in range(30)),
            _fault(32_000, "given_up", member=0),
        ),
        {"duration_ms": 44_000},
        must=_acknowledged("X"),
    ),
    Schedule(
        "two_disks_of_five_lost",
        "of five members two lose their disks at once, and the leader is killed",
        "three continue, and all five vote again without an operator's command",
        (
            _fault(_UP_MS, "transfer", member=0),
            _put(2_700, "V"),
            _fault(3_500, "disk_lost", member=1, down_ms=200, always=False),
            _fault(3_500, "disk_lost", member=2, down_ms=200, always=False),
            _crash(3_550, 0, 1_000),
            _put(9_000, "W", member=3),
        ),
        {"duration_ms": 35_000, "members": 5},
        must=_acknowledged("W"),
    ),
)  # fmt: skip

SCHEDULES: Final[Mapping[str, Schedule]] = {each.name: each for each in _SCHEDULES}
