"""The HTTP pages of a running member, for probes and operators."""

import gzip
import json
from collections.abc import Generator
from urllib.request import Request, urlopen

import pytest

from tests.support.members import Member, running, trine

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Generator[Member]:
    with running(trine(tmp_path_factory.mktemp("member") / "data")) as member:
        yield member


@pytest.mark.parametrize("page", ["/livez", "/readyz", "/readyz/linearizable_read"])
def test_a_probe_is_answered_again_and_again(member: Member, page: str) -> None:
    assert [member.get(page) for _ in range(3)] == [b"ok\n"] * 3


def test_health_is_told_as_etcd_tells_it(member: Member) -> None:
    assert json.loads(member.get("/health")) == {"health": "true", "reason": ""}


def test_the_version_page_names_etcds_version_and_trines(member: Member) -> None:
    told = json.loads(member.get("/version"))
    assert told["etcdserver"] == told["etcdcluster"] == "3.7.0"


def test_metrics_are_compressed_for_a_client_that_asks(member: Member) -> None:
    request = Request(f"{member.url}/metrics", headers={"Accept-Encoding": "gzip"})
    with urlopen(request, timeout=60) as answer:
        assert answer.headers["Content-Encoding"] == "gzip"
        assert b"\netcd_server_has_leader " in gzip.decompress(answer.read())
