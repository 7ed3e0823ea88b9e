"""The archive runs a member on machines without Python, authorities, time zones or OpenSSL."""

import re
import shutil
import subprocess

import pytest

from tests.install.machines import blocks, new_machine
from tests.support.sources import CHECKOUT
from tests.support.waiting import until

pytestmark = pytest.mark.slow
TOP = "/srv/any where/trine"
CLIENT = "--endpoints=https://127.0.0.1:12379 --cacert=ca.crt --cert=ann.crt --key=ann.key"
SERVE = """
trine certs init --name a --address 127.0.0.1 --data-dir data
trine serve --data-dir data --listen-client-urls https://127.0.0.1:12379 \
  --listen-peer-urls https://127.0.0.1:12380 --backup-dir backups \
  --backup-schedule 'CRON_TZ=Asia/Kathmandu */20 * * * * *' >log 2>&1 &
echo $! >pid
"""
# As the client for S3 does it, without --backup-s3-ca-file.
FETCH = """
import urllib3
pool = urllib3.PoolManager(cert_file="ann.crt", key_file="ann.key", retries=False)
try:
    print(pool.request("GET", "https://127.0.0.1:12379/version").status)
except urllib3.exceptions.SSLError:
    print("not trusted")
"""
OF_GLIBC = re.compile(r"(ld|lib(c|m|dl|pthread|rt|util|resolv|nss_[a-z]+))[-.]")
COUNT = "import ssl; print(len(ssl.create_default_context().get_ca_certs()))"


@pytest.fixture(params=["bookworm", "bullseye"], ids=["Debian 12", "Debian 11"])
def machine(request, places, archive, network, tmp_path):
    root = places.clean_root.with_name(f"{places.clean_root.name}-bare-{request.param}")
    if not root.exists():
        made = tmp_path / "made"
        command = ["unshare", "--mount", "debootstrap", "--variant=minbase", request.param, made]
        subprocess.run(command, check=True)
        shutil.move(made, root)
    with new_machine(root, tmp_path / "a", network.entering(0)) as machine:
        machine.run("rm -rf /usr/share/zoneinfo /etc/ssl /usr/lib/*/lib{ssl,crypto,stdc++}.so*")
        assert machine.run("find /usr/bin /usr/lib -maxdepth 2 -name '*python*'") == ""
        shutil.copy(archive, machine.root / "root")
        yield machine


def test_a_member_serves_tls_and_takes_backups_wherever_the_archive_lies(machine, archive):
    home, python = machine.root / "root", f"'{TOP}/python/bin/python3'"
    machine.run(
        f"mkdir -p '{TOP}'; tar -C '{TOP}/..' -xf {archive.name}\n"
        f"ln -s '{TOP}/bin/trine' /usr/local/bin\n"
        f"export PYTHONHOME=/none PYTHONPATH=/none\n{SERVE}"
    )
    until(lambda: "ready to serve" in (home / "log").read_text(), "it is not ready")
    machine.run("trine certs client ann --data-dir data")
    assert machine.run(f"trine put k v {CLIENT}; trine get k {CLIENT}") == "OK\nk\nv\n"
    # A member starts a process for each of these three.
    machine.run(f"trine snapshot save saved.db {CLIENT}")
    assert machine.run("trine shell --data-dir data 'SELECT 6 * 7 AS n'").split() == ["n", "42"]
    until(lambda: any(home.glob("backups/*-r2-*.db")), "no backup has the put")
    machine.run("trine backup verify latest --backup-dir backups")

    mapped = set(re.findall(r" (/.*\.so.*)", machine.run("cat /proc/$(cat pid)/maps")))
    assert any("/net/native/_native." in path for path in mapped)
    others = {path.rpartition("/")[2] for path in mapped if not path.startswith(TOP)}
    assert {name for name in others if not OF_GLIBC.match(name)} == set()

    assert int(machine.run(f"{python} -c '{COUNT}'")) > 100
    assert machine.run(f"{python} -c '{FETCH}'") == "not trusted\n"
    machine.run("install -D ca.crt /etc/ssl/certs/ca-certificates.crt")
    assert machine.run(f"{python} -c '{FETCH}'") == "200\n"

    machine.run("kill $(cat pid)")
    until(lambda: '"msg":"stopped"' in (home / "log").read_text(), "it does not stop")


def test_the_page_installs_it_and_names_its_oldest_glibc(machine):
    (typed,) = blocks("Archive")
    machine.run(f"umask 077; {typed}\ntouch /opt/trine/python/stale /opt/trine/mine\n{typed}")
    kept = [(machine.root / "opt/trine" / name).exists() for name in ("python/stale", "mine")]
    assert kept == [False, True]
    told = machine.run("setpriv --reuid=trine --regid=trine --init-groups trine version")
    assert told.endswith("Wire: native\n")
    (oldest,) = re.findall(
        r"glibc [\d.]+ or newer", (machine.root / "opt/trine/README").read_text()
    )
    assert oldest in (CHECKOUT / "docs/INSTALL.md").read_text()
