"""One member for all tests of this folder; each test has keys of its own."""

from collections.abc import Iterator

import pytest

from tests.support.members import Member, running, trine


@pytest.fixture(scope="session")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    with running(trine(tmp_path_factory.mktemp("kv") / "m")) as started:
        yield started
