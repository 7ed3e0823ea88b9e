"""The figures and tables that `trine doctor` and the status page both show, as plain text."""

from typing import Final, NamedTuple

from net.store.escaping import printable
from server.configuration.memory import size_text
from server.doctor.activity import ORDERS, Activity, Row
from server.doctor.diagnosis import clock_offset_ms
from server.doctor.facts import VOTER, Facts, Member, Prefix
from server.doctor.wording import counted, percent, prefix_text, rate_text, span_text

NOTHING: Final = "-"
MEMBER_COLUMNS: Final[dict[str, tuple[str, ...]]] = {
    "Member": (),
    "Role": ("down", "silent", "leader", "link"),
    "Version": (),
    "Up for": (),
    "Lag": ("lag",),
    "Disk free": ("disk",),
    "Sync p99": ("sync",),
    "Memory": ("memory",),
    "Clock": ("clock",),
    "Certs left": ("certificate",),
    "Slow calls": ("slow",),
    "Raft": (),
}
"""Each title, with the checks whose findings mark its cells."""
USAGE_COLUMNS: Final = ("Prefix", "Size", "Keys", "Old versions", "Max versions")
ACTIVITY_COLUMNS: Final = ("Resource", "Writes/s", "Written/s", "Watchers", "Limit used", "Writer")
ACTIVITY_ROWS: Final = {"writes": 6, "bytes": 3, "limit": 3, "watchers": 3}
"""How many of the leading resources by each order are shown."""
_USUAL_ROOT: Final = "/registry/"


class Figure(NamedTuple):
    """A headline figure, with the checks whose findings mark it."""

    title: str
    value: str
    detail: str
    checks: tuple[str, ...]


def figures(facts: Facts) -> list[Figure]:
    """Return members, quota, compaction lag, last backup, and what can be restored."""
    up = sum(not facts.is_down(each) for each in facts.members)
    interval_s = max((each.backup_interval_s for each in facts.reports), default=0)
    last_s = facts.backup_last_s
    return [
        Figure(
            "Members",
            f"{up} of {len(facts.members)} up",
            f"{facts.label_of(facts.leader)} leads" if facts.leader else "no leader",
            ("quorum", "leader", "down"),
        ),
        Figure(
            "Quota used",
            f"{percent(facts.used_bytes, facts.quota_bytes)} %",
            f"{size_text(facts.used_bytes)} of {size_text(facts.quota_bytes)}",
            ("quota", "nospace"),
        ),
        Figure(
            "Compaction lag",
            f"{facts.uncompacted_revisions:,}",
            f"revisions, with {size_text(facts.history_bytes)} to free",
            ("compaction",),
        ),
        Figure(
            "Last backup",
            f"{span_text(facts.clock_s - last_s)} ago" if last_s else "none",
            f"due every {span_text(interval_s)}" if interval_s else "no schedule",
            ("backup",),
        ),
        *_restorable(facts),
    ]


def _restorable(facts: Facts) -> list[Figure]:
    """Return from when to when the archive of changes can restore, if there is one."""
    if (newest := facts.archive) is None:
        return []
    writers = [e.label for e in facts.members if e.vitals and e.vitals.is_archive_writer]
    detail = f"{writers[0]} writes the archive" if writers else "no member writes the archive"
    value = "no time yet"
    if newest.archive_from_s:
        times_s = newest.archive_from_s, max(newest.archive_from_s, newest.archive_until_s)
        first, last = (span_text(facts.clock_s - each) for each in times_s)
        value = f"{first} to {last} ago"
    return [Figure("Restorable", value, detail, ("archive",))]


def member_row(facts: Facts, member: Member) -> list[str]:
    """Return the cells of `MEMBER_COLUMNS`."""
    vitals = member.vitals
    role = "leader" if member.id == facts.leader and member.role == VOTER else member.role
    if vitals is None:
        state = "down" if facts.is_down(member) else "no report"
        return [member.label, f"{role}, {state}", *[NOTHING] * (len(MEMBER_COLUMNS) - 2)]
    offset_s = round(clock_offset_ms(facts, member) / 1000, 1)
    left_s = min((each.ends_s - facts.clock_s for each in vitals.certificates), default=None)
    return [
        member.label,
        role,
        vitals.version,
        span_text(vitals.uptime_s),
        f"{member.entries_behind:,}",
        "full" if vitals.is_disk_full else size_text(vitals.disk_free_bytes),
        f"< {vitals.recent.sync_p99_ms:,} ms" if vitals.recent.syncs else NOTHING,
        f"{percent(vitals.memory_used_bytes, vitals.memory_limit_bytes)} %",
        f"{offset_s:+,} s" if offset_s else "in sync",
        "no TLS" if left_s is None else span_text(left_s) if left_s > 0 else "expired",
        f"{vitals.recent.slow_requests:,}",
        vitals.raft_engine or NOTHING,
    ]


def usage_parts(facts: Facts) -> list[Prefix]:
    """Return the prefixes that may be shown, and one row for all other keys."""
    if facts.usage is None:
        return []
    total, shown = facts.usage.total, facts.usage.prefixes or ()
    rest = Prefix(
        "(other keys)" if shown else "(all keys)",
        total.keys - sum(each.keys for each in shown),
        total.old_versions - sum(each.old_versions for each in shown),
        total.size_bytes - sum(each.size_bytes for each in shown),
        0 if shown else total.versions_max,
    )
    return [*shown, rest] if rest.size_bytes else list(shown)


def usage_row(part: Prefix) -> list[str]:
    """Return the cells of `USAGE_COLUMNS`."""
    return [
        prefix_text(part.prefix),
        size_text(part.size_bytes),
        f"{part.keys:,}",
        f"{part.old_versions:,}",
        f"{part.versions_max:,}" if part.versions_max else NOTHING,
    ]


def usage_caption(facts: Facts) -> str:
    """Return what the table of prefixes covers, and what it leaves out."""
    keys, leases = counted(facts.keys, "key"), counted(facts.leases, "lease")
    text = f"{keys} and {leases} at revision {facts.revision:,}."
    if facts.usage is None:
        return f"{text} Counting by prefix: {facts.counted_percent} % done."
    if facts.usage.revision != facts.revision:
        text += f" The table was counted at revision {facts.usage.revision:,}."
    if facts.usage.prefixes is None:
        text += " Auth is enabled, so only `trine doctor --user root` shows prefixes."
    return text


def active_rows(activity: Activity) -> list[Row]:
    """Return the resources with the most writes, the fullest limits and the most watchers."""
    rows: list[Row] = []
    for order, count in ACTIVITY_ROWS.items():
        # Each kube-apiserver has one watcher on each resource, which is no news.
        measure, usual = ORDERS[order], activity.members if order == "watchers" else 0
        notable = (row for row in activity.rows if measure(row) > usual)
        rows += sorted(notable, key=measure, reverse=True)[:count]
    return list(dict.fromkeys(rows))


def activity_row(activity: Activity, row: Row) -> list[str]:
    """Return the cells of `ACTIVITY_COLUMNS`."""
    return [
        resource_text(row),
        rate_text(activity.per_s(row.writes)),
        size_text(round(activity.per_s(row.written_bytes))),
        f"{row.watchers:,}",
        limit_text(row),
        printable(", ".join(row.writers)) or NOTHING,
    ]


def activity_caption(activity: Activity) -> str:
    """Return the totals, and where to see more."""
    is_hidden = activity.resources and not activity.rows
    more = "Only `trine top --user root` shows" if is_hidden else "`trine top` shows all"
    return (
        f"{rate_text(activity.per_s(activity.total.writes))} writes a second in the last "
        f"{span_text(activity.window_ms / 1000)}; {watchers_caption(activity)}. {more} resources."
    )


def watchers_caption(activity: Activity) -> str:
    """Return the number of watchers, and of the members that have told theirs."""
    text = counted(activity.total.watchers, "watcher")
    if activity.members_asked < activity.members:
        return f"{text} on {activity.members_asked} of {activity.members} members"
    return f"{text} on {activity.members} members" if activity.members > 1 else text


def resource_text(row: Row) -> str:
    """Return a resource as kubectl names it, with its tenant; other keys by their prefix."""
    if not row.name:
        return prefix_text(row.prefix)
    return row.name if row.root == _USUAL_ROOT else f"{row.name} in {row.root}"


def limit_text(row: Row) -> str:
    """Return how much of its limit a resource uses."""
    return f"{percent(row.live_bytes, row.limit_bytes)} %" if row.limit_bytes else NOTHING
