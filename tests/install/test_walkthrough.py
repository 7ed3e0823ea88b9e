"""docs/INSTALL.md, typed on three new machines; only addresses, ports and tokens are replaced."""

import json
import shutil
import time
from contextlib import ExitStack
from urllib.parse import quote

import pytest

from tests.install.machines import blocks, get, new_machine, other_ports
from tests.support.waiting import until

pytestmark = pytest.mark.slow
WAYS = ("Debian package", "Wheels")
PROMETHEUS_PORT = 19090


def install(machine, built, way):
    if way == "Wheels":
        shutil.copytree(built.out / "trine-wheels", machine.root / "root/trine-wheels")
        machine.run("apt-get install -y python3-venv")
    else:
        shutil.copy(built.out / "trine.deb", machine.root / "root")
    machine.run(*blocks(way))
    (machine.root / "run/systemd/system").mkdir(parents=True)


def configure(machine, more):
    settings = machine.root / "etc/trine/trine.yaml"
    settings.write_text(other_ports(settings.read_text() + more))


@pytest.mark.parametrize("way", WAYS)
def test_new_machines_become_a_monitored_cluster_with_backups(way, built, network, tmp_path):
    def typed(heading, block=0):
        text = other_ports(blocks(heading)[block])
        for number in range(3):
            text = text.replace(f"10.0.0.{number + 1}", network.address(number))
        return text

    def count(query):
        page = get(network, 0, PROMETHEUS_PORT, f"/api/v1/query?query={quote(query)}")
        return len(json.loads(page)["data"]["result"]) if page else 0

    def tell(what):
        print(f"{way}: {what} after {time.monotonic() - began_s:.0f} s")

    with ExitStack() as stack:
        a, b, c = machines = [
            stack.enter_context(
                new_machine(built.clean_root, tmp_path / name, network.entering(at))
            )
            for at, name in enumerate("abc")
        ]
        began_s = time.monotonic()
        for number, machine in enumerate(machines):
            install(machine, built, way)
            url = f"https://{network.address(number)}"
            configure(machine, f"listen-client-urls: {url}:2379\nlisten-peer-urls: {url}:2380\n")
            machine.run(typed("1. Open the metrics port"))
        tell("installed")
        tokens = a.run(typed("2. Begin the cluster")).splitlines()[-2:]
        for machine, token in zip((b, c), tokens, strict=True):
            machine.run(typed("3. Join").replace("TOKEN", token))
        tell("joined")
        # What `trine doctor` finds depends on the disks and the load of the real machine.
        looking = typed("4. Look at it").replace("trine doctor", "trine doctor || [ $? = 1 ]")
        print(a.run(looking))
        a.run(typed("5. Monitor it"))
        arguments = f"ARGS=--web.listen-address=127.0.0.1:{PROMETHEUS_PORT}\n"
        (a.root / "etc/default/prometheus").write_text(arguments)
        a.run(typed("5. Monitor it", 1))
        well = (
            "etcd_server_has_leader == 1 and etcd_server_is_learner == 0 "
            "and trine_backup_last_success_timestamp_seconds > 0"
        )
        until(lambda: count(well) == 3, "Prometheus does not see three voters with a backup")
        assert "TrineBackupTooOld" in get(network, 0, PROMETHEUS_PORT, "/api/v1/rules")
        tell("monitored")


def test_an_upgrade_restarts_the_member_and_a_purge_keeps_its_data(built, network, tmp_path):
    with new_machine(built.clean_root, tmp_path / "a", network.entering(0)) as machine:
        install(machine, built, "Debian package")
        modes = machine.run("stat -c '%U:%G %a' /etc/trine /var/lib/trine /var/backups/trine")
        assert modes.splitlines() == ["root:trine 750", "trine:trine 700", "trine:trine 700"]
        configure(machine, "listen-client-urls: http://127.0.0.1:2379\n")
        pid = machine.run("systemctl enable --now trine; cat /run/trine.pid")
        assert get(network, 0, 12379, "/v3/kv/put", b'{"key": "aaaa", "value": "bbbb"}')
        machine.run("dpkg --install trine.deb")
        assert machine.run("cat /run/trine.pid") != pid
        assert "bbbb" in get(network, 0, 12379, "/v3/kv/range", b'{"key": "aaaa"}')
        machine.run(
            "/usr/lib/trine/bin/python -c 'import server.destinations.s3'; dpkg --purge trine"
        )
        paths = ("run/trine.pid", "usr/lib/trine", "etc/trine", "var/lib/trine/state-1.db")
        assert [(machine.root / path).exists() for path in paths] == [False, False, False, True]
