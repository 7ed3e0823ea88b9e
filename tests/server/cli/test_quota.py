"""`trine quota` and the flags for limits and room, on real members."""

import json
import os
import re
from pathlib import Path

import pytest

from core.model.errors import NO_SPACE
from tests.released.writing import ALICE, ROOT, Writer
from tests.support import members
from tests.support.command import Told, trine
from tests.support.quotas import put, puts, refusal
from tests.support.waiting import until

WIDGETS = "/registry/example.com/widgets/"
AUTOMATIC = ("--quota-auto-compaction", "--quota-auto-disarm")


def on(member, *words: str) -> Told:
    return trine(*words, f"--endpoints={member.endpoint}", "--command-timeout=60s")


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (("set", "/a/"), "give PREFIX and SIZE, or --each-resource and SIZE."),
        (("set", "--each-resource", "/a/", "1"), "give PREFIX and SIZE, or --each-resource"),
        (("set", "/a/", "lots"), '"lots" is not a size: give a size such as 500MiB'),
        (("set", "/a/", "120%"), "give a share above 0% and up to 100%."),
        (("set", "", "1MiB"), "the prefix is empty"),
        (("set", "/\x1b[2J", "1MiB"), "a prefix must be UTF-8 text without control characters."),
        (("remove", "/\udcff"), "a prefix must be UTF-8 text without control characters."),
        (("remove", "/" * 257), "a prefix has 256 bytes at most."),
        (("remove",), "give PREFIX or --each-resource."),
    ],
)
def test_wrong_arguments_are_refused_before_anything_is_sent(words, sentence, tmp_path) -> None:
    told = trine("quota", *words, f"--endpoints=unix://{tmp_path}/none")
    assert (told.code, sentence in told.err) == (2, True), told.err


@pytest.mark.full
def test_limits_are_set_listed_kept_and_removed_and_override_the_flags(tmp_path: Path) -> None:
    flags = ("--quota-backend-bytes=1024000", "--quota-each-resource=1%", "--quota-prefix=/b/=1MiB")
    with members.running(members.trine(tmp_path / "m", *flags)) as member:
        assert put(member, f"{WIDGETS}1", 10_000) == ""
        assert put(member, f"{WIDGETS}2") == refusal(WIDGETS, "10 KiB")
        assert on(member, "quota", "set", "/b/", "2KiB").out == (
            "/b/ is limited to 2 KiB. No key begins with it yet.\n"
        )
        assert [put(member, key, 2_000) for key in ("/b/1", "/b/2")] == [
            "",
            refusal("/b/", "2 KiB"),
        ]
        until(lambda: "has reached its limit" in member.log_text(), "no refusal is logged")
        rows = on(member, "quota", "list").out.splitlines()[3:-1]
        assert [re.split(r" *\| *", row)[1:-1] for row in rows] == [
            [f"each resource; largest: {WIDGETS}", "10 KiB (1% of the quota)", "10.4 KiB", "104%",
             "1", "1", "configuration"],
            ["/b/", "2 KiB", "2.6 KiB", "128%", "1", "1", "trine quota"],
        ]  # fmt: skip
        assert on(member, "quota", "set", WIDGETS, "unlimited").out == f"{WIDGETS} is unlimited.\n"
        member.kill()
        member.start()
        assert [put(member, key) for key in (f"{WIDGETS}2", "/b/2")] == [
            "",
            refusal("/b/", "2 KiB"),
        ]
        assert on(member, "quota", "remove", "/b/").out == (
            "Removed the limit on /b/.\nThat of the member's configuration applies again. /b/ is "
            "limited to 1 MiB. It holds 2.6 KiB. The quota of 1000 KiB is reached first.\n"
        )
        assert put(member, "/b/2") == ""
        for prefix, words in (
            ("/b/", "is in this member's configuration"),
            ("/c/", "has no limit"),
        ):
            told = on(member, "quota", "remove", prefix)
            assert (told.code, words in told.err) == (1, True), told.err
        listed = json.loads(on(member, "quota", "list", "-wjson").out)["limits"]
        assert [(each["size"], each["keys"]) for each in listed] == [
            ("1%", 0), ("1MiB", 2), ("unlimited", 0),
        ]  # fmt: skip


@pytest.mark.full
def test_with_users_only_root_changes_limits_and_others_are_held_to_them(tmp_path: Path) -> None:
    with members.running(members.trine(tmp_path / "m", "--bcrypt-cost=4")) as member:
        Writer(member.endpoint).users()
        root, alice = (f"--user={name}:{password}" for name, password in (ROOT, ALICE))
        assert on(member, "put", "/a/1", "v", root).code == 0
        for words in (("set", "/a/", "1"), ("remove", "/a/"), ("list",)):
            assert "user name is empty" in on(member, "quota", *words).err
            assert "permission denied" in on(member, "quota", *words, alice).err
        assert "refused from now on" in on(member, "quota", "set", "/a/", "1", root).out
        assert refusal("/a/", "1 B") in on(member, "put", "/a/2", "v", root).err
        assert "permission denied" in on(member, "put", "/a/2", "v", alice).err


@pytest.mark.full
@pytest.mark.parametrize(
    ("quota_mib", "value_bytes"),
    [
        (8, 32 << 10),
        pytest.param(256, 64 << 10, marks=pytest.mark.slow),
        pytest.param(32, 1 << 10, marks=pytest.mark.slow),
    ],
)
def test_one_key_rewritten_for_ten_times_the_quota_is_never_refused(
    quota_mib: int, value_bytes: int, tmp_path: Path
) -> None:
    quota_bytes = quota_mib << 20
    count = 10 * quota_bytes // (value_bytes + 450) + 1
    flags = (f"--quota-backend-bytes={quota_bytes}", *AUTOMATIC)
    with members.running(members.trine(tmp_path / "m", *flags)) as member:
        # Random values, so that no old version becomes a delta.
        pairs = ((b"hot", os.urandom(value_bytes)) for _ in range(count))
        assert puts(member, pairs, at_once=64) == {"": count}
        status = Path(f"/proc/{member.pid}/status").read_text()
        peak_bytes = int(re.search(r"VmHWM:\s*(\d+) kB", status)[1]) << 10
        used_bytes = member.metrics()["etcd_mvcc_db_total_size_in_use_in_bytes"]
        print(f"\n{count} puts; peak {peak_bytes >> 20} MiB; account {used_bytes / 2**20:.1f} MiB")
        assert peak_bytes <= quota_bytes + quota_bytes // 5 + (96 << 20)
        assert quota_bytes // 2 < used_bytes < quota_bytes
        until(lambda: "compacted, because old versions" in member.log_text(), "it logs nothing")


@pytest.mark.full
def test_nospace_ends_by_itself_once_keys_are_deleted(tmp_path: Path) -> None:
    flags = ("--quota-backend-bytes=100000", *AUTOMATIC)
    with members.running(members.trine(tmp_path / "m", *flags)) as member:
        pairs = [(b"k%d" % number, bytes(10_000)) for number in range(10)]
        assert puts(member, pairs) == {"": 9, NO_SPACE.text: 1}
        assert on(member, "del", "k1").out == "1\n"
        until(lambda: put(member, "k1", 10_000) == "", "writes stay refused")
        until(lambda: "ended the alarm NOSPACE" in member.log_text(), "it logs nothing")
