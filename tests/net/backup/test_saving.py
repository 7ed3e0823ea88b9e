"""A separate process saves a snapshot, and reports what went wrong."""

from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from core.model.incremental import IncrementalJob
from net.backup.saving import SavingFailed, main, save_in_process, save_in_subprocess
from net.disk import RealDisk
from net.store.errors import StoreClosed
from tests.support.grown_stores import GrownStore


def test_a_process_saves_the_same_bytes_as_the_member_would(tmp_path: Path) -> None:
    grown = GrownStore(str(tmp_path))
    grown.grow(Random(3))
    with closing(grown.store) as store:
        saved = [
            IncrementalJob(way(store, RealDisk(), str(tmp_path / name))).whole()
            for way, name in ((save_in_process, "here"), (save_in_subprocess, "beside"))
        ]
    assert (tmp_path / "here").read_bytes() == (tmp_path / "beside").read_bytes()
    assert [getattr(each, "revision", each) for each in saved] == [grown.state.revision] * 2


def test_a_store_that_closes_meanwhile_is_told_from_a_broken_one(tmp_path: Path) -> None:
    store = GrownStore(str(tmp_path)).store
    (tmp_path / "taken").mkdir()
    work = IncrementalJob(save_in_subprocess(store, RealDisk(), str(tmp_path / "taken")))
    result = work.whole()
    assert isinstance(result, SavingFailed)
    assert "taken" in result.reason
    store.close()
    (tmp_path / "state-1.db").unlink()
    with pytest.raises(StoreClosed):
        IncrementalJob(save_in_subprocess(store, RealDisk(), str(tmp_path / "saved"))).whole()


def test_a_process_that_is_not_needed_any_more_ends(tmp_path: Path) -> None:
    with closing(GrownStore(str(tmp_path)).store) as store:
        work = save_in_subprocess(store, RealDisk(), str(tmp_path / "saved"))
        next(work)
        work.close()
        assert main(store.path, str(tmp_path / "again"))["revision"] == 1
