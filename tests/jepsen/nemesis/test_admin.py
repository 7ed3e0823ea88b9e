"""A snapshot is compared with the revisions that can still be read."""

from pathlib import Path

import pytest

from jepsen.environment.cluster import ClusterError
from jepsen.nemesis import admin
from jepsen.nemesis.admin import Admin
from jepsen.nemesis.fault import FindingError, NotApplicableError, PlannedFault
from tests.jepsen.nemesis.fake_cluster import FakeCluster

Contents = dict[bytes, tuple[bytes, int]]


def of(version: int) -> Contents:
    return {b"k": (b"%d" % version, version)}


def compared(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, held: list[Contents | None]) -> str:
    """Return the result for a snapshot of version 2; `held` has the contents from revision 1 on.

    None stands for a compacted revision.
    """
    revisions = iter((1, len(held)))

    def revision_of(endpoint: str) -> int:
        return next(revisions)

    def contents(endpoint: str, revision: int = 0) -> Contents:
        if not revision:
            return of(2)
        found = held[revision - 1]
        if found is None:
            raise ClusterError("mvcc: required revision has been compacted")
        return found

    def save_snapshot(endpoint: str, path: Path) -> None:
        path.touch()

    monkeypatch.setattr(admin, "revision_of", revision_of)
    monkeypatch.setattr(admin, "contents", contents)
    monkeypatch.setattr(admin, "save_snapshot", save_snapshot)
    fault = PlannedFault(0, 1, "admin", "snapshot", 1)
    return Admin().begin(fault, FakeCluster(tmp_path)).release()


def test_a_snapshot_may_be_of_any_revision_meanwhile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "revision 2" in compared(tmp_path, monkeypatch, [of(1), of(2), of(3)])
    assert "revision 2" in compared(tmp_path, monkeypatch, [None, of(2), of(3)])


def test_a_snapshot_that_equals_no_revision_is_a_finding(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(FindingError, match="it did not have at any revision from 1 to 2"):
        compared(tmp_path, monkeypatch, [of(1), of(3)])


def test_a_snapshot_that_may_be_of_a_compacted_revision_says_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(
        NotApplicableError, match="revision 1, which the snapshot may hold, was compacted"
    ):
        compared(tmp_path, monkeypatch, [None, of(3)])
