"""Options for the etcd that is compared and for the length of the sequences.

    pytest tests/differential                          etcd 3.7 of .ci/peers, 3,000 operations
    pytest tests/differential --slow                   20,000 operations
    pytest tests/differential --etcd PATH              another etcd ≥ 3.6, 20,000 operations
    pytest tests/differential --etcd PATH --shrink     and a minimal sequence, if they differ

Environment variables have the same effect: TRINE_ETCD36=PATH; TRINE_ENDPOINT=host:port names a
running Trine with an empty store. Without it the tests start one from this checkout.
"""

import os
from functools import partial
from pathlib import Path

import pytest

from tests.differential import peers
from tests.differential.play import Dialect, Recording, Start, dialect_of, recorded
from tests.support.programs import ETCD

SIZE_OF_RECORD = 20_000
SIZE_SHORT = 3_000


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("differential")
    group.addoption("--etcd", help="path of the etcd of record")
    group.addoption("--sequence-size", type=int, help="operations a run")
    group.addoption("--sequence-seed", type=int, default=1, help="seed of the sequence")
    group.addoption("--shrink", action="store_true", help="shrink a sequence that differs")


@pytest.fixture(scope="session")
def etcd_binary(request: pytest.FixtureRequest) -> Path:
    """Return the etcd for the comparison: that of --etcd, else the usual one."""
    given = request.config.getoption("--etcd", default=None)
    return Path(given) if given else ETCD.path()


@pytest.fixture(scope="session")
def start_etcd(etcd_binary: Path) -> Start:
    return partial(peers.etcd, etcd_binary)


@pytest.fixture(scope="session")
def dialect(etcd_binary: Path) -> Dialect:
    return dialect_of(peers.etcd_version(etcd_binary))


@pytest.fixture(scope="session")
def sequence_seed(request: pytest.FixtureRequest) -> int:
    return int(request.config.getoption("--sequence-seed", default=1))


@pytest.fixture(scope="session")
def sequence_size(request: pytest.FixtureRequest) -> int:
    option = partial(request.config.getoption, default=None)
    is_long = option("--slow") or option("--etcd") or os.environ.get("TRINE_ETCD36")
    return option("--sequence-size") or (SIZE_OF_RECORD if is_long else SIZE_SHORT)


@pytest.fixture(scope="session")
def recording(
    start_etcd: Start, dialect: Dialect, sequence_seed: int, sequence_size: int
) -> Recording:
    """Return one sequence with etcd's answers."""
    return recorded(start_etcd, dialect, seed=sequence_seed, size=sequence_size)


@pytest.fixture
def shrink(request: pytest.FixtureRequest) -> bool:
    return bool(request.config.getoption("--shrink", default=False))
