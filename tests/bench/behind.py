"""How long a follower needs to catch up, and what that costs the members that serve meanwhile.

`python -m tests.bench.behind`. The follower has missed writes, or is new and empty. It has caught
up when it has applied what the leader had applied at its start. Whether it gets the log or a
snapshot is the servers' choice, and the bench reports which. Meanwhile the bench asks the follower
for its status. A member that answers this within an election timeout also answers its leader in
time, since one loop does both.
"""

import statistics
import threading
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any  # click hands the options over untyped, and protobuf has no common type

import click
import grpc
from attrs import define, evolve, field

from net.pb import rpc_pb2 as pb
from tests.bench.cluster import Company, serving
from tests.bench.generator import GeneratorFailed, Sample
from tests.bench.run import Bench, run_command, say, shared_options
from tests.bench.servers import Kind, Server, settle_all

RECEIVED = "etcd_network_snapshot_receive_success"
LOOK_S = 0.02
CAUGHT_UP_S = 600.0
MISSED_WRITES_A_S_MIN = 2_000
BIG_VALUE = 4096
LOAD = {"connections": 4, "streams": 4, "value": 512, "keys": 1000, "warmup": 0.0}
LOADED_PREFIX = "/registry/loaded/"
WINDOW_S = 2.0
CHANGED_S = 30.0
AGAIN = [("grpc.initial_reconnect_backoff_ms", 50), ("grpc.max_reconnect_backoff_ms", 50)]


@define
class Probe:
    """Asks one member for its revision; reading all metrics took 2 % of the member's time."""

    server: Server
    worst_s: float = 0.0
    """The longest time that it took to answer, counted from its first answer on."""
    _has_answered: bool = field(default=False, init=False)
    _channel: grpc.Channel = field(init=False)

    def __attrs_post_init__(self) -> None:
        address = f"127.0.0.1:{self.server.place.client_port}"
        self._channel = grpc.insecure_channel(address, options=AGAIN)

    def revision(self) -> int:
        """Return the member's revision; 0 if it does not answer."""
        ask = self._channel.unary_unary(
            "/etcdserverpb.Maintenance/Status",
            request_serializer=pb.StatusRequest.SerializeToString,
            response_deserializer=pb.StatusResponse.FromString,
        )
        began = time.monotonic()
        try:
            found = ask(pb.StatusRequest(), timeout=10).header.revision
        except grpc.RpcError:
            found = 0
        if self._has_answered:
            self.worst_s = max(self.worst_s, time.monotonic() - began)
        self._has_answered |= found > 0
        return found

    def close(self) -> None:
        """Close the connection."""
        self._channel.close()


Figures = dict[str, float]


def wait_caught_up(
    leader: Server, behind: Server, patience_s: float = CAUGHT_UP_S
) -> tuple[float, float]:
    """Start a member; return the seconds until it has what the leader had at its start.

    Also return the milliseconds that it took to answer at most.
    """
    asked = Probe(leader)
    wanted = asked.revision()
    asked.close()
    probe = Probe(behind)
    behind.start()
    began = time.monotonic()
    while (revision := probe.revision()) < wanted:
        if behind.has_ended() or time.monotonic() - began > patience_s:
            said = behind.log.read_text(errors="replace")[-3000:]
            raise GeneratorFailed(
                f"{behind.name} stays at revision {revision} of {wanted}:\n{said}"
            )
        time.sleep(LOOK_S)
    taken_s = time.monotonic() - began
    probe.close()
    return taken_s, probe.worst_s * 1e3


def catch_up(bench: Bench, kind: Kind, writes: int) -> Figures:
    """Measure a follower of a new cluster that missed puts, with no other load meanwhile."""
    with serving(evolve(bench.settings, kinds=[kind]), bench.generator) as (company,):
        leader, behind = company.leader(), company.follower()
        behind.kill()
        population = {"prefix": "/registry/missed/", "keys": writes, "value": 512}
        bench.generator.run("preload", **leader.target, **population)
        settle_all(company.running())
        taken_s, answer_ms = wait_caught_up(leader, behind, 30 + writes / MISSED_WRITES_A_S_MIN)
        return {
            f"s to catch up, {writes} writes behind": taken_s,
            "CPU s of the one that caught up": behind.cpu_s(),
            "ms that it took to answer at most": answer_ms,
            "snapshots it received": behind.gauge(RECEIVED),
            "MiB it had resident at most": behind.memory().peak / 2**20,
        }


def fill(bench: Bench, company: Company, mib: int) -> None:
    """Stop a follower, and write a large store to the two other members."""
    company.follower().stop()
    leader, keys = company.leader(), mib * 2**20 // BIG_VALUE
    say(f"{company.name}: writes {keys} x {BIG_VALUE} B")
    large = {"prefix": "/registry/large/", "keys": keys, "value": BIG_VALUE}
    loaded = {"prefix": LOADED_PREFIX, "keys": LOAD["keys"], "value": LOAD["value"]}
    for population in (large, loaded):
        bench.generator.run("preload", **leader.target, **population)
    settle_all(company.running())


def install(bench: Bench, company: Company, mib: int) -> Figures:
    """Measure an empty follower that gets the store while two members serve puts; stop it again."""
    leader = company.leader()
    empty = _replaced(leader, next(each for each in company.members if each.has_ended()))
    quiet = _window(bench, leader)
    busy: list[Sample] = []
    over = threading.Event()

    def serve() -> None:
        while not over.is_set():
            busy.append(_window(bench, leader))

    server = threading.Thread(target=serve)
    server.start()
    try:
        taken_s, answer_ms = wait_caught_up(leader, empty)
        figures = {
            f"s until a store of {mib} MiB is with a follower, under puts": taken_s,
            "CPU s of that follower": empty.cpu_s(),
            "ms that it took to answer at most, under puts": answer_ms,
            "snapshots it received, under puts": empty.gauge(RECEIVED),
            "MiB it had resident at most, under puts": empty.memory().peak / 2**20,
            "MiB the leader had resident at most": leader.memory().peak / 2**20,
        }
    finally:
        over.set()
        server.join()
        empty.kill()
        empty.stop()
    # A round's puts add about 3 % to 1 GiB. Compacting them takes etcd over 30 s.
    settle_all(company.running())
    p99_ms = [each["p99_us"] / 1e3 for each in busy]
    return figures | {
        "put p99 ms before": quiet["p99_us"] / 1e3,
        "put p99 ms meanwhile, middle window": statistics.median(p99_ms),
        "put p99 ms meanwhile, worst window": max(p99_ms),
        "put max ms meanwhile": max(each["max_us"] for each in busy) / 1e3,
        "puts/s before": quiet["rps"],
        "puts/s meanwhile, worst window": min(each["rps"] for each in busy),
        "puts failed meanwhile": sum(each.errors for each in busy),
    }


def _window(bench: Bench, leader: Server) -> Sample:
    options = {**leader.target, **LOAD, "prefix": LOADED_PREFIX, "seconds": WINDOW_S}
    return bench.generator.run("put", **options)


def _replaced(leader: Server, stopped: Server) -> Server:
    """Remove a member, and add another one with its URLs; return that one, not yet started."""
    port = f":{stopped.place.peer_port}"
    listed = _ask(leader, "Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse)
    (old,) = [each for each in listed.members if each.peerURLs[0].endswith(port)]
    _ask(leader, "Cluster/MemberRemove", pb.MemberRemoveRequest(ID=old.ID), pb.MemberRemoveResponse)
    adding = pb.MemberAddRequest(peerURLs=old.peerURLs)
    _ask(leader, "Cluster/MemberAdd", adding, pb.MemberAddResponse)
    kind = stopped.kind
    joining = Kind(kind.name, lambda at: [*kind.command(at), "--initial-cluster-state=existing"])
    return Server(joining, stopped.place)


def _ask(server: Server, method: str, request: Any, answer: Any) -> Any:
    """Make a call; repeat it while the server refuses, as it does soon after its start."""
    until = time.monotonic() + CHANGED_S
    with grpc.insecure_channel(f"127.0.0.1:{server.place.client_port}") as channel:
        call = channel.unary_unary(f"/etcdserverpb.{method}", None, answer.FromString)
        while True:
            try:
                return call(request.SerializeToString(), timeout=CHANGED_S)
            except grpc.RpcError as error:
                if time.monotonic() > until:
                    raise GeneratorFailed(f"{server.name}: {method} fails: {error}") from error
            time.sleep(0.2)


def in_rounds(bench: Bench, measurements: Sequence[tuple[str, Callable[[], Figures]]]) -> None:
    """Run each server's measurement once a round; keep the medians, and say their ratios."""
    found: dict[str, list[Figures]] = {name: [] for name, _ in measurements}
    for turn in range(bench.settings.rounds):
        for name, measure_once in measurements:
            found[name].append(figures := measure_once())
            what, value = next(iter(figures.items()))
            say(f"[round {turn + 1}/{bench.settings.rounds}] {name}: {what} {value:.3g}")
    for name, rounds in found.items():
        for what in rounds[0]:
            bench.note(what, name, statistics.median(each[what] for each in rounds))
    for what in next(iter(found.values()))[0]:
        medians = bench.singles[what]
        if medians.get("etcd") and "trine" in medians:
            bench.note(what, "trine/etcd", medians["trine"] / medians["etcd"])


def measure(bench: Bench, *, writes: int, mib: int) -> None:
    """Measure a follower that missed so many writes, and an empty one; 0 leaves that part out."""
    kinds = bench.settings.kinds
    if writes:
        in_rounds(bench, [(each.name, partial(catch_up, bench, each, writes)) for each in kinds])
    if mib:
        with serving(bench.settings, bench.generator) as companies:
            for company in companies:
                fill(bench, company, mib)
            in_rounds(bench, [(one.name, partial(install, bench, one, mib)) for one in companies])


@click.command(context_settings={"show_default": True})
@shared_options(0, "bench-results/behind")
@click.option("--behind", default=50_000, help="writes that a stopped follower misses, or 0")
@click.option("--snapshot-mib", default=100, help="values that an empty follower gets, or 0")
def main(**given: Any) -> None:
    """Measure how followers of Trine and of etcd catch up: one machine, one disk, one run."""
    writes, mib = given["behind"], given["snapshot_mib"]
    population = f"{writes} missed keys of 512 B; {mib} MiB in values of {BIG_VALUE} B"
    run_command(given, partial(measure, writes=writes, mib=mib), population=population)


if __name__ == "__main__":
    main()
