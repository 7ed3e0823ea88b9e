"""The recorded answers of etcd show each semantic error that is planted in the oracle."""

import pytest

from sim.etcd_oracle.oracle import Oracle
from tests.differential.planted import PLANTED
from tests.differential.play import Recording, is_told_apart

pytestmark = pytest.mark.full


@pytest.mark.parametrize("planted", PLANTED, ids=lambda planted: planted.__name__)
def test_a_planted_mistake_differs_from_etcd(planted: type[Oracle], recording: Recording) -> None:
    release = recording.dialect.oracle().release
    assert is_told_apart(planted(release), recording.operations, recording.answered)
