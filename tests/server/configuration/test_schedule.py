"""When backups are due, which ones expire, and the settings of both."""

from datetime import datetime

import pytest

from core.management.tables import Backup
from server.backups.scheduler import allows_extra, obsolete_rows
from server.configuration.backups import Retention
from server.configuration.schedule import Schedule
from server.destinations.catalogue import BackupFile, backups_among, expired
from tests.support.configured import configured, faults

HOUR, DAY = 3600, 86_400
NOON = int(datetime.fromisoformat("2026-03-04T12:00Z").timestamp())
SCHEDULED = ("--backup-schedule=@daily", "--backup-dir=/b")


@pytest.mark.parametrize(
    ("now_s", "taken_s", "is_due"),
    [
        (NOON - 1, [], True),
        (NOON - 1, [NOON - 6 * HOUR], False),
        (NOON, [NOON - 1], True),
        (NOON, [NOON], False),
        (NOON + HOUR, [NOON - 9 * DAY], True),
        (NOON + HOUR, [NOON - 9 * DAY, NOON + HOUR], False),
        (NOON - 30, [NOON], False),
        (NOON, [NOON + 400 * DAY], True),
    ],
)
def test_a_backup_is_due_until_one_follows_the_last_scheduled_time(now_s, taken_s, is_due):
    assert Schedule.parse("0 */6 * * *").is_due(now_s, taken_s) == is_due


@pytest.mark.full
@pytest.mark.parametrize(
    ("text", "gap_s"),
    [
        ("* * * * * *", 1),
        ("*/7 * * * *", 420),
        ("0 1,22 * * *", 21 * HOUR),
        ("0 9-17 * * MON-FRI", 64 * HOUR),
        ("@monthly", 31 * DAY),
        ("0 0 29 2 *", 1461 * DAY),
        ("@every 1h30m", 90 * 60),
        ("CRON_TZ=Europe/Berlin @daily", 25 * HOUR),
    ],
)
def test_the_longest_gap_counts_nights_weekends_and_leap_years(text, gap_s):
    assert Schedule.parse(text).longest_gap_s() == gap_s


@pytest.mark.parametrize(
    ("text", "now", "latest"),
    [
        ("0 2 * * ?", "2026-03-04T12:00Z", "2026-03-04T02:00Z"),
        ("@every 6h", "2026-03-04T11:59Z", "2026-03-04T06:00Z"),
        ("CRON_TZ=Europe/Berlin 0 2 * * *", "2026-03-04T12:00Z", "2026-03-04T01:00Z"),
        ("CRON_TZ=Europe/Berlin 0 2 * * *", "2026-07-04T12:00Z", "2026-07-04T00:00Z"),
        ("TZ=Asia/Kolkata @daily", "2026-03-04T12:00Z", "2026-03-03T18:30Z"),
        # 2:30 does not exist on that day, and twice on the next one.
        ("TZ=Europe/Berlin 30 2 * * *", "2026-03-29T12:00Z", "2026-03-29T01:00Z"),
        ("TZ=Europe/Berlin 30 2 * * *", "2026-10-25T12:00Z", "2026-10-25T00:30Z"),
    ],
)
def test_the_spellings_of_k3s_are_understood(text, now, latest):
    now_s, latest_s = (int(datetime.fromisoformat(each).timestamp()) for each in (now, latest))
    assert Schedule.parse(text).latest_s(now_s) == latest_s


def backup(age_days, revision, cluster=1):
    return BackupFile(NOON - age_days * DAY, revision, cluster, "0123456789abcdef", 7)


def test_only_names_that_trine_gives_are_backups():
    name = "trine-20260304T120000Z-1-r5-0123456789abcdef.db"
    others = [f"{name}.part", f"../{name}", name.replace("0304", "1304"), name.replace("r5", "r05")]
    assert backups_among((each, 7) for each in [*others, name]) == [backup(0, 5)]


@pytest.mark.parametrize(
    ("retention", "count"),
    [
        (Retention(), 0),
        (Retention(count=9), 0),
        (Retention(count=2), 3),
        (Retention(age_s=4 * DAY), 1),
        (Retention(age_s=1), 2),
    ],
)
def test_retention_spares_the_newest_other_clusters_lost_data_and_the_future(retention, count):
    own = [backup(5, 9), backup(4, 10), backup(3, 10), backup(2, 20), backup(1, 20)]
    spared = [backup(9, 5, cluster=2), backup(8, 900), backup(-5, 15)]
    assert expired([*spared, *reversed(own)], 1, retention, NOON) == own[:count]


def test_the_table_makes_room_for_its_hundredth_row_and_drops_those_of_the_future():
    rows = [Backup(str(at), "/b", at, 1, 1, "", "1", True) for at in (*range(100), NOON + DAY)]
    assert obsolete_rows(rows, NOON) == [rows[0], rows[-1]]


def test_a_retention_is_a_number_or_an_age():
    flags = (f"--backup-retention={text}" for text in ("0", "7", "36h", "30d"))
    assert [configured(*SCHEDULED, flag).backups.retention for flag in flags] == [
        Retention(), Retention(count=7), Retention(age_s=36 * HOUR), Retention(age_s=30 * DAY),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        (SCHEDULED[:1], "--backup-dir is missing"),
        (SCHEDULED[1:], "also give --backup-schedule"),
        ((*SCHEDULED, "--backup-schedule=0 25 * * *"), "bad hour"),
        ((*SCHEDULED, "--backup-schedule=0 0 30 2 *"), "bad day-of-month"),
        ((*SCHEDULED, "--backup-schedule=0 0 */31 * 1#5"), "no date matches"),
        ((*SCHEDULED, "--backup-schedule=6h"), "wrong number of fields"),
        ((*SCHEDULED, "--backup-schedule=@every day"), "@every needs a duration"),
        ((*SCHEDULED, "--backup-schedule=TZ=Mars/Olympus @daily"), "no time zone 'Mars/Olympus'"),
        ((*SCHEDULED, "--backup-schedule=TZ=../../etc/passwd @daily"), "no time zone"),
        ((*SCHEDULED, "--backup-retention=-1"), "give a number of backups"),
        ((*SCHEDULED, "--backup-retention=0d"), "give a number of backups"),
        ((*SCHEDULED, "--backup-dir=gs://bucket"), "give a directory, or s3://"),
        ((*SCHEDULED, "--backup-dir=s3://bucket"), "give the URL of the store"),
        ((*SCHEDULED, "--backup-s3-region=x"), "it needs --backup-dir=s3://"),
    ],
)
def test_a_wrong_setting_is_refused_with_what_to_write(flags, words):
    (sentence,) = faults(*flags)
    assert words in sentence


def test_an_archive_that_keeps_losing_its_backup_does_not_push_out_the_retention():
    taken_s = [NOON - 6 * HOUR, NOON + DAY]
    for now_s in range(NOON, NOON + 6 * HOUR, 10):
        if allows_extra(taken_s, now_s, 6 * HOUR):
            taken_s.append(now_s)
    assert [each - NOON for each in taken_s[2:]] == [0, 10, 20, 30, 40, 100, 340, 1300, 5140, 20500]
