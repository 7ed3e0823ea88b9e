"""`sim.api` refuses what the simulator does not know."""

import pytest

from sim.api import simulate


@pytest.mark.parametrize(
    "given",
    [{"bug": "odd"}, {"engine": "odd"}, {"workload": "odd"}, {"tier": 3}, {"members": 9}],
    ids=str,
)
def test_an_unknown_value_is_named(given: dict[str, object]) -> None:
    (value,) = given.values()
    with pytest.raises(ValueError, match=str(value)):
        simulate(1, **given)


def test_the_local_engine_has_one_member() -> None:
    with pytest.raises(ValueError, match="single member"):
        simulate(1, engine="local", members=3)
