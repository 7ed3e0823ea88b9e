"""The golden scripts tests/scripts/raft/*.txt specify the engine's behaviour.

`pytest tests/net/raft/test_scripts.py --rewrite` writes the current results into them.
Read the difference.
"""

from pathlib import Path

import pytest

from tests.support.raft_scripting import SCRIPTS, play


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_a_script_observes_what_it_says(path: Path, request: pytest.FixtureRequest) -> None:
    observed = play(path)
    if request.config.getoption("--rewrite"):
        path.write_text(observed)
    assert observed == path.read_text()
