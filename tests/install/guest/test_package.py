"""The Debian package under systemd, by the commands of INSTALL and RESTORE."""

import json
from base64 import b64decode

from server.version import TRINE_VERSION
from tests.install.guest.disk import ADDRESS, INSIDE
from tests.install.guest.steps import RELEASE_CHECK, step
from tests.install.machines import blocks

pytestmark = RELEASE_CHECK
AS_ADMIN = ". ./admin.env;"
PUTS_BEFORE_CUT = 400


@step(begins=None, leaves="new")
def test_a_new_machine_runs_systemd(guest):
    assert guest.attempt("systemctl is-system-running --wait").out == "running\n"


@step(begins="new", leaves="installed")
def test_the_installation_starts_nothing(guest, built, say):
    guest.send("/root", built.out / "trine.deb")
    guest.run(blocks("Debian package")[0])
    say(guest.run("dpkg-query --show trine").strip())
    assert unit(guest, "ActiveState", "UnitFileState") == ("inactive", "disabled")
    modes = guest.run("stat -c '%U:%G %a' /etc/trine /var/lib/trine /var/backups/trine")
    assert modes.splitlines() == ["root:trine 750", "trine:trine 700", "trine:trine 700"]


@step(begins="installed", leaves="serving")
def test_the_member_serves_with_tls_and_takes_backups_in_its_sandbox(guest):
    guest.run(blocks("1. Open the metrics port")[0])
    guest.run(blocks("2. Begin the cluster")[0])
    assert unit(guest, "ActiveState", "NRestarts") == ("active", "0")
    looking = blocks("4. Look at it")[0].splitlines(keepends=True)
    exports = "".join(line for line in looking if line.startswith("export"))
    guest.run(f"cat >admin.env <<END\n{exports}END")
    guest.run(looking[0])
    guest.run(
        f"{AS_ADMIN} etcdctl put hello world; etcdctl snapshot save backup.db; etcdctl defrag"
    )
    guest.until("ls /var/backups/trine/*.db")
    # Doctor finds an emulated disk slow, and backups beside the data.
    guest.run("".join(looking[1:]).replace("trine doctor", "trine doctor || [ $? = 1 ]"))
    assert_demands_a_certificate(guest)
    status = guest.run(f"cat /proc/{unit(guest, 'MainPID')[0]}/status").splitlines()
    assert {"CapBnd:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"} <= set(status)
    assert [line for line in log(guest) if line["level"] in ("error", "fatal")] == []
    assert guest.run("find /var/lib/trine /var/backups/trine ! -user trine") == ""


@step(begins="serving", leaves="reloaded")
def test_a_reload_and_a_hangup_leave_the_member_running(guest):
    before = unit(guest, "MainPID", "NRestarts", "ActiveState")
    for count, command in enumerate(("systemctl reload trine", f"kill -HUP {before[0]}"), 1):
        guest.run(command)
        guest.until(f"(($(journalctl -u trine | grep -c 'finished the reload') >= {count}))")
        assert value(guest, "hello") == "world"
        assert unit(guest, "MainPID", "NRestarts", "ActiveState") == before
    reloads = [line for line in log(guest) if line["msg"].startswith("finished the reload")]
    assert [(line["level"], bool(line["reloaded"])) for line in reloads] == [("info", True)] * 2


@step(begins="reloaded", leaves="restarted")
def test_the_watchdog_restarts_a_member_that_hangs_and_the_journal_has_its_stacks(guest):
    guest.run(f"kill -STOP {unit(guest, 'MainPID')[0]}")
    guest.until("systemctl show trine -p NRestarts | grep =1 && systemctl is-active trine")
    journal = guest.run("journalctl -u trine -o cat")
    assert "Failed with result 'watchdog'" in journal
    stacks = journal.partition("Fatal Python error: Aborted")[2]
    assert "most recent call first" in stacks
    assert "/server/main.py" in stacks
    assert value(guest, "hello") == "world"


@step(begins="restarted", leaves="recovered")
def test_a_power_cut_under_writes_loses_none_that_was_acknowledged(guest, say):
    guest.send("/root", INSIDE / "writer.py")
    guest.run("touch unsynced; sync")
    lines = guest.cut_power_during(f"{AS_ADMIN} python3 writer.py", PUTS_BEFORE_CUT)
    guest.boot()
    guest.until("systemctl is-active trine")
    unsynced = guest.run("cat unsynced").count("\n")
    say(f"{len(lines)} puts were acknowledged; a file without fsync has kept {unsynced} lines")
    assert unsynced < len(lines)
    assert lost(guest, lines) == []
    assert lost(guest, ["w/never 7"]) == ["w/never"]
    assert unit(guest, "NRestarts") == ("0",)


@step(begins="recovered", leaves="restored")
def test_the_documented_restore_keeps_tls_and_client_authentication(guest):
    def revision():
        return json.loads(guest.run(f"{AS_ADMIN} etcdctl get x -w json"))["header"]["revision"]

    guest.run(f"{AS_ADMIN} etcdctl put hello later")
    before = revision()
    (block,) = blocks("A single member", "RESTORE")
    guest.run(block.replace("trine restore", "echo y | trine restore"))
    assert value(guest, "hello") == "world"
    assert revision() > before
    assert_demands_a_certificate(guest)


@step(begins="restored")
def test_remove_and_purge_stop_the_member_and_keep_its_data(guest):
    def existing():
        paths = "/usr/bin/trine /usr/lib/trine /etc/trine/trine.yaml /var/lib/trine/state-*.db"
        return guest.attempt(f"ls -d {paths} /var/backups/trine/*.db | cut -d/ -f2,3 | uniq").out

    guest.run("apt-get remove -y trine")
    assert guest.attempt("pgrep -u trine").out == ""
    assert existing().split() == ["etc/trine", "var/backups", "var/lib"]
    guest.run("apt-get purge -y trine")
    assert existing().split() == ["var/backups", "var/lib"]
    assert guest.run("find /etc/systemd -name 'trine*'") == ""


@step(begins="new", leaves="previous")
def test_the_last_release_serves(guest, previous_package):
    guest.send("/root", previous_package)
    guest.run(blocks("Debian package")[0])
    guest.run(blocks("1. Open the metrics port")[0])
    guest.run("systemctl enable --now trine; touch admin.env; etcdctl put hello world")
    guest.until("ls /var/backups/trine/*.db")


@step(begins="previous")
def test_an_upgrade_restarts_the_member_with_its_data_and_settings(guest, built):
    settings = guest.run("cat /etc/trine/trine.yaml")
    guest.send("/root", built.out / "trine.deb")
    guest.run(*blocks("Upgrade and remove"))
    guest.until(f"curl -fs http://127.0.0.1:2379/version | grep -F '\"{TRINE_VERSION}'")
    guest.until("systemctl is-active trine")
    assert unit(guest, "UnitFileState", "NRestarts") == ("enabled", "0")
    assert guest.run("cat /etc/trine/trine.yaml") == settings
    assert value(guest, "hello") == "world"
    guest.run("etcdctl put hello again; systemctl reload trine")
    guest.run("trine backup verify latest --config-file /etc/trine/trine.yaml")


def unit(guest, *properties):
    shown = guest.run(f"systemctl show trine -p {','.join(properties)}")
    values = dict(line.split("=", 1) for line in shown.splitlines())
    return tuple(values[name] for name in properties)


def log(guest):
    lines = guest.run("journalctl -u trine -o cat").splitlines()
    return [json.loads(line) for line in lines if line.startswith("{")]


def value(guest, key):
    return guest.run(f"{AS_ADMIN} etcdctl get --print-value-only {key}").strip()


def assert_demands_a_certificate(guest):
    def answer(options):
        return guest.attempt(f"{AS_ADMIN} curl -sS {options}:2379/v3/kv/range -d '{body}'")

    body = '{"key": "aGVsbG8="}'
    trusting = "--cacert $ETCDCTL_CACERT"
    known = answer(f"{trusting} --cert $ETCDCTL_CERT --key $ETCDCTL_KEY https://{ADDRESS}")
    assert json.loads(known.out)["count"] == "1"
    for stranger in (f"{trusting} https://{ADDRESS}", f"http://{ADDRESS}", "http://127.0.0.1"):
        assert "kvs" not in answer(stranger).out


def lost(guest, acknowledged):
    """Return the keys of `writer.py` that lack their acknowledged revision or their value."""
    whole = {}
    for row in json.loads(guest.run(f"{AS_ADMIN} etcdctl get --prefix w/ -w json"))["kvs"]:
        key = b64decode(row["key"])
        if b64decode(row["value"]) in (key * 100, key * 5000):
            whole[key.decode()] = str(row["mod_revision"])
    return [key for key, revision in map(str.split, acknowledged) if whole.get(key) != revision]
