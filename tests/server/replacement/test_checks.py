"""What a takeover, a move or a restore refuses or names before the point of no return."""

import socket
from pathlib import Path

import pytest
from attrs import evolve

from server.configuration.preflight import preflight
from server.directory.refusals import RefusedToStartError
from server.directory.takeover import take_over
from server.replacement.account import Account, Charge
from server.replacement.checks import Predecessor, Start, Successor, findings, lack_of_room
from server.replacement.handshake import Credentials
from tests.files import making
from tests.support.certificates import Authority
from tests.support.command import trine
from tests.support.configured import configured
from tests.support.no_room import without_room_for

MIB = 1 << 20
PLAIN, SECURE = "http://127.0.0.1:7", "https://127.0.0.1:7"


def told(old_url: str, listen: str, *flags: str, start=Start.UNDER_WAY, **known) -> list[str]:
    """Return the findings; a fault begins with an exclamation mark."""
    config = configured(
        f"--listen-client-urls={listen}", "--advertise-client-urls=http://n:1", *flags
    )
    old = Predecessor(**{"client_urls": [old_url], "is_running": True, **known})
    new = Successor(evolve(config, quota_bytes=MIB), start, "do otherwise")
    return ["!" * each.is_fault + each.text for each in findings(old, new, Charge())]


def test_a_resource_near_the_limit_of_each_is_a_warning() -> None:
    account, old = Account(), Predecessor(client_urls=[], is_running=True)
    keys = [b"secrets/a/1", b"secrets/b/1", b"leases/a/1", b"leases/a/2", *[b"pods/a/1"] * 2]
    for n, key in enumerate(keys, 2):
        account.add([(n, n, 0, b"/registry/" + key, 0, n, 1, 0, 0, bytes(50_000))])

    def warnings(*flags: str) -> list[tuple[str, bool]]:
        new = Successor(evolve(configured(*flags), quota_bytes=MIB), Start.LATER, "")
        return findings(old, new, account.charge(0))

    assert warnings("--quota-each-resource=10%") == [
        (
            "/registry/secrets/ takes up to 99.0 KiB, and --quota-each-resource refuses new "
            "objects from 102.4 KiB on: raise that setting, or the quota",
            False,
        )
    ]
    assert warnings() == warnings("--quota-each-resource=13%") == []
    assert warnings("--quota-each-resource=10%", "--quota-prefix=/registry/secrets/=50%") == []


def test_data_at_the_quota_is_a_fault_and_data_near_it_a_warning() -> None:
    assert lack_of_room(Charge(79 * MIB), 100 * MIB) is None
    assert lack_of_room(Charge(80 * MIB), 100 * MIB).is_fault is False
    assert lack_of_room(Charge(40 * MIB, 60 * MIB), 100 * MIB) == (
        "the data takes up to 100.0 MiB, and the quota of the new member is 100.0 MiB: give "
        "--quota-backend-bytes=158334976, which needs 277.2 MiB of memory; or give --drop-history, "
        "which leaves 60.0 MiB of old versions behind and moves 40.0 MiB",
        True,
    )
    assert " of memory, while " in lack_of_room(Charge(1 << 50), MIB).text


@pytest.mark.parametrize(
    ("old", "listen", "stays"),
    [
        (PLAIN, PLAIN, True),
        ("http://localhost:7", PLAIN, True),
        (PLAIN, "http://0.0.0.0:7", True),
        ("http://n:1", PLAIN, True),
        ("unix:///a/kine.sock:12379", "unix:///a/kine.sock:12379", True),
        (PLAIN, "http://127.0.0.1:8", False),
        ("http://127.0.0.2:7", PLAIN, False),
        ("unix:///a/kine.sock", PLAIN, False),
        ("http://[:7", PLAIN, False),
    ],
)
def test_an_address_that_does_not_stay_is_named(old: str, listen: str, stays: bool) -> None:
    lost = f"the new member does not serve {old}, but {listen}: change its flags, or its clients"
    assert told(old, listen) == ([] if stays else [lost])


def test_only_the_source_may_hold_an_address() -> None:
    with socket.create_server(("127.0.0.1", 0)) as holder:
        url = f"http://127.0.0.1:{holder.getsockname()[1]}"
        assert told(url, url, start=Start.NEXT) == []
        assert told(PLAIN, url, start=Start.NEXT)[-1].startswith(f"{url} is in use")
        assert told(url, url, start=Start.NEXT, is_running=False)[0].startswith("!cannot listen")


def test_the_loss_of_tls_is_a_fault_unless_another_command_starts_the_member() -> None:
    what = (
        "the source serves only with TLS, and the new member without: give it the source's URLs "
        "and certificates"
    )
    assert told(SECURE, PLAIN) == [f"!{what}, or do otherwise"]
    assert told(SECURE, PLAIN, start=Start.LATER) == [f"{what} when you start it"]


def test_a_plain_url_that_etcd_has_only_published_does_not_forbid_tls(tmp_path: Path) -> None:
    """With a configuration file that advertises nothing, etcd publishes http://localhost:2379."""
    pair = Authority(tmp_path).issue("member", "127.0.0.1")
    files = f"--cert-file={pair.cert_file}", f"--key-file={pair.key_file}"
    assert told("http://localhost:7", SECURE, *files, is_running=False) == [
        f"the source advertises http://localhost:7, and the new member has {SECURE}: if clients "
        "use that URL, change its flags, or its clients"
    ]


def test_a_log_file_that_would_end_the_start_is_a_fault(tmp_path: Path) -> None:
    def tried(flag: str, start: Start = Start.NEXT) -> list[str]:
        return told(PLAIN, PLAIN, flag, start=start)

    assert tried(f"--log-outputs=stderr,/dev/null,{tmp_path}/new.log") == []
    assert tried(f"--log-outputs={tmp_path}/no/log") == [
        f"!--log-outputs: cannot write {tmp_path}/no/log"
    ]
    assert tried(f"--log-outputs={tmp_path}") == [f"!--log-outputs: cannot write {tmp_path}"]
    assert tried(f"--log-outputs={tmp_path}", Start.LATER) == []
    assert not list(tmp_path.iterdir())


def test_the_clients_certificates_are_tried_on_the_new_member(tmp_path: Path) -> None:
    ours, other = Authority(tmp_path), Authority(tmp_path, "other")
    client = ours.issue("client", "c", common_name="apiserver")
    known = {"client": Credentials(ours.ca_file, client.cert_file, client.key_file)}

    def tried(issuer: Authority, name: str, *flags: str, old: str = SECURE) -> str:
        pair = issuer.issue("member", name)
        files = f"--cert-file={pair.cert_file}", f"--key-file={pair.key_file}"
        return "\n".join(told(old, SECURE, *files, *flags, reached_at=[old], **known))

    trusted = f"--trusted-ca-file={ours.ca_file}"
    refused = f"!with the certificates that reach {SECURE} now, the"
    assert tried(ours, "127.0.0.1", trusted) == ""
    assert tried(other, "127.0.0.1", trusted).startswith(f"{refused} member's certificate is")
    assert "IP address mismatch" in tried(ours, "127.0.0.2", trusted)
    untrusted = tried(ours, "127.0.0.1", f"--trusted-ca-file={other.ca_file}")
    assert untrusted.startswith(f"{refused} client's certificate is refused")
    named = tried(ours, "127.0.0.1", trusted, "--client-cert-allowed-hostname=d")
    assert named.startswith(f"{refused} certificate has no allowed host name")
    assert tried(ours, "127.0.0.1").startswith("the new member asks clients for no certificate")
    assert tried(ours, "127.0.0.1", trusted, old=PLAIN).startswith(f"!clients use {PLAIN}, and")


def served(directory: Path, *more: str) -> tuple[str, ...]:
    urls = "--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://n:1"
    return f"--data-dir={directory}", *urls, *more


LARGE = making.request(put={"key": b"large", "value": bytes(9000)})
SECURED = {b"9": b'{"id": 9, "name": "a", "clientURLs": ["https://127.0.0.1:7"]}'}


@pytest.mark.parametrize(
    ("records", "members", "quota", "why"),
    [
        ([], {}, 999, "new member is 999 B: give --quota-backend-bytes=1048576, which needs 97.2"),
        ([making.entry(making.APPLIED + 1, LARGE)], {}, 9999, "the data takes up to 12.7 KiB"),
        ([], SECURED, MIB, "the source serves only with TLS"),
    ],
    ids=["database above the quota", "log above the quota", "without TLS"],
)
def test_a_takeover_and_its_dry_run_refuse_the_same_and_change_nothing(
    records: list, members: dict, quota: int, why: str, tmp_path: Path
) -> None:
    buckets = {**making.BUCKETS, b"members": members or making.BUCKETS[b"members"]}
    making.etcd_directory(tmp_path, making.etcd_log((*making.HEAD, *records)), buckets)
    flags = served(tmp_path, f"--quota-backend-bytes={quota}")
    with pytest.raises(RefusedToStartError, match=why) as refused:
        take_over(str(tmp_path), "", None, config=preflight(configured(*flags)))
    dry = trine("serve", "--dry-run", *flags)
    assert (dry.code, dry.err) == (1, f"trine serve: {refused.value}.\n")
    assert [each.name for each in tmp_path.iterdir()] == ["member"]


def test_a_dry_run_of_a_takeover_tells_its_size_and_warnings(tmp_path: Path) -> None:
    assert trine("serve", *served(tmp_path), "--dry-run").code == 2
    making.etcd_directory(tmp_path, making.etcd_log(making.HEAD))
    dry = trine("serve", *served(tmp_path, f"--quota-backend-bytes={MIB}"), "--dry-run")
    assert (dry.code, dry.out) == (
        0,
        f"A start would take over {tmp_path} at revision 5. The data takes up to 3.3 KiB of a "
        "quota of 1.0 MiB. Nothing was changed.\n",
    )
    assert "the new member does not serve http://c, but" in dry.err
    assert [each.name for each in tmp_path.iterdir()] == ["member"]


def test_a_restore_names_the_quota_that_it_needs_and_a_failure_to_keep_etcd_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = str(making.kine(tmp_path / "state.db"))
    assert "By default" not in trine("snapshot", "restore", source, f"--data-dir={tmp_path}/1").err
    monkeypatch.setattr("server.restore.cautions.QUOTA_DEFAULT_BYTES", 999)
    without_room_for("member", monkeypatch)
    told = trine("snapshot", "restore", source, f"--data-dir={tmp_path}/2")
    assert told.code == 0
    assert "the quota of the new member is 999 B: give --quota-backend-bytes=" in told.err
    assert f"cannot create {tmp_path}/2/member: No space left on device" in told.err
