"""What older releases let clients store fails no probe, scrape, page, dial, start or snapshot."""

import base64
import json
import sys
import urllib.error
import urllib.request

import pytest

from jepsen.environment.ports import free_ports
from tests.support.command import trine
from tests.support.members import running, trine_with_peers
from tests.support.waiting import until

pytestmark = pytest.mark.full

WITHOUT_CHECKS = """
from net.etcd import auth, cluster, handlers
from server.main import cli
auth.NAME_BYTES_MAX, cluster._peer_urls, handlers.AlarmKind = 1 << 20, tuple, [255]
cli.main()
"""
NAME = "\0\x1b\n\"'<\\\U0010ffff" + "n" * 40_000
KEY = base64.b64encode(b"/\xff\0\x1b/\xed\xa0\x80/").decode()


def post(member, path, **fields):
    request = urllib.request.Request(f"{member.url}/v3/{path}", json.dumps(fields).encode())
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def test_odd_values_of_an_older_release_are_shown_and_can_be_removed(tmp_path):
    member, (page, nobody) = trine_with_peers(tmp_path / "d"), free_ports(2)
    urls = [f"http://127.0.0.1:{nobody}\n", f"http://{'a' * 64}:1", f"http://127.0.0.1:{nobody}?\0"]
    command = member._command
    member._command = [sys.executable, "-c", WITHOUT_CHECKS, *command[3:]]
    with running(member):
        post(member, "lease/grant", ID=-(2**63), TTL=9_000_000_000)
        post(member, "kv/put", key=KEY, lease=-(2**63))
        post(member, "maintenance/alarm", action=1, memberID=2**64 - 1, alarm=200)
        post(member, "auth/user/add", name=NAME, options={"no_password": True})
        post(member, "auth/role/add", name=NAME)
        post(member, "auth/role/grant", name=NAME, perm={"permType": 99, "key": KEY})
        post(member, "auth/user/grant", user=NAME, role=NAME)
        added = post(member, "cluster/member/add", peerURLs=urls, isLearner=True)["member"]["ID"]
    member._command = [*command, f"--listen-metrics-urls=http://127.0.0.1:{page}"]
    with running(member):
        assert post(member, "auth/user/get", name=NAME)["roles"] == [NAME]
        assert member.get("/readyz") == b"ok\n"
        with pytest.raises(urllib.error.HTTPError) as refused:
            member.get("/health")
        with refused.value:
            assert json.load(refused.value)["reason"] == "ALARM UNKNOWN"
        alarm = 'etcd_debugging_server_alarms{alarm_type="200",server_id="ffffffffffffffff"}'
        assert member.metrics()[alarm] == 1
        with urllib.request.urlopen(f"http://127.0.0.1:{page}/status", timeout=60) as shown:
            assert shown.status == 200
        endpoint, file = f"--endpoints={member.endpoint}", str(tmp_path / "snapshot")
        assert "alarm of the unknown type 200" in trine("doctor", endpoint).out
        until(lambda: member.log_lines("cannot connect to a member; retrying"), "no dial")
        assert trine("snapshot", "save", file, endpoint).code == 0
        assert trine("snapshot", "restore", file, f"--data-dir={tmp_path / 'new'}").code == 0
        post(member, "maintenance/alarm", action=2, memberID=2**64 - 1, alarm=200)
        post(member, "auth/role/delete", role=NAME)
        post(member, "auth/user/delete", name=NAME)
        assert len(post(member, "cluster/member/remove", ID=added)["members"]) == 1
        assert json.loads(member.get("/health"))["health"] == "true"
