"""Checks before a start, and the quota that results from them."""

import os
from pathlib import Path

import attrs
import pytest

from server.configuration.config import QUOTA_DEFAULT_BYTES, Config, ConfigError, configure
from server.configuration.memory import MemoryLimit, quota_most_bytes
from server.configuration.preflight import address_of, preflight, settle_quota
from server.move.moving_in import Target
from tests.support.configured import configured, settings

GIB = 1 << 30
LIMIT = MemoryLimit(8 * GIB, "this machine")
SMALL = MemoryLimit(GIB, "the control group (/memory.max)")


def settled(quota: int, limit: MemoryLimit | None) -> tuple[Config, list[str]]:
    return settle_quota(configured(f"--quota-backend-bytes={quota}"), limit)


def sentences(config: Config) -> tuple[str, ...]:
    with pytest.raises(ConfigError) as caught:
        preflight(config)
    return caught.value.sentences


def in_directory(tmp_path: Path, *args: str) -> Config:
    return configured(f"--data-dir={tmp_path}/d", *args)


def test_no_quota_is_etcds_where_memory_can_hold_it() -> None:
    config, found = settled(0, LIMIT)
    assert (config.quota_bytes, config.notices, found) == (QUOTA_DEFAULT_BYTES, (), [])


def test_no_quota_is_what_memory_can_hold_where_that_is_less() -> None:
    config, found = settled(0, SMALL)
    assert (config.quota_bytes, found) == (quota_most_bytes(GIB), [])
    assert [notice.fields["quota"] for notice in config.notices] == ["773.3 MiB"]


def test_etcds_word_for_no_limit_is_what_memory_can_hold() -> None:
    assert settled(-1, LIMIT)[0].quota_bytes == quota_most_bytes(8 * GIB)


def test_a_quota_that_fits_stays() -> None:
    assert settled(GIB, LIMIT) == (configured(f"--quota-backend-bytes={GIB}"), [])


@pytest.mark.parametrize("quota", [0, -1])
def test_a_default_quota_keeps_below_what_slows_a_member_down(quota: int) -> None:
    soft = MemoryLimit(GIB, "the control group (/memory.high)", is_soft=True)
    config, found = settle_quota(configured(f"--quota-backend-bytes={quota}"), soft, LIMIT)
    assert (config.quota_bytes, found) == (quota_most_bytes(GIB), [])


@pytest.mark.parametrize(("quota", "soft_bytes"), [(GIB, GIB), (0, 64 << 20), (-1, 64 << 20)])
def test_a_member_that_will_be_slowed_down_starts_and_is_warned(
    quota: int, soft_bytes: int
) -> None:
    soft = MemoryLimit(soft_bytes, "the control group (/memory.high)", is_soft=True)
    config, found = settle_quota(configured(f"--quota-backend-bytes={quota}"), soft, LIMIT)
    assert found == []
    assert config.quota_bytes >= GIB
    assert config.notices[0].fields["limit"] == soft.source


def test_what_exceeds_the_hard_limit_too_is_refused() -> None:
    soft = MemoryLimit(GIB, "the control group (/memory.high)", is_soft=True)
    _, found = settle_quota(configured(f"--quota-backend-bytes={8 * GIB}"), soft, LIMIT)
    assert len(found) == 1


def test_a_quota_that_does_not_fit_is_refused_with_the_sum() -> None:
    most = quota_most_bytes(8 * GIB)
    assert settled(8 * GIB, LIMIT)[1] == [
        "--quota-backend-bytes=8589934592 needs 9.7 GiB of memory (8.0 GiB of data, 1.6 GiB for "
        "fragmentation and responses, 96.0 MiB for an idle member), but this machine allows 8.0 "
        f"GiB. Raise the limit, or set --quota-backend-bytes to {most} (6.6 GiB) or less."
    ]


def test_memory_too_small_for_any_member_is_refused() -> None:
    assert settled(0, MemoryLimit(100 << 20, "this machine"))[1] == [
        "this machine allows 100.0 MiB of memory, but a member needs at least 115.2 MiB: raise the "
        "limit."
    ]


def test_an_unknown_memory_trusts_the_quota() -> None:
    assert settled(0, None)[0].quota_bytes == QUOTA_DEFAULT_BYTES
    assert settled(1 << 50, None)[0].quota_bytes == 1 << 50


def test_a_good_machine_passes_and_nothing_is_created(tmp_path: Path) -> None:
    config = preflight(in_directory(tmp_path, "--quota-backend-bytes=16777216"))
    assert config == in_directory(tmp_path, "--quota-backend-bytes=16777216")
    assert os.listdir(tmp_path) == []


def test_files_that_cannot_be_read_are_all_told(tmp_path: Path) -> None:
    config = in_directory(
        tmp_path, "--listen-client-urls=https://:1", "--cert-file=/no/c", "--key-file=/no/k",
        "--trusted-ca-file=/no/a", "--client-crl-file=/no/r",
    )  # fmt: skip
    assert sentences(config) == tuple(
        f"--{flag}={path}: cannot read it: No such file or directory: put a valid certificate in "
        "place."
        for flag, path in (
            ("cert-file", "/no/c"),
            ("key-file", "/no/k"),
            ("trusted-ca-file", "/no/a"),
            ("client-crl-file", "/no/r"),
        )
    )


@pytest.mark.parametrize(
    ("trace", "owner"),
    [
        ("member/wal/0.wal", "etcd"),
        ("metadata1", "k8s-dqlite"),
        ("db/state.db", "kine"),
        ("state.db", "kine"),
    ],
)
def test_the_data_of_another_program_is_left_alone(tmp_path: Path, trace: str, owner: str) -> None:
    file = tmp_path / "d" / trace
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(b"SQLite format 3\0")
    assert sentences(in_directory(tmp_path)) == (
        f"--data-dir={tmp_path}/d: it contains data of {owner}, on which a member cannot start: "
        "take its data to another directory with trine snapshot restore or trine move.",
    )


def test_another_programs_files_do_not_cost_a_member_its_directory(tmp_path: Path) -> None:
    (tmp_path / "d").mkdir()
    (tmp_path / "d/format").write_text("trine data directory, format 1\n")
    (tmp_path / "d/metadata1").touch()
    (sentence,) = sentences(in_directory(tmp_path))
    assert f"Trine's data is whole. To go on with it, move {tmp_path}/d/metadata1 away" in sentence


@pytest.mark.parametrize(
    ("trace", "where", "advice"),
    [
        ("e/member/snap/db", "e/member", "etcd is DIR/e, and a member would start without data "
         "here: set --data-dir=DIR/e."),
        ("d/k3s/db/state.db", "d", "kine is DIR/d/k3s/db, and a member would start without data "
         "here: take its data to another directory with trine snapshot restore or trine move."),
        ("d/a.trine/format", "d", "Trine is DIR/d/a.trine, and a member would start without data "
         "here: set --data-dir=DIR/d/a.trine."),
    ],
)  # fmt: skip
def test_a_path_beside_the_data_does_not_begin_an_empty_member(
    tmp_path: Path, trace: str, where: str, advice: str
) -> None:
    file = tmp_path / trace
    file.parent.mkdir(parents=True)
    file.write_bytes(b"trine data directory" if file.name == "format" else b"SQLite format 3\0")
    assert sentences(configured(f"--data-dir={tmp_path}/{where}")) == (
        f"--data-dir={tmp_path}/{where}: the data directory of "
        f"{advice.replace('DIR', str(tmp_path))}",
    )


def test_a_member_that_has_lived_there_starts_whatever_lies_around(tmp_path: Path) -> None:
    for name in ("d/format", "d/state.db", "d/old/member/snap/db"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(b"SQLite format 3\0")
    assert preflight(in_directory(tmp_path)).data_dir == f"{tmp_path}/d"


def test_a_link_to_a_disk_that_is_not_mounted_is_named(tmp_path: Path) -> None:
    (tmp_path / "d").symlink_to("/mnt/nowhere")
    config = attrs.evolve(in_directory(tmp_path), journal_dir=str(tmp_path / "j"))
    assert sentences(config) == (
        f"--data-dir={tmp_path}/d: {tmp_path}/d is a link to /mnt/nowhere, which does not "
        "exist. If a volume is not mounted or was exchanged, give this member the right volume or "
        "data directory. Or correct the setting.",
    )


def test_a_file_in_place_of_a_directory_is_refused(tmp_path: Path) -> None:
    (tmp_path / "d").write_text("")
    config = attrs.evolve(in_directory(tmp_path), journal_dir=str(tmp_path / "j"))
    assert sentences(config) == (
        f"--data-dir={tmp_path}/d: {tmp_path}/d is a file, not a directory: give another path.",
    )


@pytest.mark.parametrize("path", ["~/trine", "$HOME/trine", "${DATA}", "$(pwd)/d", '"/srv/d"'])
def test_a_path_that_no_shell_has_expanded_begins_no_member(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: str
) -> None:
    monkeypatch.chdir(tmp_path)
    config = configured(f"--data-dir={path}", f"--wal-dir={tmp_path}/j")
    assert sentences(config) == (
        f"--data-dir={path}: this is shell syntax that no shell has expanded: write the path "
        "itself.",
    )
    (tmp_path / path).mkdir(parents=True)
    (tmp_path / path / "format").write_text("")
    assert preflight(config).data_dir == path


def test_a_directory_that_data_is_being_moved_into_is_refused(tmp_path: Path) -> None:
    target = Target(str(tmp_path))
    target.begin(("127.0.0.1:1",))[1].release()
    with pytest.raises(ConfigError, match="data is being moved into it"):
        preflight(configured(f"--data-dir={tmp_path}"))
    target.switch()
    preflight(configured(f"--data-dir={tmp_path}"))


def test_a_refusal_after_etcd_ran_in_the_directory_leads_back_to_the_data(tmp_path: Path) -> None:
    (tmp_path / "d/member/wal").mkdir(parents=True)
    (tmp_path / "d/format").write_text("trine data directory 1\n")
    (sentence,) = sentences(in_directory(tmp_path))
    assert f"Trine's data is whole. To go on with it, move {tmp_path}/d/member away" in sentence


def test_the_default_directory_is_etcds_unless_trine_has_its_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert configured("--name=a").data_dir == "a.trine"
    (tmp_path / "a.etcd/member/snap").mkdir(parents=True)
    assert configured("--name=a").data_dir == "a.etcd"
    assert configured("--name=a", "--data-dir=a.trine").data_dir == "a.trine"
    (tmp_path / "a.trine").mkdir()
    (tmp_path / "a.trine/format").write_text("trine data directory 1\n")
    assert configured("--name=a").data_dir == "a.trine"


@pytest.mark.parametrize(
    ("listed", "is_own"), [("127.0.0.1:7", True), ("127.0.0.1:8", False), ("127.0.0.2:7", False)]
)
def test_two_names_of_one_host_are_the_same_url(listed: str, is_own: bool) -> None:
    given = settings(
        "--initial-advertise-peer-urls=http://localhost:7",
        f"--initial-cluster=default=http://{listed}",
    )
    assert (configure(given, host="h", resolve=address_of).founding_faults == ()) == is_own


def test_settings_on_which_etcd_starts_cost_only_a_warning() -> None:
    config = configured(
        "--auth-token=jwt,sign-method=HS256,priv-key=k,issuer=me",
        "--cipher-suites=TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    )
    told = {each.message: dict(each.fields) for each in config.notices}
    assert told["unknown JWT options"] == {"keys": "issuer"}
    assert told["insecure cipher suites are left out"] == {
        "suites": "TLS_RSA_WITH_3DES_EDE_CBC_SHA"
    }
