"""A member joins a running cluster, by etcd's way and by k8s-dqlite's."""

import socket
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import attrs
import pytest
import trio
import trio.testing

from core.cluster.incarnations import Claim
from net.observe.telemetry import SILENT, Logger, Sink
from net.peers.frames import framed
from net.peers.hello import HELLO, Hello, encode_hello
from net.transport.listen import ListenUrl
from server.cluster.admin_client import ReachError
from server.cluster.joining import JoinError, added, join, listed as find, remember, remembered
from server.configuration.clustering import Joined, Joining, KnownMember, PeerMember
from server.configuration.config import Config
from server.configuration.documents import listed
from tests.support.configured import configured
from tests.support.control_endpoint import Answer, serving_control

OLD = KnownMember(0xA1, "a", ("http://127.0.0.2:1",), ("http://c:1",))
NEW = KnownMember(0xC3, "", ("http://127.0.0.1:9",), is_learner=True)


def rows(*members: KnownMember) -> list[dict[str, object]]:
    return [
        {"id": one.id, "name": one.name, "peerURLs": one.peer_urls, "clientURLs": one.client_urls,
         "isLearner": one.is_learner}
        for one in members
    ]  # fmt: skip


def telling(*members: KnownMember) -> Answer:
    return lambda method, path, fields: (200, rows(*members), {"X-Etcd-Cluster-ID": "cc"})


def existing(*urls: str) -> Config:
    """Return the answer to a member that joins the cluster of OLD, which is at `urls`."""
    listed_ = ",".join(f"a={url}" for url in (*urls, *OLD.peer_urls))
    own = NEW.peer_urls[0]
    return configured(
        "--name=new", f"--initial-advertise-peer-urls={own}", "--initial-cluster-state=existing",
        f"--initial-cluster=new={own},{listed_}", "--listen-peer-urls=http://127.0.0.1:9",
    )  # fmt: skip


def test_a_member_that_was_added_finds_itself_by_its_urls() -> None:
    with serving_control(telling(OLD, NEW)) as at:
        assert find(existing(at.url)) == Joined(0xCC, 0xC3, (OLD, NEW))
    assert at.asked == [("GET", "/members", None)]


def test_one_that_answers_is_enough() -> None:
    with serving_control(telling(OLD, NEW)) as at:
        assert find(existing("http://127.0.0.1:1", at.url)).member_id == 0xC3


def test_no_member_answers() -> None:
    members = existing("http://127.0.0.1:1").initial_cluster
    one = attrs.evolve(members[1], peer_urls=("http://127.0.0.1:1",))
    with pytest.raises(JoinError) as told:
        find(attrs.evolve(existing(), initial_cluster=(members[0], one)))
    assert str(told.value).startswith(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from "
        "the given URLs: http://127.0.0.1:1: Connection refused: start the other members."
    )


def test_a_member_whose_listed_members_are_gone_asks_one_that_dials_it(tmp_path: Path) -> None:
    path = str(tmp_path / "peer")
    gone = PeerMember("a", ("http://127.0.0.1:1",))
    config = attrs.evolve(
        existing(), initial_cluster=(gone,), listen_peer=(ListenUrl("unix", path=path),)
    )
    with (
        serving_control(telling(OLD, NEW)) as at,
        ThreadPoolExecutor(1) as pool,
        socket.socket(socket.AF_UNIX) as sock,
    ):
        joined = pool.submit(trio.run, join, config, SILENT)
        while sock.connect_ex(path) and not joined.done():
            wait([joined], 0.01)
        hello = Hello(0xCC, OLD.id, NEW.id, 1, claim=Claim(5, (6,)), urls=(at.url,))
        sock.sendall(framed(HELLO, encode_hello(hello)))
        assert joined.result() == Joined(0xCC, 0xC3, (OLD, NEW))


def test_a_member_that_was_not_added_is_told_how() -> None:
    with serving_control(telling(OLD)) as at, pytest.raises(JoinError) as told:
        find(existing(at.url))
    assert str(told.value) == (
        "the cluster does not know http://127.0.0.1:9 (it knows http://127.0.0.2:1): add new "
        "with trine member add new --peer-urls http://127.0.0.1:9"
    )


def test_a_list_that_does_not_fit_the_cluster_is_refused_as_etcd_does() -> None:
    with serving_control(telling(OLD, NEW)) as at:
        right = existing(at.url)
        more = (*right.initial_cluster, PeerMember("z", ("http://127.0.0.1:8",)))
        with pytest.raises(JoinError, match="member count is unequal: --initial-cluster names 3"):
            find(attrs.evolve(right, initial_cluster=more))
        other = (right.initial_cluster[0], PeerMember("z", (at.url,)))
        with pytest.raises(JoinError, match=r"no match found for existing member \(a1, "):
            find(attrs.evolve(right, initial_cluster=other))


def test_a_member_that_lost_its_data_does_not_come_back_empty() -> None:
    lived = attrs.evolve(NEW, name="new")
    with serving_control(telling(OLD, lived)) as at, pytest.raises(JoinError) as told:
        find(existing(at.url))
    assert str(told.value) == (
        "member c3 has already been bootstrapped: its data is not in new.trine. If a volume is "
        "not mounted or was exchanged, give this member the right volume or data directory. Run "
        "trine member remove c3, and add new with trine member add new --peer-urls "
        "http://127.0.0.1:9"
    )


def dqlites(*addresses: str) -> Config:
    config = configured("--initial-advertise-peer-urls=http://127.0.0.1:9")
    return attrs.evolve(config, joining=Joining(addresses, "127.0.0.1:9"))


def adding(*members: KnownMember, joined: str = "c3") -> Answer:
    view = {"clusterID": "cc", "memberID": "a1", "leader": "a1", "joined": joined}
    return lambda method, path, fields: (
        200, {**view, "members": [listed(each) for each in members]}, {})  # fmt: skip


def test_a_member_of_k8s_dqlites_kind_asks_to_be_added() -> None:
    with serving_control(adding(OLD, NEW)) as at:
        config = dqlites("127.0.0.1:1", at.address)
        assert config.joining is not None
        assert added(config, config.joining) == Joined(0xCC, 0xC3, (OLD, NEW))
    assert at.asked == [("POST", "/control/join", {"peerURLs": ["http://127.0.0.1:9"]})]


def test_an_error_on_joining_names_the_answer_of_each_member() -> None:
    config = dqlites("127.0.0.1:1", "127.0.0.1:2")
    assert config.joining is not None
    with pytest.raises(ReachError) as told:
        added(config, config.joining)
    assert str(told.value) == (
        "http://127.0.0.1:1: Connection refused. http://127.0.0.1:2: Connection refused."
    )


def test_a_member_keeps_asking_until_another_answers() -> None:
    lines: list[str] = []
    calls: list[int] = []

    async def in_thread(call: Callable[[], Joined]) -> Joined:
        calls.append(1)
        await trio.lowlevel.checkpoint()
        if len(calls) < 4:
            raise ReachError("h:1: Connection refused.")
        return Joined(1, 2, ())

    typed: Callable[[Callable[[], Joined]], Awaitable[Joined]] = in_thread
    log = Logger(Sink(write=lines.append, now_ns=lambda: 0))

    async def main() -> Joined:
        return await join(dqlites("h:1"), log, in_thread=typed)

    assert trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0)) == Joined(1, 2, ())
    assert (len(calls), len(lines)) == (4, 1)
    assert "cannot join yet; retrying" in lines[0]


def test_what_a_cluster_said_is_remembered(tmp_path: Path) -> None:
    where = str(tmp_path / "d")
    assert remembered(where) is None
    joined = Joined(0xCC, 0xC3, (OLD, NEW))
    remember(where, joined)
    assert remembered(where) == joined
    assert (tmp_path / "d" / "join").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("text", ["", "[]", '{"clusterID": "x"}'])
def test_a_file_of_that_name_that_says_nothing_is_told(tmp_path: Path, text: str) -> None:
    (tmp_path / "join").write_text(text)
    with pytest.raises(JoinError, match="the cluster to join is unknown"):
        remembered(str(tmp_path))


def test_a_member_that_lost_its_disk_comes_back_with_the_list_of_its_first_start() -> None:
    later = KnownMember(0xD4, "d", ("http://127.0.0.4:1",))
    table = rows(OLD, attrs.evolve(NEW, name="new"), later)
    table[1]["isNamed"] = True
    with serving_control(lambda *_: (200, table, {"X-Etcd-Cluster-ID": "cc"})) as at:
        assert find(existing(at.url)).member_id == 0xC3


@pytest.mark.parametrize("known", [(), (OLD,)])
def test_a_member_that_has_lost_its_own_data_is_not_the_last_one_asked(
    known: tuple[KnownMember, ...],
) -> None:
    with serving_control(telling(*known)) as lost, serving_control(telling(OLD, NEW)) as well:
        assert find(existing(lost.url, well.url)).member_id == 0xC3
