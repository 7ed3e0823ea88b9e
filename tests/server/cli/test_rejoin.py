"""`trine rejoin` records an operator's consent, and touches nothing else."""

from pathlib import Path

from click.testing import CliRunner

from server.cli.rejoin import rejoin
from server.directory.opening import FORMAT_TEXT


def test_consent_is_given_twice_and_taken_back(tmp_path: Path) -> None:
    (tmp_path / "format").write_text(FORMAT_TEXT)
    (tmp_path / "state-1.db").write_bytes(b"store")
    seen = []
    for more in ([], [], ["--accept-copies"], ["--cancel"]):
        assert CliRunner().invoke(rejoin, [str(tmp_path), *more]).exit_code == 0
        seen.append(sorted(each.name for each in tmp_path.iterdir()))
    given = ["format", "given-up", "state-1.db"]
    assert seen == [
        given,
        given,
        ["accepts-copies", "format", "state-1.db"],
        ["format", "state-1.db"],
    ]


def test_another_directory_is_refused(tmp_path: Path) -> None:
    result = CliRunner().invoke(rejoin, [str(tmp_path)])
    assert (result.exit_code, list(tmp_path.iterdir())) == (1, [])
    assert result.stderr == f"trine rejoin: {tmp_path} is not a data directory of Trine.\n"
