"""Keys from files and commands."""

from pathlib import Path

import pytest

from net.encryption.keys import KeysUnreadable
from net.encryption.source import KeySource
from tests.support.encryption import NEW, OLD


@pytest.mark.full
def test_a_file_and_a_command_give_their_keys_in_order(tmp_path: Path) -> None:
    path = tmp_path / "my keys"
    path.write_text(f"# ours\n{NEW.line()}\n  {OLD.line()[:44]}", "utf-8-sig", newline="\r\n")
    assert KeySource(str(path)).read() == KeySource(command=f"cat '{path}'").read() == [NEW, OLD]


@pytest.mark.parametrize("line", [OLD.line()[:40], OLD.secret.hex(), "pässword"])
def test_a_line_that_is_no_key_is_named_and_not_quoted(tmp_path: Path, line: str) -> None:
    (tmp_path / "keys").write_text(NEW.line() + line)
    with pytest.raises(KeysUnreadable, match=r"line 2 of .* is not a key") as caught:
        KeySource(str(tmp_path / "keys")).read()
    assert line not in str(caught.value)


@pytest.mark.full
@pytest.mark.parametrize(
    ("command", "told"),
    [
        ("true", "has no key"),
        (" ", "is empty"),
        ("cat 'open", "No closing quotation"),
        ("./no-such-program", "cannot run the key command"),
        ("sh -c 'echo sealed >&2; exit 3'", "exit code 3: 'sealed'"),
        ("yes", "longer than 64 KiB"),
    ],
)
def test_a_command_without_keys_is_refused_with_the_reason(command: str, told: str) -> None:
    with pytest.raises(KeysUnreadable, match=told):
        KeySource(command=command).read()


@pytest.mark.full
def test_a_command_that_hangs_is_ended() -> None:
    with pytest.raises(KeysUnreadable, match="did not end within"):
        KeySource(command="sleep 600", timeout_s=0.05).read()


def test_a_file_that_powershell_wrote_gives_its_keys(tmp_path: Path) -> None:
    (tmp_path / "keys").write_text(NEW.line(), "utf-16", newline="\r\n")
    assert KeySource(str(tmp_path / "keys")).read() == [NEW]
