"""A forked member is a process of its own, which inherits what a new interpreter would."""

import os
import signal
from pathlib import Path

import pytest

from tests.support import forking
from tests.support.members import running, trine

pytestmark = pytest.mark.full


def test_members_are_forked_also_after_the_environment_has_changed(tmp_path, monkeypatch) -> None:
    for name in ("first", "second"):
        monkeypatch.setenv("ETCD_NAME", name)
        with running(trine(tmp_path / name)) as member:
            assert os.fsencode(forking.__file__) in Path(f"/proc/{member.pid}/cmdline").read_bytes()
            assert f'"name":"{name}"' in member.log_text()
            os.kill(member.pid, signal.SIGKILL)
            assert member.wait_ended() == -signal.SIGKILL
