"""`trine history`, `diff` and `undo` from an encrypted archive in S3, with TLS to both."""

import json
import signal
from os import kill
from types import SimpleNamespace

import pytest

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2 as pb
from tests.server.cli.history.test_history_commands import ARCHIVE, Client
from tests.support import command
from tests.support.buckets import CREDENTIALS, mock_s3
from tests.support.certificates import Authority
from tests.support.members import running, trine
from tests.support.pasts import MARKED, key, value
from tests.support.waiting import until

pytestmark = pytest.mark.slow

SHOP, SETTINGS = "namespaces/shop", "configmaps/shop/settings"


def flags(settings):
    return [f"--{name}={each}" for name, each in settings.items()]


@pytest.fixture(scope="module")
def lost(tmp_path_factory):
    """A namespace was deleted after a new key; then the member compacted, and started again."""
    home = tmp_path_factory.mktemp("bucket")
    authority, keys = Authority(home), home / "keys"
    server, user = authority.issue("member", "127.0.0.1"), authority.issue("user", "user")
    (home / "credentials").write_text(CREDENTIALS)
    assert command.trine("encryption", "add-key", str(keys)).code == 0
    port, tls_port = free_ports(2)
    with mock_s3(authority) as endpoint:
        archive = {
            "backup-dir": "s3://bucket/a cluster", "backup-s3-endpoint": endpoint,
            "backup-s3-credentials-file": home / "credentials",
            "backup-s3-ca-file": authority.ca_file, "encryption-key-file": keys,
        }  # fmt: skip
        tls = {
            "listen-client-urls": f"http://127.0.0.1:{port},https://127.0.0.1:{tls_port}",
            "cert-file": server.cert_file, "key-file": server.key_file,
            "trusted-ca-file": authority.ca_file,
        }  # fmt: skip
        access = {
            "endpoints": f"https://127.0.0.1:{tls_port}", "cacert": authority.ca_file,
            "cert": user.cert_file, "key": user.key_file, "command-timeout": "60s",
        }  # fmt: skip
        with running(trine(home / "data", *flags(archive | tls), *ARCHIVE, port=port)) as member:
            client = Client(member)

            def archived():
                revision = client.put("/other", b"")
                fetch = "backup", "fetch", f"--revision={revision}", str(home / f"{revision}.db")
                until(lambda: command.trine(*fetch, *flags(archive)).code == 0, "not archived")
                return revision

            archived()
            client.put(SHOP, value(SHOP))
            first = client.put(SETTINGS, value(SETTINGS, {"size": 1}))
            archived()
            assert command.trine("encryption", "add-key", str(keys)).code == 0
            kill(member.pid, signal.SIGHUP)
            client.put(SETTINGS, value(SETTINGS, {"size": 2}))
            client.put(SHOP, value(SHOP, **MARKED))
            client.delete(SETTINGS, SHOP)
            client.ask("KV/Compact", pb.CompactionRequest(revision=archived()))
            member.stop()
            member.start()

            def run(words, settings=archive):
                return command.trine(*words.split(), *flags(access | settings))

            yield SimpleNamespace(run=run, archive=archive, client=client, first=first, home=home)


def changes(told):
    assert told.code == 0, told.err
    lines = map(json.loads, told.out.splitlines())
    return [(each["action"], each["object"]) for each in lines]


def test_history_and_diff_read_the_bucket(lost):
    history = [(action, SETTINGS) for action in ("created", "changed", "deleted")]
    assert changes(lost.run("history cm/settings -n shop -wjson")) == history
    assert changes(lost.run("history cm/settings -n shop -wjson --since=1h")) == history
    found = changes(lost.run(f"diff -n shop -wjson --since-revision={lost.first}"))
    assert sorted(found) == [("deleted", SETTINGS), ("deleted", SHOP)]
    config = lost.home / "trine.yaml"
    config.write_text("".join(f"{name}: {each}\n" for name, each in lost.archive.items()))
    assert (
        changes(lost.run("history cm/settings -n shop -wjson", {"config-file": config})) == history
    )


@pytest.mark.parametrize(
    ("left_out", "advice"),
    [
        ("encryption-key-file", "--encryption-key-file"),
        ("backup-s3-ca-file", "--backup-s3-ca-file"),
        ("backup-s3-credentials-file", "--backup-s3-credentials-file"),
        ("backup-dir", "--backup-dir"),
    ],
)
@pytest.mark.parametrize("words", ["history cm/settings -n shop", "undo ns/shop --yes"])
def test_a_flag_that_is_missing_is_named(lost, left_out, advice, words, monkeypatch):
    for name in ("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_PROFILE"):
        monkeypatch.delenv(name, raising=False)
    told = lost.run(words, {name: each for name, each in lost.archive.items() if name != left_out})
    assert (told.code, advice in told.err) == (1, True), told.err
    assert lost.client.contents("/registry/") == {}


def test_undo_brings_the_namespace_back(lost):
    told = lost.run("undo ns/shop --yes --check-after=0")
    assert (told.code, told.out.splitlines()[-1]) == (0, "Checked: 2 of 2 restored are there.")
    found = lost.client.contents("/registry/")
    assert sorted(found) == [key(SETTINGS), key(SHOP)]
    assert json.loads(found[key(SETTINGS)].value)["spec"] == {"size": 2}
