"""A sound member that gives up its data is noticed by each sign; a harmed one is excused."""

from pathlib import Path

import pytest

from jepsen.environment.custody import Custody


@pytest.fixture
def named() -> dict[int, str]:
    return {0: "a0", 1: "b1"}


@pytest.fixture
def custody(tmp_path: Path, named: dict[int, str]) -> Custody:
    made = Custody(lambda number: tmp_path / f"m{number}", lambda number: named.get(number, ""))
    for number in (0, 1):
        (tmp_path / f"m{number}").mkdir()
        (tmp_path / f"m{number}" / "state-1.db").touch()
        made.trust(number)
    return made


def found(custody: Custody) -> list[tuple[int, str]]:
    return [(each.number, each.signs) for each in custody.close()]


def test_a_new_generation_of_the_store_is_no_sign(custody: Custody, tmp_path: Path) -> None:
    (tmp_path / "m0" / "state-1.db").rename(tmp_path / "m0" / "state-2.db")
    assert (found(custody), custody.compared) == ([], 2)


def test_files_that_were_moved_aside_are_a_sign(custody: Custody, tmp_path: Path) -> None:
    (tmp_path / "m1" / "before-join-1").mkdir()
    assert found(custody) == [(1, "it moved its files to before-join-1")]


def test_a_deleted_store_is_a_sign(custody: Custody, tmp_path: Path) -> None:
    (tmp_path / "m0" / "state-1.db").unlink()
    assert found(custody) == [(0, "its store is gone")]


def test_another_incarnation_is_a_sign_and_an_unknown_one_is_none(
    custody: Custody, named: dict[int, str]
) -> None:
    named.update({0: "c2", 1: ""})
    assert found(custody) == [(0, "its incarnation was a0, and is c2")]


def test_a_harmed_member_is_excused_until_it_is_trusted_again(
    custody: Custody, tmp_path: Path, named: dict[int, str]
) -> None:
    custody.harm(0)
    (tmp_path / "m0" / "before-join-1").mkdir()
    named[0] = "c2"
    custody.trust(0)
    (tmp_path / "m0" / "before-join-2").mkdir()
    assert found(custody) == [(0, "it moved its files to before-join-2")]


def test_neither_later_harm_nor_new_trust_excuses_what_a_sound_member_did(
    custody: Custody, tmp_path: Path
) -> None:
    (tmp_path / "m0" / "before-join-1").mkdir()
    custody.trust(0)
    custody.harm(0)
    (tmp_path / "m0" / "before-join-1").rmdir()
    assert found(custody) == [(0, "it moved its files to before-join-1")]
