"""A kube-apiserver with controllers stays connected while its store moves under writes.

    .ci/peers kine && TRINE_K8S_DQLITE=PATH pytest tests/kube/test_move.py --slow -s

kube-controller-manager lies beside kube-apiserver. Pauses are judged only with --slow, on a machine
that was idle when the test began.
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from itertools import pairwise
from pathlib import Path
from random import Random

import pytest

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2 as pb
from tests.differential.endpoint import Endpoint
from tests.kube.apiserver import ApiServer, Kubectl
from tests.kube.store import contents
from tests.kube.test_three_members import voters
from tests.kube.world import Writer, wait_for
from tests.moving.kines import access_to, k8s_dqlite, kine, listed
from tests.moving.services import supervised
from tests.moving.test_live import moving
from tests.support.command import trine as command
from tests.support.members import CHECKOUT, Member, etcd, running, trine

pytestmark = pytest.mark.peer

PATIENCE_S = 180.0
PAUSE_S_MAX = 2.0
NEVER_SWITCHES = """
import sys, time
from net import faultpoint
from server.main import cli
faultpoint.install(lambda name: time.sleep(600) if name == "move.written" else None)
cli(sys.argv[1:])
"""
AUDIT = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["ResponseStarted", "ResponseComplete"],
    "rules": [{"level": "Metadata", "users": ["admin"], "verbs": ["list", "watch"]}],
}


@contextmanager
def ended(process: subprocess.Popen) -> Iterator[subprocess.Popen]:
    with process:
        try:
            yield process
        finally:
            process.kill()


class ControlPlane:
    """kube-apiserver, kube-controller-manager, a writer and a watch; `stack` ends them."""

    def __init__(self, stack: ExitStack, binaries: tuple[str, str], at: Path, urls: str) -> None:
        self._audit, self._watched = at / "audit.log", at / "watched.txt"
        (at / "audit.json").write_text(json.dumps(AUDIT))
        audit = f"--audit-policy-file={at}/audit.json", f"--audit-log-path={self._audit}"
        self._server = ApiServer(binaries[0], at / "api", urls, *audit)
        stack.callback(self._server.kill)
        self._server.start(patience_s=PATIENCE_S)
        self._kubectl = Kubectl(binaries[1], self._server, at)
        controllers = [
            Path(binaries[0]).with_name("kube-controller-manager"),
            f"--kubeconfig={self._server.kubeconfig}",
            f"--flex-volume-plugin-dir={at}/volumes",
            "--leader-elect=false",
            "--secure-port=0",
        ]
        with (at / "controllers.log").open("wb") as log:
            stack.enter_context(ended(subprocess.Popen(controllers, stdout=log, stderr=log)))
        self._kubectl("create", "namespace", "writes")
        watch = ("get", "configmaps", "-n", "writes", "--watch", "-o", "name")
        self._watch = stack.enter_context(ended(self._kubectl.start(*watch, output=self._watched)))
        self.deploy("before")
        self._lists = (0, 0)
        while self._lists != (now := self._count_lists()):
            self._lists = now
            time.sleep(5)  # Controllers start one after the other, and say nothing when all have.
        assert min(self._lists) > 20, "lists are not counted"
        self._writer = Writer(self._server, "w")
        stack.callback(self._writer.stop)
        self.flow()

    def deploy(self, name: str) -> None:
        """Wait until two controllers have made a pod of a new deployment."""
        self._kubectl("create", "deployment", name, "--image=none")
        assert wait_for(lambda: f'"{name}-' in self._server.get("/api/v1/pods"), PATIENCE_S)

    def flow(self) -> None:
        """Wait for further acknowledged writes."""
        wanted = len(self._writer.times) + 20
        assert wait_for(lambda: len(self._writer.times) >= wanted, PATIENCE_S)

    def pause_s(self, way: str, since: float, shutdown: tuple[float, float] = (0, 0)) -> float:
        """Return the longest time without a write, less the source's shutdown within it."""
        self.flow()
        gaps = [pair for pair in pairwise(list(self._writer.times)) if pair[1] > since]
        begin, end = max(gaps, key=lambda pair: pair[1] - pair[0])
        own_s = max(0, min(end, shutdown[1]) - max(begin, shutdown[0]))
        print(f"\n{way}: no write for {end - begin:.2f} s, {own_s:.2f} s of it in the shutdown")
        return end - begin - own_s

    def assert_undisturbed(self, store: Member) -> None:
        """No write is lost, the watch told each once and in order, and nothing was listed again."""
        self.deploy("after")
        self._writer.stop()
        acknowledged = self._writer.acknowledged
        stored = {key: each.revision for key, each in contents(store).items()}
        assert acknowledged.items() <= stored.items()
        assert list(acknowledged.values()) == sorted(set(acknowledged.values()))
        names = [key.rpartition("/")[2] for key in acknowledged]
        assert wait_for(lambda: f"/{names[-1]}\n" in self._watched.read_text(), PATIENCE_S)
        known, told = set(names), re.findall(r"w-\d+", self._watched.read_text())
        assert [name for name in told if name in known] == names
        assert self._watch.poll() is None
        assert self._count_lists() == self._lists
        print(f"{len(names)} writes kept and watched; lists before and after: {self._lists}")

    def _count_lists(self) -> tuple[int, int]:
        """Return how often watch caches and controllers have listed: once per expired watch."""
        name = "apiserver_watch_cache_initializations_total"
        caches = sum(value for key, value in self._server.metrics().items() if key.startswith(name))
        controllers = sum(
            '"verb":"list"' in line or "sendInitialEvents=true" in line
            for line in self._audit.read_text().splitlines()
            if '"userAgent":"kube-controller-manager' in line
        )
        return int(caches), controllers


@pytest.mark.parametrize("is_long", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_from_etcd_to_three_members_and_back(
    is_long: bool, binaries: tuple[str, str], etcd_binary: Path, etcdutl: Path, tmp_path: Path
) -> None:
    is_timed = is_long and os.getloadavg()[0] < 1
    ports = free_ports(2)
    peers = [f"http://127.0.0.1:{port}" for port in free_ports(3)]
    with ExitStack() as stack:
        old = stack.enter_context(running(etcd(etcd_binary, tmp_path / "etcd")))
        urls = ",".join((old.url, *(f"http://127.0.0.1:{port}" for port in ports)))
        plane = ControlPlane(stack, binaries, tmp_path, old.url)
        first = Member("trine", (), tmp_path / "m0", old.url)
        for seed in range(10 if is_long else 2):
            break_off(old, first.directory, Random(seed))
            plane.flow()

        began = time.monotonic()
        flags = ("--at-once", "--", *serving(old.url), *peering(peers[:1]))
        mover = stack.enter_context(switched(moving(old, first.directory, *flags)))
        there_s = plane.pause_s("to Trine", began, shut_down([old]))
        others = [
            stack.enter_context(joined(first, peers[:count], port))
            for count, port in enumerate(ports, 2)
        ]
        plane.deploy("between")

        began = time.monotonic()
        file, last = tmp_path / "back.db", etcd(etcd_binary, tmp_path / "back", *serving(old.url))
        stack.enter_context(switched(moving(first, file, f"--from={urls}", "--at-once")))
        restore = [etcdutl, "snapshot", "restore", file, f"--data-dir={last.directory}"]
        subprocess.run(restore, capture_output=True, check=True)
        shutdown = shut_down(others, mover)
        last.url = old.url
        stack.enter_context(running(last))
        back_s = plane.pause_s("to etcd", began, shutdown)
        plane.assert_undisturbed(last)
    assert not is_timed or max(there_s, back_s) < PAUSE_S_MAX


@pytest.mark.slow
@pytest.mark.parametrize("program", [kine, k8s_dqlite])
def test_from_kines_table(program, binaries: tuple[str, str], tmp_path: Path) -> None:
    with ExitStack() as stack:
        old = stack.enter_context(running(program(tmp_path / "old")))
        stack.enter_context(supervised(old, tmp_path / "pod.yaml"))
        plane = ControlPlane(stack, binaries, tmp_path, old.url)
        access = access_to(old.url)
        revision = max(mod for _, _, mod, _ in listed(access).values())
        before, began = listed(access, revision), time.monotonic()
        fence = f"--fence=manifest:{tmp_path}/pod.yaml", f"--source-data={old.directory}"
        flags = (*fence, "--at-once", "--", *serving(old.url))
        stack.enter_context(switched(moving(old, tmp_path / "trine", *flags)))
        plane.pause_s(f"from {old.name}", began)
        assert listed(access, revision) == before
        plane.assert_undisturbed(Member("trine", (), tmp_path / "trine", old.url))


def break_off(source: Member, data: Path, chance: Random) -> None:
    """End a move at a random moment; the source keeps its history, and has no alarm."""
    words = ["move", f"--from={source.url}", f"--data-dir={data}"]
    run = [sys.executable, "-c", NEVER_SWITCHES, *words, "--fence=corrupt-alarm", "--at-once"]
    step = chance.choice(("copying", "copied", "level", "fenced"))
    how = chance.choice((signal.SIGKILL, signal.SIGTERM))
    pipes = {"stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE, "text": True}
    with closing(Endpoint(source.endpoint)) as endpoint:
        revision = endpoint.call("Range", pb.RangeRequest(key=b"a")).header.revision
        before = listed(access_to(source.url), revision)
        with ended(subprocess.Popen(run, cwd=CHECKOUT, **pipes)) as process:
            assert any(step in line for line in process.stderr)
            time.sleep(chance.uniform(0, 0.05))
            process.send_signal(how)
            process.communicate(timeout=PATIENCE_S)
        if how == signal.SIGKILL:
            assert command(*words, "--abort").code == 0
        assert not endpoint.call("Alarm", pb.AlarmRequest()).alarms
    assert listed(access_to(source.url), revision) == before
    assert [each.name for each in data.iterdir()] == ["LOCK"]


@contextmanager
def switched(mover: subprocess.Popen) -> Iterator[subprocess.Popen]:
    """Wait for the switch. The process may go on as the new member."""
    with mover, ThreadPoolExecutor(1) as pool:
        told = pool.submit(mover.stderr.read)
        try:
            assert any("Moved to" in line for line in mover.stdout), told.result()
            yield mover
        finally:
            mover.kill()
            print(*re.findall(r"trine move: (?:fenced|switched).*", told.result()), sep="\n")


def shut_down(members: list[Member], *processes: subprocess.Popen) -> tuple[float, float]:
    """Stop all at once; return when that began and ended."""
    began = time.monotonic()
    for each in (*members, *processes):
        os.kill(each.pid, signal.SIGTERM)
    for member in members:
        member.wait_ended()
    for process in processes:
        process.wait(PATIENCE_S)
    return began, time.monotonic()


@contextmanager
def joined(first: Member, peers: list[str], port: int) -> Iterator[Member]:
    """Add the member of the last peer URL, and wait for its vote."""
    name = f"m{len(peers) - 1}"
    add = ("member", "add", name, f"--peer-urls={peers[-1]}", f"--endpoints={first.url}")
    assert wait_for(lambda: command(*add).code == 0, PATIENCE_S)
    flags = (*peering(peers), "--initial-cluster-state=existing")
    with running(trine(first.directory.with_name(name), *flags, port=port)) as member:
        assert wait_for(lambda: voters(first) == len(peers), PATIENCE_S)
        yield member


def serving(url: str) -> tuple[str, ...]:
    return f"--listen-client-urls={url}", f"--advertise-client-urls={url}"


def peering(peers: list[str]) -> tuple[str, ...]:
    """Return the flags of the last of these members."""
    return (
        f"--name=m{len(peers) - 1}",
        f"--listen-peer-urls={peers[-1]}",
        f"--initial-advertise-peer-urls={peers[-1]}",
        f"--initial-cluster={','.join(f'm{n}={url}' for n, url in enumerate(peers))}",
    )
