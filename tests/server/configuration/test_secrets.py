"""Settings that may hold credentials appear in no message, and not in /debug/vars."""

import pytest

from net.encryption.keys import KeysUnreadable
from net.encryption.source import KeySource
from server.configuration.arguments import SECRET_FLAGS, without_secrets
from server.configuration.flags import variable
from server.configuration.settings import ALL_FLAGS
from tests.support.configured import configured, faults, settings


@pytest.mark.parametrize("name", sorted(SECRET_FLAGS))
def test_no_way_to_give_a_secret_shows_it(name):
    given = {variable(ALL_FLAGS[name], name): "needle"}
    ways = [
        settings(f"--{name}=needle", environment=given),
        settings(environment=given),
        settings("--config-file=f", f"-{name}", "needle", files={"f": f"{name}: needle"}),
    ]
    for each in ways:
        assert each.given[name].text == "needle"
        assert "needle" not in repr((each.notices, each.given[name].origin))
    line = [f"--{name}", "-a=needle", f"-{name}=a=needle", "--name", name, "--data-dir=d"]
    shown = [f"--{name}", "REDACTED", f"-{name}=REDACTED", "--name", name, "--data-dir=d"]
    assert list(without_secrets(line)) == shown


def test_warnings_and_errors_name_the_flag_without_its_value():
    (notice,) = configured("--discovery-password=needle").notices
    assert notice.fields["setting"] == "--discovery-password=REDACTED"
    assert faults("--discovery-token=needle")[0].startswith("--discovery-token=REDACTED: ")


def test_a_key_command_that_begins_with_a_variable_is_not_quoted():
    with pytest.raises(KeysUnreadable) as raised:
        KeySource(command="TOKEN=needle fetch-keys").read()
    assert str(raised.value) == (
        "cannot run the key command: it runs without a shell: write env NAME=VALUE ..."
    )
