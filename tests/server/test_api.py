"""`server.api` runs members for another program, and says why when that fails."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from jepsen.environment.ports import free_ports
from server.api import (
    ConfigError,
    Configuration,
    Member,
    MemberError,
    SnapshotError,
    check_snapshot,
    configure,
    restore_snapshot,
    save_snapshot,
)
from tests.released.packing import unpack
from tests.support.command import trine
from tests.support.sources import CHECKOUT


@pytest.fixture(autouse=True)
def _elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def snapshot(tmp_path: Path) -> Path:
    """Return a snapshot in etcd's format."""
    unpack(CHECKOUT / "tests/released/0.1.1/snapshot.tar.xz", tmp_path)
    return tmp_path / "snapshot.db"


def named(name: str, **flags: object) -> Configuration:
    return configure(name=name, listen_client_urls=f"unix://{name}.sock", **flags)


def test_keywords_are_flags_and_the_environment_sets_none(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ETCD_NAME", "other")
    given = configure(data_dir=Path("d"), max_txn_ops=5, enable_grpc_gateway=False,
                      listen_client_urls=["unix://a", "unix://b"])  # fmt: skip
    flags = "--data-dir=d --max-txn-ops=5 --enable-grpc-gateway=false"
    flags += " --listen-client-urls=unix://a,unix://b"
    assert (given, list(Path().iterdir())) == (
        Configuration(tuple(flags.split()), "default", "d"),
        [],
    )


@pytest.mark.parametrize(
    ("flags", "sentence"),
    [
        ({"data_dri": "d"}, 'Did you mean "--data-dir"'),
        ({"max_txn_ops": "many"}, "--max-txn-ops=many: "),
        ({"name": None}, "name=None: give a value"),
        ({"config_file": "missing"}, "cannot read it"),
        ({"join": "secret"}, "--join: "),
    ],
)
def test_wrong_settings_are_refused_at_once(flags: dict[str, object], sentence: str) -> None:
    with pytest.raises(ConfigError, match=sentence):
        configure(**flags)


@pytest.mark.full
def test_a_damaged_or_missing_snapshot_is_neither_whole_nor_restored(snapshot: Path) -> None:
    whole = snapshot.read_bytes()
    snapshot.write_bytes(whole[:-100] + bytes([whole[-100] ^ 1]) + whole[-99:])
    for path, why in ((snapshot, "SHA-256"), ("missing", "missing")):
        with pytest.raises(SnapshotError, match=why):
            check_snapshot(path)
        with pytest.raises(SnapshotError, match=why):
            restore_snapshot(path, named("a"))
    assert list(Path("a.trine").glob("*")) == []


def test_a_snapshot_that_cannot_be_saved_leaves_no_file() -> None:
    for keywords, why in (
        ({}, "UNAVAILABLE"),
        ({"cert": "only"}, "give both"),
        ({"encryption_key_file": ""}, "is empty"),
        ({"encryption_key_file": "missing"}, "missing"),
    ):
        with pytest.raises(SnapshotError, match=why):
            save_snapshot("unix://none.sock", "backup.db", **keywords)
    assert list(Path().iterdir()) == []


@pytest.mark.full
def test_an_encrypted_cluster_is_restored_and_becomes_ready_together(snapshot: Path) -> None:
    assert trine("encryption", "add-key", "keys").code == 0
    status = check_snapshot(snapshot)
    ports = free_ports(2)
    urls = {name: f"http://127.0.0.1:{port}" for name, port in zip("ab", ports, strict=True)}
    cluster = [f"{name}={url}" for name, url in urls.items()]
    first, second = members = [
        Member(named(name, listen_peer_urls=url, initial_advertise_peer_urls=url,
                     initial_cluster=cluster, encryption_key_file="keys"))
        for name, url in urls.items()
    ]  # fmt: skip
    with ExitStack() as stack:
        for member in members:
            stack.callback(member.stop)
            revision = restore_snapshot(snapshot, member.configuration, bump_revision=0)
            assert revision == status.revision
        first.start()
        with pytest.raises(MemberError, match=r"a is not ready after 0\.1 s"):
            first.wait_ready(0.1)
        with pytest.raises(MemberError, match="a runs already"):
            first.start()
        with second:
            first.wait_ready()
            save_snapshot(first.client_urls[0], "saved.db", encryption_key_file="keys")
    assert not first.is_running
    saved = check_snapshot("saved.db", encryption_key_file="keys")
    assert (saved.revision, saved.total_keys) == (status.revision, status.total_keys)
    with pytest.raises(SnapshotError, match="encrypted"):
        check_snapshot("saved.db")


@pytest.mark.full
def test_a_member_names_the_port_that_it_got_or_why_it_cannot_start() -> None:
    with Member(configure(name="a", listen_client_urls="http://127.0.0.1:0")) as first:
        save_snapshot(first.client_urls[0], "saved.db", timeout_s=60)
        twin = Member(named("b", data_dir="a.trine"))
        with pytest.raises(MemberError, match=r"b has ended: .*a\.trine"), twin:
            pytest.fail("two members share a directory")
    with pytest.raises(MemberError, match="c has ended: --log-outputs"):
        Member(named("c", log_outputs="/dev/null/log")).__enter__()
    assert not twin.is_running


@pytest.mark.full
def test_a_member_stops_in_order_when_its_program_is_killed() -> None:
    program = """
import os
from server.api import Member, configure
with Member(configure(listen_client_urls="unix://a.sock")):
    os.kill(os.getpid(), 9)
"""
    # This returns when the member has closed the standard error that it inherited.
    done = subprocess.run(
        [sys.executable, "-c", f"import sys; sys.path.insert(0, {str(CHECKOUT)!r}){program}"],
        capture_output=True, text=True, timeout=120, check=False,
    )  # fmt: skip
    assert (done.returncode, '"msg":"stopped"' in done.stderr) == (-9, True), done.stderr
