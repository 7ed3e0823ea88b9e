"""Each rule finds its trouble and nothing else, and is silent just below its threshold."""

import re
from typing import Any

import pytest

from server.configuration.settings import ALL_FLAGS
from server.doctor.activity import Activity, Limit, Rewritten, Row
from server.doctor.diagnosis import diagnose
from server.doctor.facts import (
    OLDER_RELEASE,
    Alarm,
    Certificate,
    Facts,
    Member,
    Recent,
    Refused,
    Vitals,
    from_json,
    to_json,
)
from server.doctor.history import DAY_S, History, Sample, sync_p99_ms
from server.doctor.page import status_page
from server.remedies import Action, Loss, Named, When
from tests.support.browser import Document
from tests.support.examined import GIB, NOW_S, cluster, member, usage
from tests.support.sources import CHECKOUT


def on_b(**vitals: Any) -> Facts:
    return cluster(member("b", **vitals))


def on_all(**vitals: Any) -> Facts:
    return cluster(*(member(name, **vitals) for name in "abc"))


def certified(begins_days: float, ends_days: float) -> Facts:
    times = (int(NOW_S + each * DAY_S) for each in (begins_days, ends_days))
    return on_b(certificates=(Certificate("--cert-file", *times),))


def silent(name: str, error: str = "connection refused") -> Member:
    return member(name)._replace(vitals=None, error=error)


GROWN = {"usage": usage("/a/", 100_000), "history_bytes": GIB // 8, "uncompacted_revisions": 9}
NOSPACE = (Alarm("NOSPACE", "a"),)


def active(**changes: Any) -> Activity:
    return Activity("node-a", 9, 2 * GIB, GIB // 4, 5_000, Row())._replace(**changes)


ARCHIVING = {
    "archive_interval_s": 10,
    "archive_from_s": NOW_S - 9_000,
    "archive_until_s": NOW_S - 5,
}
KEEPING_ROOM = [
    member(name, compacts_for_room=True, recent=Recent(compaction_keeps_up=True)) for name in "abc"
]
SICK = [
    ("warning quota", "87 % of the quota of 2.0 GiB is used even without old versions",
     cluster(*KEEPING_ROOM, used_bytes=2 * GIB, history_bytes=GIB // 4)),
    ("critical nospace", "The alarm then ends by itself",
     cluster(member("b", disarms_nospace=True), alarms=NOSPACE, used_bytes=2 * GIB)),
    ("warning limit", "/a/ uses 80 % of its limit of 100 B",
     cluster(activity=active(limits=(Limit("/a/", 80, 100),)))),
    ("critical limit", "A prefix has reached its limit",
     cluster(activity=active(limits=(Limit("/a/", 100, 100), Limit("/b/", 9, 9))).without_names())),
    ("critical limit", "Or set `--quota-backend-bytes` higher",
     cluster(activity=active(limits=(Limit("/a/", 100, 50, is_lowered=True),)))),
    ("warning churn", "The quota forced 10 compactions",
     cluster(*(member(name, recent=Recent(forced_compactions=5)) for name in "ab"))),
    ("note rewrites", "One key in /a/ is rewritten 50 times a second by loop: 5.7 MiB",
     cluster(activity=active(rewritten=(Rewritten("/a/", 50, 10_000, "loop"),)))),
    ("warning rewrites", "One key is rewritten 50 times a second: 600.0 MiB",
     cluster(activity=active(rewritten=(Rewritten("/a/", 50, 1 << 20, "x"),)).without_names())),
    ("critical quorum, warning down, warning down", "node-a reaches 1 of 3 voters",
     cluster(member("a", linked=(), leader=""), silent("b"), silent("c"))),
    ("warning down", "One more failure stops the cluster.",
     cluster(member("a", linked=("b",)), member("b", linked=("a",)), silent("c"))),
    ("warning down", "d was added, but has never started", cluster(Member("d", "", "learner"))),
    ("warning silent", "node-c is connected", cluster(silent("c"))),
    ("note version", "older release", cluster(silent("c", OLDER_RELEASE))),
    ("note version", "0.1.0, 0.2.0", on_b(version="0.2.0")),
    ("critical upgrade", "node-c has a new data directory",
     cluster(member("a", linked=("b",), held_back=("c",), outdated=("b",)),
             member("b", linked=("a",)), member("c", linked=(), leader=""))),
    ("critical histories", "node-c is at entry 7 of term 2, and has no quorum; node-a is at entry",
     cluster(member("a", linked=("b",), applied_index=90, refused=(Refused("c", "two-histories"),)),
             member("b", linked=("a",)),
             member("c", linked=(), leader="", refuses_clients=True, applied_index=7,
                    applied_term=2, refused=(Refused("a", "two-histories", 80, 3, True),)))),
    ("critical histories", "trine restore", on_b(refused=(Refused("f", "other-cluster"),))),
    ("warning directory", "trine member add", on_b(refused=(Refused("f", "other-not-added"),))),
    ("warning replaced", "trine acknowledge DIR", on_b(repairs=("was-replaced",))),
    ("warning damage", "trine acknowledge DIR", on_b(repairs=("was-damaged",))),
    ("critical quorum, warning down, warning vote", "node-a reaches 1 of 2 voters",
     cluster(member("a", linked=("b",), leader=""), silent("c"),
             member("b", linked=("a",), leader="c")._replace(role="joining"))),
    ("critical quorum, warning directory, warning vote", "reaches 1 of 2 voters",
     cluster(member("a", leader=""), member("b", leader="c")._replace(role="joining"),
             member("c", leader="", refuses_clients=True))),
    ("warning protection", "node-b serves clients without TLS",
     cluster(member("a", protection=3), member("b", protection=1))),
    ("warning protection", "node-b serves clients without a certificate",
     cluster(member("a", protection=3), member("b", protection=2))),
    ("warning protection", "node-b stores the data unencrypted",
     cluster(member("a", is_encrypted=True), member("b", is_encrypted=False))),
    ("warning vote, note voters, note version", "node-c does not vote yet",
     cluster(silent("c", OLDER_RELEASE)._replace(role="joining"))),
    ("critical lost", "LOST-WRITES", on_b(lost_writes=1)),
    ("warning directory", "the leader replaces it",
     on_b(refuses_clients=True, leader="", refused=(Refused("a", "outdated"),))),
    ("warning directory", "trine rejoin DIR",
     cluster(member("a", refused=(Refused("b", "other-needs-consent"),)),
             member("b", refuses_clients=True, refused=(Refused("c", "outdated"),)))),
    ("warning directory", "does not have the data yet", on_b(refuses_clients=True, leader="")),
    ("note voters", "2 voters", cluster(member("c")._replace(role="learner"))),
    ("critical leader", "There is no leader", on_all(leader="")),
    ("critical leader", "node-b has no leader", on_b(leader="")),
    ("warning link", "node-b has no connection to node-c", on_b(linked=("a",))),
    ("warning elections", "5 times", on_b(recent=Recent(leader_changes=5))),
    ("warning lag", "1,000 log entries", cluster(member("b")._replace(entries_behind=1_000))),
    ("critical corrupt", "different data", cluster(alarms=(Alarm("CORRUPT", "b"),))),
    ("critical fence", "trine move", cluster(alarms=(Alarm("CORRUPT", "f"),))),
    ("critical nospace", "only 12 % of the quota", cluster(alarms=NOSPACE)),
    ("critical nospace", "Delete what is not needed", cluster(alarms=NOSPACE, used_bytes=2 * GIB)),
    ("critical nospace, critical disk", "a disk is full",
     cluster(member("b", is_disk_full=True), alarms=NOSPACE)),
    ("warning quota", "80 % of the quota of 320.0 MiB", on_b(quota_bytes=320 << 20)),
    ("critical quota", "by leases", cluster(used_bytes=2 * GIB, leases=3_000_000)),
    ("critical quota, warning compaction", "frees 1.0 GiB",
     cluster(used_bytes=2 * GIB, history_bytes=GIB)),
    ("warning compaction", "100,000 old versions take 128.0 MiB", cluster(**GROWN)),
    ("warning compaction", "shorter", cluster(member("b", has_auto_compaction=True), **GROWN)),
    ("note backup", "No backups are scheduled", on_all(backup_interval_s=0)),
    ("critical backup", "for 3 h", on_all(backup_last_s=NOW_S - 10_800)),
    ("critical backup", "No backup has succeeded", on_all(backup_last_s=0)),
    ("warning backup", "1 backup failed", on_b(recent=Recent(backup_failures=1))),
    ("warning archive", "for 3 min", on_all(archive_interval_s=10, archive_until_s=NOW_S - 180)),
    ("warning archive", "has had no new segment", on_all(archive_interval_s=10)),
    ("warning archive", "got a gap", on_b(**ARCHIVING, recent=Recent(archive_gaps=1))),
    ("warning disk", ", 12.0 MiB", on_b(disk_free_bytes=500 << 20)),
    ("critical damage", "A file of node-b is damaged", on_b(is_damaged=True, damage_found=1)),
    ("warning damage", "repaired 2 damaged files", on_b(damage_found=2)),
    ("warning sync", "over 128 ms", on_b(recent=Recent(syncs=100, sync_p99_ms=256))),
    ("critical sync", "does not complete a sync", on_b(is_disk_stalled=True, leader="")),
    ("critical memory", "90 %", on_b(memory_used_bytes=90, memory_limit_bytes=100)),
    ("warning files", "900 of 1,000", on_b(open_files=900)),
    ("warning clock", "node-a is 3 s behind",
     cluster(*(member(name)._replace(clock_offset_ms=3_000) for name in "bc"))),
    ("warning certificate", "expires in 29 days", certified(-300, 29)),
    ("critical certificate", "expires in 12 h", certified(-300, 0.5)),
    ("critical certificate", "expired 2 days ago", certified(-300, -2)),
    ("critical certificate", "valid only in 2 days", certified(2, 300)),
    ("critical certificate", "certs renew", on_b(certificates=(Certificate("member.crt", 0, 1),))),
    ("warning certificate", "of a client", cluster(client_certificate_ends_s=NOW_S + 9 * DAY_S)),
    ("warning slow", "10 of 1,000", on_b(recent=Recent(1_000, 10))),
    ("warning watchers", "2 watchers",
     on_b(slow_watchers=2, recent=Recent(watchers_stay_behind=True))),
]  # fmt: skip
WELL = [
    cluster(member("a", protection=3, is_encrypted=True), member("b", protection=3)),
    cluster(*KEEPING_ROOM, used_bytes=GIB * 15 // 8, history_bytes=GIB),
    cluster(activity=active(limits=(Limit("/a/", 79, 100),))),
    cluster(),
    cluster(member("b", recent=Recent(compaction_keeps_up=True)), **GROWN),
    cluster(**GROWN | {"history_bytes": 0}),
    cluster(**GROWN | {"usage": usage("/a/", 99_999)}),
    cluster(member("b")._replace(entries_behind=999, clock_offset_ms=999)),
    on_b(recent=Recent(1_001, 10, syncs=100, sync_p99_ms=128, leader_changes=4)),
    on_b(recent=Recent(9, 9, syncs=99, sync_p99_ms=512), slow_watchers=1),
    on_b(quota_bytes=321 << 20, disk_free_bytes=512 << 20, open_files=899, memory_limit_bytes=0),
    on_all(backup_last_s=0, uptime_s=7_200),
    on_all(**ARCHIVING),
    on_all(archive_interval_s=10, archive_until_s=1, uptime_s=60),
    certified(-300, 31),
    certified(-0.5, 0.5),
]


@pytest.mark.parametrize(("checks", "words", "facts"), SICK, ids=[each[1] for each in SICK])
def test_trouble_is_found_and_shown(checks: str, words: str, facts: Facts) -> None:
    found = diagnose(from_json(Facts, to_json(facts)))
    assert ", ".join(f"{each.severity} {each.check}" for each in found) == checks
    assert words in f"{found[0].problem} {found[0].remedy}"
    page = Document.of(status_page(facts, ()).body.decode())
    assert [each.text for each in page.all("h3")] == [each.problem for each in found]


@pytest.mark.parametrize("facts", WELL)
def test_a_healthy_cluster_has_no_findings(facts: Facts) -> None:
    assert diagnose(facts) == []


def test_remedies_name_flags_that_exist_and_the_manual_has_every_check() -> None:
    found = [each for _, _, facts in SICK for each in diagnose(facts)]
    flags = {flag for each in found for flag in re.findall(r"`--([\w-]+)", each.remedy)}
    assert flags - set(ALL_FLAGS) == {"etcd-compaction-interval"}
    manual = (CHECKOUT / "docs/MONITORING.md").read_text()
    assert [each.check for each in found if f"`{each.check}`" not in manual] == []


def test_names_and_prefixes_stay_text_on_the_page() -> None:
    text = '"><img src=x></title>`<u>`'
    named = member("a", version=text, is_disk_full=True)._replace(name=text)
    facts = cluster(named, silent("c", text), **GROWN | {"usage": usage(text, 100_000)})
    row, limit = Row(text, writes=1, writers=(text,)), Limit(text, 1, 1)
    facts = facts._replace(
        activity=active(rows=(row,), limits=(limit,), rewritten=(Rewritten(text, 50, 1, text),))
    )
    page = Document.of(status_page(facts, ()).body.decode())
    assert [*page.all("img"), *page.all("u")] == []
    assert text in page.one("table", class_="usage").text
    assert page.one("table", class_="activity").text.count(text) == 2


def test_vitals_of_other_releases_are_read_and_control_no_terminal() -> None:
    document = {"id": "a\x1b[2J\ud800", "new": [1]}
    assert from_json(Vitals, document) == Vitals("a\\x1b[2J\\ud800")


@pytest.mark.parametrize(
    "wrong", [{"id": None}, {"clock_ms": "1"}, {"clock_ms": 1 << 70}, {"certificates": [{}]}]
)
def test_vitals_of_another_shape_are_refused(wrong: dict[str, object]) -> None:
    with pytest.raises(TypeError):
        from_json(Vitals, {"id": "a"} | wrong)


@pytest.mark.parametrize(("behind_s", "keeps_up"), [(300, True), (3_000, False), (10**6, False)])
def test_compaction_keeps_up_at_the_pace_of_kube_apiserver(behind_s: int, keeps_up: bool) -> None:
    history = History(Sample(0))
    for at_s in range(10, 2 * DAY_S, 10):
        compacted = max(1, 500 * (at_s // 300 * 300 - behind_s))
        history.add(Sample(at_s, 500 * at_s, 500 * at_s - compacted, requests=at_s))
    assert history.recent(history.hour[-1]) == Recent(900, compaction_keeps_up=keeps_up)
    page = Document.of(status_page(cluster(), list(history.day)).body.decode())
    assert next(page.all("figure")).text == "Requests a second 1peak 124 h agonow"


def test_forced_compactions_count_for_a_quarter_of_an_hour() -> None:
    history = History(Sample(0))
    history.add(Sample(100, forced_compactions=35))
    found = (history.recent(Sample(at_s, forced_compactions=36)) for at_s in (900, 901))
    assert [each.forced_compactions for each in found] == [36, 1]


def test_the_p99_is_of_the_syncs_between_two_samples() -> None:
    before = Sample(0, syncs=(0, 0, 500))
    after = [Sample(1, syncs=each) for each in ((0, 0, 500), (99, 0, 501), (98, 0, 502))]
    assert [sync_p99_ms(before, each) for each in after] == [0, 1, 4]


def test_the_page_shows_from_when_to_when_a_restore_is_possible() -> None:
    page = status_page(on_b(**ARCHIVING, is_archive_writer=True), []).body.decode()
    assert "2 h to 5 s ago" in page
    assert "b writes the archive" in page


@pytest.mark.parametrize(("index", "is_named"), [(5, True), (0, False)])
def test_old_copies_but_no_empty_members_may_elect_the_newest(index: int, is_named: bool) -> None:
    old = {
        "leader": "",
        "linked": (),
        "applied_index": index,
        "refused": (Refused("c", "outdated"),),
    }
    newest = member("c", leader="", linked=(), applied_index=9)
    found = diagnose(cluster(member("a", **old), member("b", **old), newest))
    assert any("--accept-copies DIR` on node-c" in each.remedy for each in found) == is_named


@pytest.mark.parametrize("refused", [(), (Refused("a", "outdated"),)])
def test_no_remedy_waits_for_a_leader_that_has_lost_its_own_data(refused) -> None:
    emptied = member("c", leader="", refuses_clients=True, refused=refused)
    found = diagnose(cluster(member("a", leader=""), member("b", leader="c"), emptied))
    assert [each.check for each in found] == ["leader", "directory"]
    assert "Only a leader can" in found[1].problem
    assert "the leader" not in found[1].remedy


def test_acknowledged_damage_is_no_finding() -> None:
    assert diagnose(on_b(damage_found=2, repairs=())) == []


def ways(facts: Facts, check: str) -> list[tuple[When, list[tuple[Action, object]]]]:
    remedy = next(each.ways for each in diagnose(facts) if each.check == check)
    return [(way.when, [(step.action, step.on) for step in way.steps]) for way in remedy.ways]


def only(*names: str) -> tuple[Named, ...]:
    return tuple(Named(each, f"node-{each}") for each in names)


def test_every_finding_has_the_data_of_its_text() -> None:
    found = [each for _, _, facts in SICK for each in diagnose(facts)]
    assert [each.remedy for each in found] == [each.ways.text for each in found]


def test_a_lost_quorum_is_mended_without_a_loss_first() -> None:
    empty = member("b", linked=("a",), leader="", refuses_clients=True)
    found = ways(cluster(member("a", linked=("b",), leader=""), empty, silent("c")), "quorum")
    assert [(when, steps[-2:]) for when, steps in found[:2]] == [
        (When.VOLUME_EXISTS, [(Action.MOUNT, only("b")), (Action.START, only("b"))]),
        (When.ALWAYS, [(Action.START, only("c"))]),
    ]
    assert [when for when, _ in found[2:]] == [When.LASTS, When.MAJORITY_LOST, When.ALL_LOST]


def test_a_member_that_leads_itself_but_serves_no_client_is_not_the_history_to_keep() -> None:
    alone = member("c", leader="c", linked=(), refuses_clients=True, applied_term=9,
                   refused=(Refused("a", "two-histories", 80, 3, True),))  # fmt: skip
    serving = (member(name, refused=(Refused("c", "two-histories", 7, 9, True),)) for name in "ab")
    first, second, _ = ways(cluster(*serving, alone), "histories")
    assert first == (When.CHOICE, [(Action.REJOIN, only("c"))])
    assert (Action.RECOVER, only("c")) in second[1]


def test_no_member_is_stopped_for_its_volume_while_the_quorum_needs_it() -> None:
    replaced = member("b", linked=("a",), repairs=("was-replaced",))
    needed = ways(cluster(member("a", linked=("b",)), replaced, silent("c")), "replaced")
    assert [action for action, _ in needed[0][1]] == [Action.WAIT]
    assert ways(on_b(repairs=("was-replaced",)), "replaced")[0][1][0] == (Action.STOP, only("b"))


def test_an_unknown_alarm_is_not_disarmed_together_with_corrupt() -> None:
    facts = cluster(alarms=(Alarm("7", "a"), Alarm("CORRUPT", "b")))
    assert [action for action, _ in ways(facts, "alarm")[0][1]] == [Action.WAIT]


@pytest.mark.parametrize(
    ("file", "words"),
    [("--cert-file", "trine member add"), ("member.crt", "--join"), ("cluster.crt", "init.yaml")],
)
def test_a_member_is_added_in_the_way_of_its_cluster(file: str, words: str) -> None:
    own = member("a", linked=("b",), certificates=(Certificate(file, 0, 2 * NOW_S),))
    (found,) = diagnose(cluster(own, member("b", linked=("a",)), silent("c")))
    assert re.findall(r"trine member add|--join|init\.yaml", found.remedy) == [words]


def test_a_volume_that_hides_a_history_says_that_it_loses_writes() -> None:
    alone = member("c", leader="c", linked=(), refused=(Refused("a", "began-alone", 80, 3),))
    found = next(each for each in diagnose(cluster(alone)) if each.check == "histories")
    first = found.ways.ways[0]
    assert (first.when, first.losses) == (When.VOLUME_EXISTS, (Loss.ONLY_THERE,))
