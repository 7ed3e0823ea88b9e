"""A store whose compaction fails moves without its history: live, offline and by a takeover.

.ci/peers kine && pytest tests/moving/test_swollen.py --slow -s     prints the peaks of memory
"""

import subprocess
import time
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from net.pb import rpc_pb2 as pb
from tests.differential.endpoint import Endpoint
from tests.moving import swollen
from tests.moving.etcds import etcd
from tests.moving.everything import at_endpoint, difference
from tests.moving.kines import access_to, kine, listed
from tests.moving.services import supervised
from tests.moving.test_in import SELDOM, write
from tests.moving.test_live import PATIENCE_S, compacted, moved, put
from tests.support.command import trine as command
from tests.support.members import Member, running, trine

MILLION = 1_000_000
PEAK_MIB_MAX = 256
SMALL_QUOTA = "--quota-backend-bytes=4194304"


def swell(member: Member) -> int:
    """Write a mixed history, and then more old versions than SMALL_QUOTA; return the revision."""
    write(member, Random(4), 100)
    with closing(Endpoint(member.endpoint)) as endpoint:
        return [put(endpoint, b"lease", bytes([n]) * 200_000) for n in range(25)][
            -1
        ].header.revision


def assert_only_history_is_missing(data: Path, expected: dict, revision: int) -> None:
    with running(trine(data, SMALL_QUOTA)) as new, closing(Endpoint(new.endpoint)) as endpoint:
        assert compacted(new) == revision
        assert not difference(expected, at_endpoint(new.endpoint, revision))
        told: list[pb.WatchResponse] = []
        watch = pb.WatchCreateRequest(key=b"lease", start_revision=revision - 1)
        endpoint.send(1, pb.WatchRequest(create_request=watch), told.append)
        assert endpoint.wait(lambda: any(e.canceled for e in told), time.monotonic() + PATIENCE_S)
        assert told[-1].compact_revision == revision
        assert put(endpoint, b"next").header.revision == revision + 1


def test_a_live_move_from_etcd(etcd_binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "trine"
    with running(etcd(etcd_binary, tmp_path / "etcd")) as old:
        revision = swell(old)
        expected = at_endpoint(old.endpoint, revision)
        dry = ("move", f"--from={old.url}", f"--data-dir={data}", "--no-serve", "--dry-run")
        refused = command(*dry, "--", SMALL_QUOTA)
        assert (refused.code, "; or give --drop-history, which leaves" in refused.err) == (1, True)
        assert command(*dry, "--", SMALL_QUOTA, "--drop-history").code == 0
        moved(old, data, "--drop-history", "--", SMALL_QUOTA)
    assert_only_history_is_missing(data, expected, revision)


def test_a_takeover_of_a_killed_etcd(etcd_binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "data"
    with running(etcd(etcd_binary, data, *SELDOM)) as old:
        revision = swell(old)
        expected = at_endpoint(old.endpoint, revision)
    refused = command("serve", f"--data-dir={data}", SMALL_QUOTA, "--dry-run", *listening())
    assert (refused.code, "; or give --drop-history, which leaves" in refused.err) == (1, True)
    with running(trine(data, SMALL_QUOTA, "--drop-history")):
        pass
    assert_only_history_is_missing(data, expected, revision)


def listening() -> tuple[str, ...]:
    return "--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:1"


@pytest.fixture(scope="module")
def million(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """kine's file with a million old versions."""
    path = tmp_path_factory.mktemp("million") / "state.db"
    return swollen.kine_file(path, MILLION + swollen.UPDATED_KEYS)


def assert_small(way: str, *args: object) -> None:
    began = time.monotonic()
    peak_mib = swollen.peak_mib(*args)
    print(f"{way}: {peak_mib:.0f} MiB, {time.monotonic() - began:.0f} s")
    assert peak_mib < PEAK_MIB_MAX


@pytest.mark.slow
def test_a_million_old_versions_of_kine_move_within_256_mib(million: Path, tmp_path: Path) -> None:
    offline, live, manifest = tmp_path / "offline", tmp_path / "live", tmp_path / "kine.yaml"
    restore = "snapshot", "restore", million, f"--data-dir={offline}"
    assert_small("kine's file", *restore, "--drop-history")
    old = kine(tmp_path / "kine")
    (tmp_path / "kine/state.db").write_bytes(million.read_bytes())
    with running(old), supervised(old, manifest):
        expected = listed(access_to(old.url))
        assert_small(
            "a running kine", "move", f"--from={old.url}", f"--source-data={old.directory}",
            f"--fence=manifest:{manifest}", f"--data-dir={live}", "--at-once", "--no-serve",
            "--drop-history",
        )  # fmt: skip
    with running(trine(live)) as new:
        assert listed(access_to(new.url)) == expected
    del expected[b"/registry/health"]
    with running(trine(offline)) as new:
        assert listed(access_to(new.url)) == expected


@pytest.mark.slow
def test_a_million_old_versions_of_etcd_move_within_256_mib(
    million: Path, etcd_binary: Path, etcdutl: Path, tmp_path: Path
) -> None:
    file, data = swollen.etcd_database(million, tmp_path / "db"), tmp_path / "etcd"
    restore = [etcdutl, "snapshot", "restore", file, "--skip-hash-check", f"--data-dir={data}"]
    subprocess.run(restore, check=True, capture_output=True)
    with running(etcd(etcd_binary, data, *SELDOM)) as old:
        assert_small(
            "a running etcd", "move", f"--from={old.url}", f"--data-dir={tmp_path}/live",
            "--no-serve", "--drop-history", "--dry-run",
        )  # fmt: skip
        with closing(Endpoint(old.endpoint)) as endpoint:
            put(endpoint, b"only in the log")
    takeover = "serve", f"--data-dir={data}", *listening()
    assert_small("a takeover", *takeover, "--drop-history", "--dry-run")
