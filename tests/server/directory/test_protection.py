"""Data keeps its protection over starts, snapshots and restores, until an operator lowers it."""

from contextlib import closing

import pytest

from net.backup import etcd_snapshot
from net.backup.protection import Protection
from net.disk import RealDisk
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store.batch import Identity
from server.directory.opening import Directory, open_member
from server.directory.protection import Offer, offer_of
from server.directory.refusals import RefusedToStartError
from tests.server.cli.test_recover_command import CONFIG, MEMBERS, put
from tests.support.command import trine
from tests.support.configured import configured

PAIR = ("--cert-file=c", "--key-file=k")
STRICT = Offer(Protection.CLIENT_CERTIFICATES)


def start(path, offer: Offer, founder=MEMBERS[0]):
    where = Directory(RealDisk(), str(path), str(path / "journal"), None, 1 << 16, 0)
    return open_member(
        where, CONFIG, Metrics(), SILENT, identity=Identity(9, 1), founders=[founder], offer=offer
    )


def save(member, path) -> None:
    put(member, b"secret")
    member.driver.flush_now(member.driver.node.now_ms)
    with closing(member), member.driver.store.querying() as database:
        etcd_snapshot.save(database, RealDisk(), str(path))


@pytest.mark.parametrize(
    ("urls", "flags", "protection"),
    [
        ("http://127.0.0.1:1", (), Protection.NONE),
        ("http://127.0.0.1:1,https://127.0.0.1:1", PAIR, Protection.SOME_TLS),
        ("https://127.0.0.1:1,unix:///run/s", PAIR, Protection.TLS),
        ("https://127.0.0.1:1", (*PAIR, "--trusted-ca-file=a"), Protection.CLIENT_CERTIFICATES),
        ("unix:///run/s", (), None),
    ],
)
def test_the_weakest_listener_on_the_network_counts(urls: str, flags, protection) -> None:
    assert offer_of(configured(f"--listen-client-urls={urls}", *flags)) == Offer(protection)


@pytest.mark.parametrize("way", ["restart", "recover", "snapshot restore"])
def test_a_weaker_start_is_refused_until_the_operator_allows_it(way: str, tmp_path) -> None:
    data = tmp_path / "d"
    save(start(data, STRICT), tmp_path / "b.db")
    start(data, Offer(None)).close()
    if way == "recover":
        assert trine("recover", str(data), "--yes").code == 0
    elif way == "snapshot restore":
        data = tmp_path / "e"
        assert trine("snapshot", "restore", str(tmp_path / "b.db"), f"--data-dir={data}").code == 0
    for weaker, lack in ((Protection.NONE, "TLS"), (Protection.TLS, "a certificate")):
        with pytest.raises(RefusedToStartError, match=f"would serve clients without {lack}"):
            start(data, Offer(weaker))
    start(data, Offer(Protection.NONE, may_be_weaker=True)).close()
    start(data, Offer(Protection.NONE)).close()


def test_a_snapshot_without_the_note_is_judged_by_its_members_urls(tmp_path) -> None:
    secure = MEMBERS[0]._replace(client_urls=("https://a:2379",))
    save(start(tmp_path / "d", None, secure), tmp_path / "b.db")
    assert trine("snapshot", "restore", f"{tmp_path}/b.db", f"--data-dir={tmp_path}/e").code == 0
    with pytest.raises(RefusedToStartError, match="was served with TLS"):
        start(tmp_path / "e", Offer(Protection.NONE))
    start(tmp_path / "e", Offer(Protection.SOME_TLS)).close()
