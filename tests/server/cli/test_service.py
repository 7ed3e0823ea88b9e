"""On a machine with the service, commands advise systemctl and chown."""

import os
import pwd

import pytest

from server.cli import service
from tests.support.command import trine
from tests.support.sources import CHECKOUT

UNIT = (CHECKOUT / ".ci/packaging/trine.service").read_text()
OWN, OTHER = pwd.getpwuid(os.getuid()).pw_name, "daemon"


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Return a function that installs the unit on a machine below `tmp_path`."""
    monkeypatch.setattr(service, "ROOT", tmp_path)

    def install(*, top="lib", user=OTHER, is_booted=True):
        units = tmp_path / top / "systemd/system"
        units.mkdir(parents=True)
        (units / "trine.service").write_text(UNIT.replace("User=trine", f"User={user}"))
        if is_booted:
            (tmp_path / "run/systemd/system").mkdir(parents=True, exist_ok=True)

    return install


@pytest.mark.parametrize(
    ("how", "directory", "start"),
    [
        ({}, "var/lib/trine", "systemctl enable --now trine"),
        ({"top": "usr/local/lib"}, "var/lib/trine/", "systemctl enable --now trine"),
        ({}, "var/lib/other", "trine serve --data-dir {}"),
        ({"is_booted": False}, "var/lib/trine", "trine serve --data-dir {}"),
    ],
)
def test_certs_init_names_systemctl_for_the_services_directory(
    machine, tmp_path, how, directory, start
):
    machine(**how)
    path = f"{tmp_path}/{directory}"
    os.makedirs(path)
    told = trine("certs", "init", "--address=127.0.0.1", "--name=a", f"--data-dir={path}")
    assert told.out.splitlines()[1] == f"Start it:          {start.format(path)}"


def test_add_key_names_the_chown_only_while_the_service_cannot_read_the_file(machine, tmp_path):
    file = tmp_path / "my keys"

    def advice():
        return trine("encryption", "add-key", str(file)).out.splitlines()[1:]

    assert advice() == []
    machine()
    file.chmod(0o640)
    assert advice() == [f"The service cannot read it yet: chown {OTHER} '{file}'"]
    machine(top="etc", user=OWN)
    assert advice() == []
