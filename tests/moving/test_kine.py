"""Clients see the same data in a store made from kine's file as they saw in kine.

    .ci/peers kine && pytest tests/moving/test_kine.py --slow

kine answers no request without a range, and knows no versions: only /registry/ is compared.
"""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import pytest

from jepsen.environment.ports import free_ports
from jepsen.nemesis.admin_requests import wait_until
from net.pb import kv_pb2, rpc_pb2 as pb
from tests.differential.endpoint import Endpoint
from tests.net.backup.test_kine import loaded, shown
from tests.support.programs import KINE

WRITES = 1500
PATIENCE_S = 60.0


@contextmanager
def kine(path: Path) -> Iterator[Endpoint]:
    """Run kine on a file; yield a connection to it."""
    (port,) = free_ports(1)
    command = [
        KINE.path(),
        f"--listen-address=127.0.0.1:{port}",
        f"--endpoint=sqlite://{path}?_journal=WAL&cache=shared&_busy_timeout=30000",
        "--metrics-bind-address=0",
    ]
    with subprocess.Popen(command, stdout=sys.stderr, stderr=sys.stderr) as process:
        endpoint = Endpoint(f"127.0.0.1:{port}")
        try:
            yield endpoint
        finally:
            endpoint.close()
            process.kill()


class Writer:
    """Writes as kube-apiserver does: each change compares the revision of its key."""

    def __init__(self, endpoint: Endpoint, chance: Random) -> None:
        self._endpoint = endpoint
        self._chance = chance
        self._live: dict[bytes, int] = {}

    def change(self) -> None:
        chance = self._chance
        key = b"/registry/configmaps/ns%d/c-%03d" % (chance.randrange(5), chance.randrange(80))
        found = self._live.get(key, 0)
        if found and chance.random() < 0.3:
            delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))
            self._when(key, found, delete)
            del self._live[key]
        else:
            lease = 3660 if chance.random() < 0.1 else 0
            value = chance.randbytes(chance.choice((1, 200)))
            put = pb.PutRequest(key=key, value=value, lease=lease)
            self._when(key, found, pb.RequestOp(request_put=put))
            # kine 0.17 may answer the creation of a deleted key with another writer's revision.
            (stored,) = self._endpoint.call("Range", pb.RangeRequest(key=key)).kvs
            self._live[key] = stored.mod_revision

    def _when(self, key: bytes, revision: int, then: pb.RequestOp) -> None:
        compare = pb.Compare(
            result=pb.Compare.EQUAL, target=pb.Compare.MOD, key=key, mod_revision=revision
        )
        get = pb.RequestOp(request_range=pb.RangeRequest(key=key))
        request = pb.TxnRequest(compare=[compare], success=[then], failure=[get])
        answer = self._endpoint.call("Txn", request)
        assert isinstance(answer, pb.TxnResponse), answer
        assert answer.succeeded


def listed(endpoint: Endpoint, revision: int = 0) -> pb.RangeResponse:
    request = pb.RangeRequest(key=b"/registry/", range_end=b"/registry0", revision=revision)
    answer = endpoint.call("Range", request)
    assert isinstance(answer, pb.RangeResponse), answer
    return answer


def bare(kv: kv_pb2.KeyValue) -> tuple[bytes, int, int, int]:
    return kv.value, kv.create_revision, kv.mod_revision, kv.lease


@pytest.mark.slow
def test_a_store_of_kines_file_has_the_same_lists(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    with kine(path) as endpoint:
        assert wait_until(lambda: listed(endpoint).header.revision > 0, PATIENCE_S)
        writer = Writer(endpoint, Random(1))
        for _ in range(WRITES):
            writer.change()
        head = listed(endpoint).header.revision
        state = loaded(path)
        assert state.revision == head
        for revision in range(head - WRITES + 10, head + 1, 100):
            expected = {kv.key: bare(kv) for kv in listed(endpoint, revision).kvs}
            found = {key: (value, create, mod, lease)
                     for key, (value, create, mod, _, lease) in shown(state, revision).items()
                     if key.startswith(b"/registry/")}  # fmt: skip
            assert found == expected, revision
    assert loaded(path).revision == head
