"""The Debian package follows Debian's policy: by lintian, and in what it does to the unit."""

import shutil
import subprocess

import pytest

from tests.install.machines import new_machine, other_ports
from tests.support.sources import CHECKOUT
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.mark.skipif(shutil.which("lintian") is None, reason="apt-get install lintian")
def test_lintian_finds_no_error_and_every_override_is_needed(built):
    command = ["lintian", "--fail-on=error", "--display-info", built.out / "trine.deb"]
    told = subprocess.run(command, capture_output=True, text=True)
    faults = [
        line for line in told.stdout.splitlines() if line.startswith("E:") or "-override " in line
    ]
    assert (told.returncode, faults) == (0, [])


@pytest.fixture
def machine(built, network, tmp_path):
    with new_machine(built.clean_root, tmp_path / "a", network.entering(0)) as machine:
        (machine.root / "run/systemd/system").mkdir(parents=True)
        shutil.copy(built.out / "trine.deb", machine.root / "root")
        machine.run("dpkg --install trine.deb")
        settings = machine.root / "etc/trine/trine.yaml"
        more = "listen-client-urls: http://127.0.0.1:2379\n"
        settings.write_text(other_ports(settings.read_text() + more))
        yield machine


def state(machine):
    """Return whether the unit is enabled, and the id of its process; "" if it does not run."""
    enabled, _, pid = machine.run("systemctl is-enabled trine; cat /run/trine.pid || :").partition(
        "\n"
    )
    return enabled, pid


def test_a_removal_and_a_new_installation_leave_the_unit_as_it_was(machine):
    again = "dpkg --remove trine; [ ! -e /run/trine.pid ]; dpkg --install trine.deb"
    assert state(machine) == ("disabled", "")
    machine.run(again)
    assert state(machine) == ("disabled", "")
    machine.run(f"systemctl enable trine; {again}")
    assert state(machine) == ("enabled", "")
    machine.run(f"systemctl start trine; {again}")
    enabled, pid = state(machine)
    assert (enabled, pid.isdecimal()) == ("enabled", True)
    machine.run("dpkg --purge trine")
    assert state(machine) == ("disabled", "")


def test_an_upgrade_restarts_no_member_if_the_machines_policy_forbids_it(machine):
    machine.run("systemctl enable --now trine")
    before = state(machine)
    (machine.root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
    machine.run("dpkg --install trine.deb; systemctl reload trine")
    assert state(machine) == before
    log = machine.root / "var/log/trine.log"
    until(lambda: "finished the reload" in log.read_text(), "the unit does not reload")


def test_the_patch_ships_and_commands_advise_for_the_service(machine, built):
    patch = "kubeadm/patches/etcd.yaml"
    places = (CHECKOUT / ".ci/packaging", built.out, machine.root / "usr/share/trine")
    assert len({(each / patch).read_text() for each in places}) == 1
    told = machine.run("trine certs init --address 127.0.0.1 --data-dir /var/lib/trine")
    assert "systemctl enable --now trine" in told
    chown = machine.run("trine encryption add-key /etc/trine/keys").rpartition(": ")[2]
    machine.run(
        f"{chown.strip()}; setpriv --reuid=trine --regid=trine --init-groups cat /etc/trine/keys"
    )
