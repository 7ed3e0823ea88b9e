"""What the answers of several endpoints say together."""

import pytest

from server.cli.examining import Answers
from server.doctor.diagnosis import diagnose
from server.doctor.facts import Facts, Refused
from tests.support.examined import NOW_S, cluster, member

EMPTY = Facts("c2", "d", NOW_S, (member("d", leader="", linked=(), refuses_clients=True),))
WAITING = (Refused("d", "other-not-added"),)


def answers(refused: tuple[Refused, ...]) -> Answers:
    return Answers({"d:1": EMPTY, "a:1": cluster(member("a", refused=refused))}, [])


@pytest.mark.parametrize(("refused", "clusters"), [(WAITING, {"c1"}), ((), {"c1", "c2"})])
def test_only_a_member_that_is_known_to_wait_is_no_second_cluster(refused, clusters) -> None:
    assert answers(refused).clusters == clusters


def test_a_member_that_waits_to_be_added_is_called_by_its_name() -> None:
    told = answers(WAITING)
    (found,) = diagnose(told.facts[told.best]._replace(outsiders=told.outsiders))
    assert found.remedy.startswith("Add node-d with `trine member add NAME --peer-urls URL`")


def test_without_a_leader_a_member_with_data_is_believed_before_an_empty_one() -> None:
    survivor = Facts("c1", "a", NOW_S, (member("a", leader="", applied_index=9),))
    assert Answers({"d:1": EMPTY, "a:1": survivor}, []).best == "a:1"
