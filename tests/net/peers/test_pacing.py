"""A transfer gives way to clients whose latency has risen, and to nothing else."""

from bisect import bisect_left

from net.observe.metrics import DISK_US, Metrics
from net.peers.pacing import INTERVAL_MS, LEAD, Pacer, Served, Usual, served

MIB = 1 << 20


class Transfer:
    """A pacer, and the clients that it watches. Latencies are given as {ms: number of calls}."""

    def __init__(self, before: dict[int, int]) -> None:
        self._calls, self._logged_bytes = [0] * (len(DISK_US) + 1), 0
        self.pacer = Pacer(0, self._after(before), Usual())

    def _after(self, calls: dict[int, int]) -> Served:
        for took_ms, count in calls.items():
            self._calls[bisect_left(DISK_US, took_ms * 1000)] += count
        return Served([*self._calls], self._logged_bytes)

    def pauses(self, intervals: int, calls: dict[int, int], logged_bytes: int = 0) -> list[int]:
        """Return the pause after 1 MiB in each of some intervals."""
        found: list[int] = []
        for _ in range(intervals):
            self._logged_bytes += logged_bytes
            self.pacer.observe(self.pacer.observes_at_ms, self._after(calls))
            found.append(self.pacer.pause_ms(MIB))
        return found


def test_without_clients_and_with_quick_ones_there_is_no_pause() -> None:
    transfer = Transfer({1: 1000})
    assert transfer.pauses(2, {}) + transfer.pauses(2, {32: 99, 500: 1}) == [0] * 4
    assert transfer.pacer.observes_at_ms == 5 * INTERVAL_MS


def test_the_pause_doubles_up_to_a_limit_while_clients_suffer_and_shrinks_afterwards() -> None:
    transfer = Transfer({1: 1000})
    assert transfer.pauses(8, {1: 98, 33: 2}) == [1, 2, 4, 8, 16, 32, 32, 32]
    assert transfer.pauses(13, {1: 100}) == [24, 18, 13, 10, 7, 5, 4, 3, 2, 1, 1, 1, 0]


def test_a_slow_moment_that_leaves_the_p99_of_the_last_second_alone_causes_no_pause() -> None:
    transfer = Transfer({1: 1000})
    transfer.pauses(30, {1: 100})
    assert transfer.pauses(3, {1: 95, 500: 5}) == [0, 0, 1]


def test_clients_that_were_slow_before_may_become_twice_as_slow() -> None:
    transfer = Transfer({1: 90, 60: 10})
    assert transfer.pauses(2, {128: 100}) + transfer.pauses(2, {129: 100}) == [0, 0, 1, 2]


def test_a_transfer_that_does_not_outrun_the_log_never_pauses() -> None:
    transfer = Transfer({1: 1000})
    assert transfer.pauses(3, {500: 100}, logged_bytes=2 * MIB // LEAD) == [0, 0, 0]
    assert transfer.pauses(3, {500: 100}) == [0, 0, 32]


def test_the_calls_of_clients_to_the_data_are_what_counts() -> None:
    metrics = Metrics(wal_write_bytes=7)
    metrics.now.ms = 3
    for method in ("KV/Put", "KV/Txn", "KV/Range", "KV/DeleteRange", "Maintenance/Defragment"):
        metrics.rpc[f"/etcdserverpb.{method}"].ended(0, 0)
    metrics.readonly_txn.ended(0, 0)
    assert served(metrics) == Served([0, 0, 5] + [0] * 12, 7)
