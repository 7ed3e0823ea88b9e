"""A Trine, a kube-apiserver on it, and kubectl, as .ci/peers provides them.

    pytest tests/kube [--slow] [-s]

`-s` shows the figures of each run. TRINE_KUBE_APISERVER=PATH and TRINE_KUBECTL=PATH name others.
"""

from collections.abc import Callable, Generator
from contextlib import ExitStack
from pathlib import Path

import pytest
from attrs import frozen

from tests.kube.apiserver import ApiServer, Kubectl
from tests.support.members import Member, trine
from tests.support.programs import KUBE_APISERVER, KUBECTL


@frozen
class World:
    """One store with its apiserver and kubectl."""

    store: Member
    server: ApiServer
    kubectl: Kubectl
    ready_s: float
    directory: Path


Start = Callable[..., World]


@pytest.fixture(scope="session")
def binaries() -> tuple[str, str]:
    """The paths of kube-apiserver and kubectl."""
    return str(KUBE_APISERVER.path()), str(KUBECTL.path())


@pytest.fixture(scope="module")
def start_world(
    binaries: tuple[str, str], tmp_path_factory: pytest.TempPathFactory
) -> Generator[Start]:
    """Return a function that starts a world with flags and environment for its apiserver."""
    with ExitStack() as stack:

        def start(*flags: str, environment: dict[str, str] | None = None) -> World:
            directory = tmp_path_factory.mktemp("kube")
            store = trine(directory / "trine")
            stack.callback(store.kill)
            store.start()
            server = ApiServer(binaries[0], directory / "api", store.url, *flags)
            stack.callback(server.kill)
            ready_s = server.start(environment)
            print(f"\nkube-apiserver is ready after {ready_s:.1f} s")
            return World(store, server, Kubectl(binaries[1], server, directory), ready_s, directory)

        yield start


@pytest.fixture(scope="module")
def world(start_world: Start) -> World:
    """The world that most tests share; each uses its own namespace."""
    return start_world("--event-ttl=3s")
