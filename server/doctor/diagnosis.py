"""What is wrong with a cluster, and what to do: the rules of `trine doctor` and the status page.

Rule: pure. A finding says in one line what is wrong; its remedy has commands in backticks. No
command contains a key or a name, since users paste commands into a shell.
"""

from collections.abc import Iterable, Iterator, Sequence
from statistics import median_low
from typing import Final, Literal, NamedTuple

from core.cluster.disputes import FORKS, Matter
from core.model.limits import LEASE_COST_BYTES, VERSION_COST_BYTES
from net.store.escaping import printable
from server.configuration.memory import NEAR_LIMIT_PERCENT, size_text
from server.directory.repairs import Repair
from server.doctor.facts import (
    JOINING,
    MEMBER_CERTIFICATE,
    OLDER_RELEASE,
    VOTER,
    Facts,
    Member,
    Vitals,
)
from server.doctor.history import DAY_S, RECENT_S
from server.doctor.wording import counted, percent, prefix_text, span_text

Severity = Literal["critical", "warning", "note"]
SEVERITIES: Final[tuple[Severity, ...]] = ("critical", "warning", "note")

QUOTA_WARNING_PERCENT: Final = 80
QUOTA_CRITICAL_PERCENT: Final = 95
OLD_VERSIONS_MAX: Final = 100_000
HISTORY_PERCENT_MAX: Final = 25
KEPT_HISTORY_S: Final = 600
"""kube-apiserver compacts every 5 minutes what is 5 minutes old."""
FORCED_COMPACTIONS_MAX: Final = 10
"""Each frees a seventh of the history, so at this number less than `KEPT_HISTORY_S` is kept."""
LIMIT_FINDINGS_MAX: Final = 5
ENTRIES_BEHIND_MAX: Final = 1_000
DISK_SPARE_BYTES: Final = 256 << 20
"""Beyond a copy of the data: the reserve, and segments of the journal."""
SYNC_MS_MAX: Final = 128
SYNCS_MIN: Final = 100
SLOW_REQUESTS_MIN: Final = 10
LEADER_CHANGES_MAX: Final = 5
"""A rolling restart of three members causes fewer."""
CLOCK_OFFSET_MS_MAX: Final = 1_000
ARCHIVE_LATE_S: Final = 120
CERTIFICATE_WARNING_S: Final = 30 * DAY_S
_NEED_CONSENT: Final = (Matter.CONSENT, Matter.OTHER_NEEDS_CONSENT)
_STRANGERS: Final = (Matter.OTHER_CLUSTER, Matter.NOT_ADDED)
_ACKNOWLEDGE: Final = "Then run `trine acknowledge DIR` on its machine."
_LATELY: Final = f"in the last {span_text(RECENT_S)}"


class Finding(NamedTuple):
    """One thing that is wrong. A note is worth knowing, and leaves the cluster healthy."""

    severity: Severity
    check: str
    """The name of the rule, for scripts."""
    problem: str
    remedy: str
    member: str = ""
    """The id of the member that it is about, if it is about one."""


def diagnose(facts: Facts) -> list[Finding]:
    """Return all findings, the worst first."""
    found = [finding for rule in _CLUSTER_RULES for finding in rule(facts)]
    for member in facts.members:
        if member.vitals is None:
            own = [_silence(facts, member)]
        else:
            own = [each for rule in _MEMBER_RULES for each in rule(facts, member, member.vitals)]
        found += [each._replace(member=member.id) for each in own]
    return worst_first(found)


def worst_first(findings: Iterable[Finding]) -> list[Finding]:
    """Sort findings by severity; within one, members that are down come first."""
    return sorted(
        findings, key=lambda each: (SEVERITIES.index(each.severity), each.check != "down")
    )


def verdict(findings: Sequence[Finding]) -> Literal["critical", "warning", "healthy"]:
    """Return the state of a cluster with these findings."""
    found = {each.severity for each in findings}
    return "critical" if "critical" in found else "warning" if "warning" in found else "healthy"


def headline(findings: Sequence[Finding]) -> str:
    """Return the verdict as a sentence."""
    problems = counted(sum(each.severity != "note" for each in findings), "problem")
    return {
        "critical": f"The cluster needs action now: {problems}",
        "warning": f"The cluster needs attention: {problems}",
        "healthy": "The cluster is healthy",
    }[verdict(findings)]


def clock_offset_ms(facts: Facts, member: Member) -> int:
    """Return how far a clock is from the median, so that a wrong examiner blames itself."""
    offsets = [each.clock_offset_ms for each in facts.members if each.vitals is not None]
    return member.clock_offset_ms - median_low(offsets)


# The cluster.


def _voters(facts: Facts) -> tuple[int, int]:
    """Return how many voters are up with a data directory that counts, and how many there are."""
    voters = [each for each in facts.members if each.role == VOTER]
    unfit = {each.id for each in facts.reports if each.refuses_clients and not each.leader}
    return sum(not facts.is_down(each) and each.id not in unfit for each in voters), len(voters)


def _quorum(facts: Facts) -> Iterator[Finding]:
    up, voters = _voters(facts)
    if voters and up <= voters // 2:
        yield Finding(
            "critical", "quorum",
            f"No quorum: {facts.label_of(facts.examiner)} reaches {up} of {voters} voters, and "
            f"writes need {voters // 2 + 1}.",
            "Start the other voters on their own data directories, or mend the network. Only if "
            "they are lost for good, see `trine recover --help`.",
        )  # fmt: skip
    elif not facts.leader:
        yield Finding(
            "critical", "leader", "There is no leader: writes and linearizable reads fail.",
            "An election takes seconds. If this lasts, read the warnings in the members' logs.",
        )  # fmt: skip
    changes = max((each.recent.leader_changes for each in facts.reports), default=0)
    if changes >= LEADER_CHANGES_MAX:
        yield Finding(
            "warning", "elections", f"The leader changed {changes} times {_LATELY}.",
            "Look for a slow disk, a busy machine or lost packets. On a slow network raise "
            "`--election-timeout`.",
        )  # fmt: skip
    # Without a leader no member can be changed, and an empty member may not know all of them.
    if facts.leader and voters and not voters % 2:
        yield Finding(
            "note", "voters", f"{voters} voters survive no more failures than {voters - 1}.",
            "Add a voter, or remove one.",
        )  # fmt: skip


def _corruption(facts: Facts) -> Iterator[Finding]:
    raisers = {each.member for each in facts.alarms if each.kind == "CORRUPT"}
    if raisers & {each.id for each in facts.members}:
        yield Finding(
            "critical", "corrupt",
            "The alarm CORRUPT has stopped the cluster: members hold different data.",
            "Stop all members, run `trine check DIR` on each, and `trine recover` on a good one.",
        )  # fmt: skip
    elif raisers:
        yield Finding(
            "critical", "fence",
            "The alarm CORRUPT has stopped the cluster, but no member raised it: a move does so.",
            "Let `trine move` complete, or undo the move as docs/MOVING.md says.",
        )  # fmt: skip
    for kind in sorted({each.kind for each in facts.alarms} - {"NOSPACE", "CORRUPT"}):
        yield Finding(
            "warning", "alarm",
            f"A client has raised an alarm of the unknown type {kind}, which fails /health.",
            "Run `etcdctl alarm disarm`.",
        )  # fmt: skip


def _quota(facts: Facts) -> Iterator[Finding]:
    # Such members let old versions nearly fill the quota, and refuse no write for them.
    keeps_room = bool(facts.reports) and all(each.compacts_for_room for each in facts.reports)
    share = percent(facts.used_bytes - keeps_room * facts.history_bytes, facts.quota_bytes)
    used = f"{share} % of the quota of {size_text(facts.quota_bytes)} is used"
    used += " even without old versions" if keeps_room and share >= QUOTA_WARNING_PERCENT else ""
    is_tight = share >= QUOTA_WARNING_PERCENT
    if any(each.kind == "NOSPACE" for each in facts.alarms):
        disarms = any(each.disarms_nospace for each in facts.reports)
        then = "The alarm then ends by itself; if it stays, run" if disarms else "Then run"
        if is_tight:
            cause, first = f"{used}{_filler(facts)}", f"{_room(facts)} {then}"
        elif any(each.is_disk_full for each in facts.reports):
            cause, first = "a disk is full", f"Free disk space. {then}"
        elif disarms:
            cause, first = f"it has not ended by itself, although only {used}", "Run"
        else:
            cause, first = f"it never clears itself, although only {used}", "Run"
        problem = f"The alarm NOSPACE refuses writes: {cause}."
        yield Finding("critical", "nospace", problem, f"{first} `etcdctl alarm disarm`.")
    elif is_tight:
        yield Finding(
            "critical" if share >= QUOTA_CRITICAL_PERCENT else "warning", "quota",
            f"{used}{_filler(facts)}. At 100 % writes are refused.", _room(facts),
        )  # fmt: skip


def _filler(facts: Facts) -> str:
    """Return a clause that names what takes most of the quota, if that is known."""
    prefixes = (facts.usage.prefixes if facts.usage else None) or ()
    parts = [(each.size_bytes, prefix_text(each.prefix)) for each in prefixes]
    size_bytes, name = max([*parts, (facts.leases * LEASE_COST_BYTES, "leases")])
    return f", {size_text(size_bytes)} by {name}" if size_bytes * 10 > facts.used_bytes else ""


def _room(facts: Facts) -> str:
    if percent(facts.used_bytes - facts.history_bytes, facts.quota_bytes) < QUOTA_WARNING_PERCENT:
        return f"Run `trine compact`, which frees {size_text(facts.history_bytes)}."
    return (
        "Delete what is not needed and run `trine compact`, or raise `--quota-backend-bytes` "
        "on every member."
    )


def _history(facts: Facts) -> Iterator[Finding]:
    usage = facts.usage
    # The count may be older than a compaction; the bytes are not.
    old = min(usage.total.old_versions if usage else 0, facts.history_bytes // VERSION_COST_BYTES)
    is_heavy = percent(facts.history_bytes, facts.quota_bytes) >= HISTORY_PERCENT_MAX
    keeps_up = any(each.recent.compaction_keeps_up for each in facts.reports)
    if keeps_up or not (is_heavy or old >= OLD_VERSIONS_MAX):
        return
    where = ""
    if usage and usage.prefixes and old:
        most = max(usage.prefixes, key=lambda each: each.old_versions)
        share = percent(most.old_versions, usage.total.old_versions)
        where = f", {share} % of them in {prefix_text(most.prefix)}"
    lasting = (
        "shorten `--auto-compaction-retention`"
        if any(each.has_auto_compaction for each in facts.reports)
        else "check `--etcd-compaction-interval` of kube-apiserver, or start the members with "
        "`--auto-compaction-retention=10m`"
    )
    yield Finding(
        "warning", "compaction",
        f"Compaction is {counted(facts.uncompacted_revisions, 'revision')} behind: "
        f"{f'{old:,} ' if old else ''}old versions take {size_text(facts.history_bytes)}{where}.",
        f"Run `trine compact`. To keep it from coming back, {lasting}.",
    )  # fmt: skip


def _churn(facts: Facts) -> Iterator[Finding]:
    count = sum(each.recent.forced_compactions for each in facts.reports)
    if count >= FORCED_COMPACTIONS_MAX:
        yield Finding(
            "warning", "churn",
            f"The quota forced {count:,} compactions {_LATELY}: history is short, so slow "
            "watchers must list again, and an undo needs the archive.",
            "`trine top --sort bytes` shows who writes most. Stop that client, or raise "
            "`--quota-backend-bytes` on every member.",
        )  # fmt: skip


def _limits(facts: Facts) -> Iterator[Finding]:
    for limit in facts.activity.limits[:LIMIT_FINDINGS_MAX] if facts.activity else ():
        share = percent(limit.used_bytes, limit.limit_bytes)
        if share < QUOTA_WARNING_PERCENT:
            continue
        name, size = limit.prefix or "A prefix", size_text(limit.limit_bytes)
        yield Finding(
            "critical" if share >= 100 else "warning", "limit",
            f"{name} has reached its limit of {size}: new keys there are refused." if share >= 100
            else f"{name} uses {share} % of its limit of {size}. At 100 % new keys are refused.",
            "The limit is lowered, since all objects together nearly fill the quota. Delete some "
            "(see `trine top --namespaces`), or raise `--quota-backend-bytes` on every member."
            if limit.is_lowered else
            "`trine top` shows who writes there. Stop that client and delete what it made, or "
            "raise the limit with `trine quota set`.",
        )  # fmt: skip


def _rewrites(facts: Facts) -> Iterator[Finding]:
    for key in facts.activity.rewritten if facts.activity else ():
        where = f" in {key.prefix}" if key.prefix else ""
        by = f" by {printable(key.writer)}" if key.writer else ""
        history_bytes = key.bytes_per_s * KEPT_HISTORY_S
        is_heavy = percent(history_bytes, facts.quota_bytes) >= HISTORY_PERCENT_MAX
        yield Finding(
            "warning" if is_heavy else "note", "rewrites",
            f"One key{where} is rewritten {key.writes_per_s:,} times a second{by}: "
            f"{size_text(history_bytes)} of old versions in {span_text(KEPT_HISTORY_S)}.",
            "Two controllers may be undoing each other's change, or one reacts to its own. "
            "`trine top` shows the writers, and `trine watch -w yaml` what changes.",
        )  # fmt: skip


def _backups(facts: Facts) -> Iterator[Finding]:
    interval_s = max((each.backup_interval_s for each in facts.reports), default=0)
    if not interval_s:
        yield Finding(
            "note", "backup", "No backups are scheduled.",
            "Set `--backup-schedule` and `--backup-dir`, unless another program saves snapshots.",
        )  # fmt: skip
        return
    last_s = facts.backup_last_s
    age_s = facts.clock_s - last_s if last_s else max(each.uptime_s for each in facts.reports)
    remedy = "The members' logs say why. Until that is mended, run `trine snapshot save FILE`."
    if age_s > 2 * interval_s:
        problem = (
            f"No backup has succeeded for {span_text(age_s)}; one is due every "
            f"{span_text(interval_s)}."
        )
        yield Finding("critical", "backup", problem, remedy)
    elif failures := sum(each.recent.backup_failures for each in facts.reports):
        problem = f"{counted(failures, 'backup')} failed {_LATELY}."
        yield Finding("warning", "backup", problem, remedy)


def _archive(facts: Facts) -> Iterator[Finding]:
    if (newest := facts.archive) is None:
        return
    began_s = max(each.uptime_s for each in facts.reports if each.archive_interval_s)
    age_s = facts.clock_s - newest.archive_until_s if newest.archive_until_s else began_s
    if min(age_s, began_s) > 2 * newest.archive_interval_s + ARCHIVE_LATE_S:
        yield Finding(
            "warning", "archive",
            f"The archive of changes has had no new segment for {span_text(age_s)}.",
            "The members' logs say why. Check the space and the permissions of `--backup-dir`.",
        )  # fmt: skip
    if any(each.recent.archive_gaps for each in facts.reports):
        yield Finding(
            "warning", "archive", f"The archive of changes got a gap {_LATELY}.",
            "`trine backup list` shows which times cannot be restored. A new backup closes it.",
        )  # fmt: skip


def _client_certificates(facts: Facts) -> Iterator[Finding]:
    left_s = facts.client_certificate_ends_s - facts.clock_s
    if facts.client_certificate_ends_s and left_s < CERTIFICATE_WARNING_S:
        when = f"expires in {span_text(left_s)}" if left_s > 0 else "has expired"
        yield Finding(
            "critical" if left_s < DAY_S else "warning", "certificate",
            f"The certificate of a client {when}.",
            "`trine certs list` names it. Renew it with `trine certs client NAME`, or run "
            "`trine certs revoke NAME` if it is not used.",
        )  # fmt: skip


def _versions(facts: Facts) -> Iterator[Finding]:
    versions = sorted({each.version for each in facts.reports})
    if len(versions) > 1:
        yield Finding(
            "note", "version", f"Members run different releases: {', '.join(versions)}.",
            "Complete the upgrade, one member at a time.",
        )  # fmt: skip


def _upgrade(facts: Facts) -> Iterator[Finding]:
    outdated = sorted({facts.label_of(one) for each in facts.reports for one in each.outdated})
    for member_id in sorted(_held_back(facts)):
        yield Finding(
            "critical", "upgrade",
            f"{facts.label_of(member_id)} has a new data directory, which cannot be accepted while "
            f"release 0.1.0 runs on {', '.join(outdated)}.",
            "Complete the upgrade; it then gets the data by itself. Writes may stop while a member "
            "restarts.",
            member_id,
        )  # fmt: skip


def _held_back(facts: Facts) -> set[str]:
    return {one for each in facts.reports for one in each.held_back}


def _histories(facts: Facts) -> Iterator[Finding]:
    """Show each member that is in dispute with another about the cluster's history."""
    sides: dict[str, tuple[int, int, bool]] = {}
    for own in facts.reports:
        for other in own.refused:
            if other.matter in FORKS:
                sides[own.id] = own.applied_index, own.applied_term, bool(own.leader)
                claimed = other.applied_index, other.applied_term, other.has_leader
                sides.setdefault(other.member, claimed)
    if not sides:
        return
    told = "; ".join(
        f"{facts.label_of(each)} is at entry {index:,} of term {term}, and "
        f"{'serves' if serves else 'has no quorum'}"
        for each, (index, term, serves) in sorted(sides.items(), key=lambda each: each[1])
    )
    yield Finding(
        "critical", "histories",
        f"The cluster has two histories, and each may hold writes that the other lacks: {told}.",
        "Choose one. To keep one that serves, run `trine rejoin DIR` on each member of the other. "
        "To keep one without a quorum, stop all members, and see `trine recover --help`. If they "
        "were restored from different data or at different revisions, stop all, and run the same "
        "restore on each.",
    )  # fmt: skip


def _refusals(facts: Facts) -> dict[str, str]:
    """Return the members whose data directory is not accepted, each with the matter."""
    found: dict[str, str] = {}
    for own in facts.reports:
        for other in own.refused:
            is_own = other.matter in (Matter.OUTDATED, Matter.CONSENT, Matter.NOT_ADDED)
            member = own.id if is_own else other.member
            if found.get(member) not in _NEED_CONSENT:
                found[member] = other.matter
    return found


def _way_back_to_copies(facts: Facts) -> str:
    """Name the command that lets old copies elect the newest member, if they make a quorum."""
    voters = {each.id for each in facts.members if each.role == VOTER}
    filled = [each for each in facts.reports if each.id in voters and each.applied_index]
    accepted = [each for each in filled if each.id not in _refusals(facts)]
    if not accepted or len(accepted) == len(filled) or len(filled) <= len(voters) // 2:
        return ""
    newest = max(accepted, key=lambda each: (each.applied_term, each.applied_index))
    return (
        f" If {facts.label_of(newest.id)} was left out of a restore, stop all, and restore each."
        " If you have put copies back on purpose, run `trine rejoin --accept-copies DIR` on "
        f"{facts.label_of(newest.id)}: writes that it lacks are lost."
    )


def _directories(facts: Facts) -> Iterator[Finding]:
    for member, matter in sorted(_refusals(facts).items()):
        problem = f"{facts.label_of(member)} has lost its data directory, or runs on an old one."
        if matter in _NEED_CONSENT:
            remedy = "Automatic replacement is off. Run `trine rejoin DIR` on its machine."
        elif matter in FORKS:
            continue
        elif matter in (Matter.NOT_ADDED, Matter.OTHER_NOT_ADDED):
            problem = f"{facts.label_of(member)} is empty, and the cluster with the data lacks it."
            remedy = "Run `trine member add` on that cluster; the members' logs have the URLs."
        elif facts.leader:
            remedy = "Wait: the leader replaces it, and the member keeps its old files."
        else:
            remedy = (
                "Only a leader can replace it. If a volume is not mounted, stop that member and "
                "mount it. If a majority has lost its data, see `trine recover --help`."
            ) + _way_back_to_copies(facts)
        yield Finding("warning", "directory", problem, remedy, member)
    explained = _refusals(facts).keys() | _held_back(facts)
    for own in facts.reports:
        if own.refuses_clients and own.id not in explained and not own.refused:
            yield Finding(
                "warning", "directory",
                f"{facts.label_of(own.id)} serves no client: it does not have the data yet.",
                "Wait: it gets the data from the leader. If this lasts, read its log."
                if facts.leader else "Only a leader can send it: bring back the quorum first.",
                own.id,
            )  # fmt: skip


# One member.


def _lost_writes(_: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    if vitals.lost_writes:
        yield Finding(
            "critical", "lost",
            f"{member.label} has joined this cluster from another history: its old files may hold "
            "acknowledged writes that the cluster lacks.",
            "They are in its data directory, in the folder before-join-TIME with the file "
            "LOST-WRITES. Read that file, and delete it when you are done.",
        )  # fmt: skip


def _replacement(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    if vitals.refuses_clients:
        return  # `_directories` says what it waits for.
    if member.role == JOINING:
        yield Finding(
            "warning", "vote", f"{member.label} does not vote yet.",
            "Stop no other member until it has caught up, and passes /readyz." if facts.leader
            else "Only a leader can give it the vote: bring back the quorum first.",
        )  # fmt: skip
    if Repair.DIRECTORY in (vitals.repairs or ()):
        yield Finding(
            "warning", "replaced",
            f"The data directory of {member.label} was replaced: it was empty, old or damaged.",
            "Check its disk. If its volume is not mounted, stop the member, mount it, and start "
            f"the member while the others have a quorum. {_ACKNOWLEDGE}",
        )  # fmt: skip


def _silence(facts: Facts, member: Member) -> Finding:
    name, remove = member.label, f"`trine member remove {member.id}`"
    if not facts.is_down(member):
        problem = f"{name} is connected, but does not report its state: {member.error}."
        if member.error == OLDER_RELEASE:
            return Finding("note", "version", problem, "Complete the upgrade.")
        remedy = "Check whether it is overloaded, and whether new connections reach its peer port."
        return Finding("warning", "silent", problem, remedy)
    if any(
        one.member == member.id and one.matter in _STRANGERS
        for each in facts.reports
        for one in each.refused
    ):
        problem = f"A member of another cluster runs at the address of {name}."
        return Finding("warning", "down", problem, "Keep its directory: it may have your data.")
    if not member.name:
        problem = f"The member {name} was added, but has never started."
        return Finding("warning", "down", problem, f"Start it, or run {remove}.")
    up, voters = _voters(facts)
    is_last = member.role == VOTER and up == voters // 2 + 1
    risk = " One more failure stops the cluster." if is_last else ""
    lost = f" If it is lost for good, run {remove} and add a new one." if up > voters // 2 else ""
    problem = f"{name} cannot be reached: {member.error}.{risk}"
    return Finding(
        "warning", "down", problem, f"Start it, or check its log, disk and network.{lost}"
    )


def _replication(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    see_log = "Its log says why. Check the peer URLs, the firewall and the peer certificates."
    held_back = _held_back(facts) | {each.id for each in facts.reports if each.refuses_clients}
    if member.id in held_back:
        return  # `_upgrade` or `_directories` has the reason.
    # A connection has two ends; the one with the lower id reports it.
    unlinked = [e.id for e in facts.reports if e.id > member.id and e.id not in vitals.linked]
    unlinked = [each for each in unlinked if each not in held_back]
    if facts.leader and not vitals.leader and not vitals.is_disk_stalled:
        problem = f"{member.label} has no leader, although others have one: its clients fail."
        yield Finding("critical", "leader", problem, see_log)
    if unlinked:
        problem = f"{member.label} has no connection to {', '.join(map(facts.label_of, unlinked))}."
        yield Finding("warning", "link", problem, see_log)
    if member.entries_behind >= ENTRIES_BEHIND_MAX:
        yield Finding(
            "warning", "lag", f"{member.label} is {member.entries_behind:,} log entries behind.",
            "Restart no other member until it has caught up. If it does not, check its disk, CPU "
            "and network.",
        )  # fmt: skip


def _disk(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    missing_bytes = facts.used_bytes + DISK_SPARE_BYTES - vitals.disk_free_bytes
    if vitals.is_disk_full:
        yield Finding(
            "critical", "disk", f"The disk of {member.label} is full.",
            "Free 128 MiB or more. The member notices that within 10 s.",
        )  # fmt: skip
    elif missing_bytes > 0:
        yield Finding(
            "warning", "disk",
            f"The disk of {member.label} has only {size_text(vitals.disk_free_bytes)} free.",
            f"Free {size_text(missing_bytes)} or more: snapshots and backups need room for a copy "
            "of the data.",
        )  # fmt: skip
    if vitals.is_disk_stalled:
        yield Finding(
            "critical", "sync",
            f"The disk of {member.label} does not complete a sync.",
            "Check that disk or volume, and the kernel's log. The member resumes by itself.",
        )  # fmt: skip
    elif vitals.recent.syncs >= SYNCS_MIN and vitals.recent.sync_p99_ms > SYNC_MS_MAX:
        yield Finding(
            "warning", "sync",
            f"The disk of {member.label} is slow: 1 % of its syncs took over "
            f"{vitals.recent.sync_p99_ms // 2:,} ms {_LATELY}.",
            "Move other work off that disk, or give the journal its own with `--wal-dir`.",
        )  # fmt: skip


def _damage(_: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    if vitals.is_damaged:
        yield Finding(
            "critical", "damage",
            f"A file of {member.label} is damaged. It goes on from memory, and writes a new one.",
            "Do not kill it. If this lasts, its log says why: it needs room for a second store.",
        )  # fmt: skip
    elif Repair.FILE in (vitals.repairs or ()):
        files = counted(vitals.damage_found or 1, "damaged file")
        yield Finding(
            "warning", "damage", f"{member.label} has repaired {files}.",
            f"Check its disk and its memory. {_ACKNOWLEDGE}",
        )  # fmt: skip
    elif vitals.damage_found and vitals.repairs is None:
        yield Finding(
            "warning", "damage",
            f"{member.label} has repaired {counted(vitals.damage_found, 'damaged file')} since its "
            "start.",
            "Check its disk and its memory. A restart of the member clears this finding.",
        )  # fmt: skip


def _machine(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    share = percent(vitals.memory_used_bytes, vitals.memory_limit_bytes)
    if share >= NEAR_LIMIT_PERCENT:
        yield Finding(
            "critical", "memory",
            f"{member.label} is at {share} % of its memory limit of "
            f"{size_text(vitals.memory_limit_bytes)}, where the kernel ends or throttles it.",
            "Raise the limit, or end other programs that share it. Else run `trine compact`, and "
            "restart the member with a lower `--quota-backend-bytes`.",
        )  # fmt: skip
    if percent(vitals.open_files, vitals.open_files_max) >= NEAR_LIMIT_PERCENT:
        yield Finding(
            "warning", "files",
            f"{member.label} has {vitals.open_files:,} of {vitals.open_files_max:,} files open. "
            "At the limit new connections wait.",
            "Raise `LimitNOFILE`, or find the client that opens so many connections.",
        )  # fmt: skip
    offset_ms = clock_offset_ms(facts, member)
    if abs(offset_ms) >= CLOCK_OFFSET_MS_MAX:
        yield Finding(
            "warning", "clock",
            f"The clock of {member.label} is {span_text(abs(offset_ms) / 1000)} "
            f"{'ahead of' if offset_ms > 0 else 'behind'} the others.",
            "Run `timedatectl set-ntp true` there. Certificates, tokens and backup schedules "
            "depend on the clock; the data does not.",
        )  # fmt: skip


def _certificates(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    for each in vitals.certificates:
        replace = "Replace the file. The member needs no restart."
        if each.flag == MEMBER_CERTIFICATE:
            replace = "Run `trine certs renew` there. Its log says why it has not renewed it."
        name = f"The certificate in {each.flag} of {member.label}"
        left_s = each.ends_s - facts.clock_s
        if left_s <= 0:
            problem = f"{name} expired {span_text(-left_s)} ago: new connections fail."
            yield Finding("critical", "certificate", problem, replace)
        elif each.begins_s > facts.clock_s:
            problem = f"{name} becomes valid only in {span_text(each.begins_s - facts.clock_s)}."
            yield Finding("critical", "certificate", problem, "Correct the clock, or the file.")
        # Certificates with a short life are commonly renewed when a third of it is left.
        elif left_s < min(CERTIFICATE_WARNING_S, (each.ends_s - each.begins_s) // 4):
            severity: Severity = "critical" if left_s < DAY_S else "warning"
            problem = f"{name} expires in {span_text(left_s)}."
            yield Finding(severity, "certificate", problem, replace)


def _clients(_: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    slow, requests = vitals.recent.slow_requests, vitals.recent.requests
    if slow >= SLOW_REQUESTS_MIN and slow * 100 >= requests:
        yield Finding(
            "warning", "slow",
            f"{slow:,} of {requests:,} requests to {member.label} were slow {_LATELY}.",
            "The warnings `request stats` in its log name them and their clients.",
        )  # fmt: skip
    if vitals.recent.watchers_stay_behind:
        yield Finding(
            "warning", "watchers",
            f"{counted(vitals.slow_watchers, 'watcher')} of {member.label} cannot keep up.",
            "Look for a client that is overloaded or hangs. A compaction cancels its watches.",
        )  # fmt: skip


_CLUSTER_RULES: Final = (
    _quorum,
    _corruption,
    _histories,
    _directories,
    _quota,
    _history,
    _churn,
    _limits,
    _rewrites,
    _backups,
    _archive,
    _client_certificates,
    _versions,
    _upgrade,
)
_MEMBER_RULES: Final = (
    _replication, _replacement, _lost_writes, _disk, _damage, _machine, _certificates, _clients,
)  # fmt: skip
