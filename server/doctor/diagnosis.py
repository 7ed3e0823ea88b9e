"""What is wrong with a cluster, and what to do: the rules of `trine doctor` and the status page.

Rule: pure. A finding says in one line what is wrong; its remedy is data (`server.remedies`). No
command contains a key or a name, since users paste commands into a shell. The rules about the
members themselves are in `server.doctor.membership`.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from statistics import median_low
from typing import Final, Literal

from attrs import evolve

from core.model.limits import LEASE_COST_BYTES, VERSION_COST_BYTES
from net.backup.protection import Protection
from net.store.escaping import printable
from server.configuration.memory import NEAR_LIMIT_PERCENT, size_text
from server.directory.protection import CLIENT_TLS_FLAGS
from server.directory.repairs import Repair
from server.doctor import membership
from server.doctor.facts import MEMBER_CERTIFICATE, Facts, Member, Vitals
from server.doctor.findings import (
    LATELY,
    Finding as Finding,
    Severity as Severity,
    finding,
    named,
)
from server.doctor.history import DAY_S
from server.doctor.membership import (
    ENTRIES_BEHIND_MAX as ENTRIES_BEHIND_MAX,
    LEADER_CHANGES_MAX as LEADER_CHANGES_MAX,
)
from server.doctor.wording import counted, percent, prefix_text, span_text
from server.remedies import Action, Remedy, Step, When, Who, by_hand, do, recovery_from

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
DISK_SPARE_BYTES: Final = 256 << 20
"""Beyond a copy of the data: the reserve, and segments of the journal."""
SYNC_MS_MAX: Final = 128
SYNCS_MIN: Final = 100
SLOW_REQUESTS_MIN: Final = 10
CLOCK_OFFSET_MS_MAX: Final = 1_000
ARCHIVE_LATE_S: Final = 120
CERTIFICATE_WARNING_S: Final = 30 * DAY_S
_DISARM: Final = Step(Action.DISARM)
_RAISE_QUOTA: Final = do(
    Step(Action.SET_FLAG, Who.ALL, flags=("quota-backend-bytes",), detail="higher"),
    when=When.OTHERWISE,
)


def diagnose(facts: Facts) -> list[Finding]:
    """Return all findings, the worst first."""
    found = [each for rule in _CLUSTER_RULES for each in rule(facts)]
    for member in facts.members:
        if member.vitals is None:
            own = list(membership.silence(facts, member))
        else:
            own = [each for rule in _MEMBER_RULES for each in rule(facts, member, member.vitals)]
        found += [each._replace(member=member.id) for each in own]
    return worst_first(each.fitted(facts.joining) for each in found)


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


def _corruption(facts: Facts) -> Iterator[Finding]:
    raisers = {each.member for each in facts.alarms if each.kind == "CORRUPT"}
    if raisers & {each.id for each in facts.members}:
        stop, *recover = recovery_from(Who.NEWEST)
        check = by_hand("leave out those whose directory fails `trine check DIR`")
        yield finding(
            "critical", "corrupt",
            "The alarm CORRUPT has stopped the cluster: members hold different data.",
            do(stop, check, *recover),
        )  # fmt: skip
    elif raisers:
        yield finding(
            "critical", "fence",
            "The alarm CORRUPT has stopped the cluster, but no member raised it: a move does so.",
            do(Step(Action.WAIT, detail="until `trine move` completes"))
            | do(by_hand("undo the move as docs/MOVING.md says"), when=When.OTHERWISE),
        )  # fmt: skip
    for kind in sorted({each.kind for each in facts.alarms} - {"NOSPACE", "CORRUPT"}):
        # The command would end the alarm CORRUPT too, and let members with different data serve.
        first = Step(Action.WAIT, detail="until the alarm CORRUPT has ended")
        yield finding(
            "warning", "alarm",
            f"A client has raised an alarm of the unknown type {kind}, which fails /health.",
            do(first if raisers else _DISARM),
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
        if is_tight:
            cause, remedy = f"{used}{_filler(facts)}", _disarming(_room(facts), disarms=disarms)
        elif full := [each.id for each in facts.reports if each.is_disk_full]:
            free = do(Step(Action.FREE_SPACE, named(facts, *full)))
            cause, remedy = "a disk is full", _disarming(free, disarms=disarms)
        elif disarms:
            cause, remedy = f"it has not ended by itself, although only {used}", do(_DISARM)
        else:
            cause, remedy = f"it never clears itself, although only {used}", do(_DISARM)
        yield finding("critical", "nospace", f"The alarm NOSPACE refuses writes: {cause}.", remedy)
    elif is_tight:
        yield finding(
            "critical" if share >= QUOTA_CRITICAL_PERCENT else "warning", "quota",
            f"{used}{_filler(facts)}. At 100 % writes are refused.", _room(facts),
        )  # fmt: skip


def _disarming(room: Remedy, *, disarms: bool) -> Remedy:
    """Return the ways to make room, each followed by the end of the alarm."""
    if not disarms:
        return Remedy(tuple(evolve(way, steps=(*way.steps, _DISARM)) for way in room.ways))
    last = evolve(room.ways[-1], note="The alarm then ends by itself.")
    return Remedy((*room.ways[:-1], last)) | do(_DISARM, when=When.LASTS)


def _filler(facts: Facts) -> str:
    """Return a clause that names what takes most of the quota, if that is known."""
    prefixes = (facts.usage.prefixes if facts.usage else None) or ()
    parts = [(each.size_bytes, prefix_text(each.prefix)) for each in prefixes]
    size_bytes, name = max([*parts, (facts.leases * LEASE_COST_BYTES, "leases")])
    return f", {size_text(size_bytes)} by {name}" if size_bytes * 10 > facts.used_bytes else ""


def _room(facts: Facts) -> Remedy:
    if percent(facts.used_bytes - facts.history_bytes, facts.quota_bytes) < QUOTA_WARNING_PERCENT:
        return do(Step(Action.COMPACT, detail=f", which frees {size_text(facts.history_bytes)}"))
    return do(by_hand("delete what is not needed"), Step(Action.COMPACT)) | _RAISE_QUOTA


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
    retention = ("auto-compaction-retention",)
    keep_away = partial(do, when=When.CHOICE, case="keep it from coming back")
    if any(each.has_auto_compaction for each in facts.reports):
        lasting = keep_away(Step(Action.SET_FLAG, Who.ALL, flags=retention, detail="shorter"))
    else:
        lasting = keep_away(by_hand("check `--etcd-compaction-interval` of kube-apiserver"))
        automatic = Step(Action.SET_FLAG, Who.ALL, flags=retention, value="10m")
        lasting |= do(automatic, when=When.OTHERWISE)
    yield finding(
        "warning", "compaction",
        f"Compaction is {counted(facts.uncompacted_revisions, 'revision')} behind: "
        f"{f'{old:,} ' if old else ''}old versions take {size_text(facts.history_bytes)}{where}.",
        do(Step(Action.COMPACT)) | lasting,
    )  # fmt: skip


def _churn(facts: Facts) -> Iterator[Finding]:
    count = sum(each.recent.forced_compactions for each in facts.reports)
    if count >= FORCED_COMPACTIONS_MAX:
        yield finding(
            "warning", "churn",
            f"The quota forced {count:,} compactions {LATELY}: history is short, so slow "
            "watchers must list again, and an undo needs the archive.",
            do(by_hand("stop the client that writes most, which `trine top --sort bytes` shows"))
            | _RAISE_QUOTA,
        )  # fmt: skip


def _limits(facts: Facts) -> Iterator[Finding]:
    for limit in facts.activity.limits[:LIMIT_FINDINGS_MAX] if facts.activity else ():
        share = percent(limit.used_bytes, limit.limit_bytes)
        if share < QUOTA_WARNING_PERCENT:
            continue
        name, size = limit.prefix or "A prefix", size_text(limit.limit_bytes)
        if limit.is_lowered:
            why = "The limit is lowered, since all objects together nearly fill the quota."
            delete = by_hand("delete some objects (see `trine top --namespaces`)")
            remedy = do(delete, note=why) | _RAISE_QUOTA
        else:
            stop = "stop the client that `trine top` shows there, and delete what it made"
            lift = by_hand("raise the limit with `trine quota set`")
            remedy = do(by_hand(stop)) | do(lift, when=When.OTHERWISE)
        yield finding(
            "critical" if share >= 100 else "warning", "limit",
            f"{name} has reached its limit of {size}: new keys there are refused." if share >= 100
            else f"{name} uses {share} % of its limit of {size}. At 100 % new keys are refused.",
            remedy,
        )  # fmt: skip


def _rewrites(facts: Facts) -> Iterator[Finding]:
    for key in facts.activity.rewritten if facts.activity else ():
        where = f" in {key.prefix}" if key.prefix else ""
        by = f" by {printable(key.writer)}" if key.writer else ""
        history_bytes = key.bytes_per_s * KEPT_HISTORY_S
        is_heavy = percent(history_bytes, facts.quota_bytes) >= HISTORY_PERCENT_MAX
        yield finding(
            "warning" if is_heavy else "note", "rewrites",
            f"One key{where} is rewritten {key.writes_per_s:,} times a second{by}: "
            f"{size_text(history_bytes)} of old versions in {span_text(KEPT_HISTORY_S)}.",
            do(by_hand("see the writers with `trine top`, and "
                       "the changes with `trine watch -w yaml`"),
               note="Two controllers may undo each other's change, or one reacts to its own."),
        )  # fmt: skip


def _backups(facts: Facts) -> Iterator[Finding]:
    interval_s = max((each.backup_interval_s for each in facts.reports), default=0)
    if not interval_s:
        yield finding(
            "note", "backup", "No backups are scheduled.",
            do(Step(Action.SET_FLAG, Who.ALL, flags=("backup-schedule", "backup-dir")),
               when=When.CASE, case="no other program saves snapshots"),
        )  # fmt: skip
        return
    last_s = facts.backup_last_s
    age_s = facts.clock_s - last_s if last_s else max(each.uptime_s for each in facts.reports)
    remedy = do(
        by_hand("mend what the members' logs report"), Step(Action.BACK_UP, detail="until then")
    )
    if age_s > 2 * interval_s:
        problem = (
            f"No backup has succeeded for {span_text(age_s)}; one is due every "
            f"{span_text(interval_s)}."
        )
        yield finding("critical", "backup", problem, remedy)
    elif failures := sum(each.recent.backup_failures for each in facts.reports):
        problem = f"{counted(failures, 'backup')} failed {LATELY}."
        yield finding("warning", "backup", problem, remedy)


def _archive(facts: Facts) -> Iterator[Finding]:
    if (newest := facts.archive) is None:
        return
    began_s = max(each.uptime_s for each in facts.reports if each.archive_interval_s)
    age_s = facts.clock_s - newest.archive_until_s if newest.archive_until_s else began_s
    if min(age_s, began_s) > 2 * newest.archive_interval_s + ARCHIVE_LATE_S:
        yield finding(
            "warning", "archive",
            f"The archive of changes has had no new segment for {span_text(age_s)}.",
            do(by_hand("check the space and the permissions of `--backup-dir`"),
               note="The members' logs say why."),
        )  # fmt: skip
    if any(each.recent.archive_gaps for each in facts.reports):
        yield finding(
            "warning", "archive", f"The archive of changes got a gap {LATELY}.",
            do(Step(Action.WAIT, detail=": the next backup closes it"),
               note="`trine backup list` shows which times cannot be restored."),
        )  # fmt: skip


def _client_certificates(facts: Facts) -> Iterator[Finding]:
    left_s = facts.client_certificate_ends_s - facts.clock_s
    if facts.client_certificate_ends_s and left_s < CERTIFICATE_WARNING_S:
        when = f"expires in {span_text(left_s)}" if left_s > 0 else "has expired"
        yield finding(
            "critical" if left_s < DAY_S else "warning", "certificate",
            f"The certificate of a client {when}.",
            do(by_hand("find it with `trine certs list`"),
               by_hand("renew it with `trine certs client NAME`"))
            | do(by_hand("run `trine certs revoke NAME`"), when=When.CASE, case="it is not used"),
        )  # fmt: skip


def _versions(facts: Facts) -> Iterator[Finding]:
    versions = sorted({each.version for each in facts.reports})
    if len(versions) > 1:
        yield finding(
            "note", "version", f"Members run different releases: {', '.join(versions)}.",
            membership.COMPLETE_UPGRADE,
        )  # fmt: skip


def _protection(facts: Facts) -> Iterator[Finding]:
    """Find members that protect the same data less than another one does."""
    best = max((each.protection or 0 for each in facts.reports), default=0)
    encrypts = any(each.is_encrypted for each in facts.reports)
    for each in facts.reports:
        name, it = facts.label_of(each.id), named(facts, each.id)
        if each.protection is not None and each.protection < best and best >= Protection.TLS:
            lack = "a certificate" if each.protection == Protection.TLS else "TLS"
            give = Step(Action.PUT_FLAGS_BACK, it, flags=CLIENT_TLS_FLAGS)
            problem = f"{name} serves clients without {lack}, while another member demands that."
            yield finding("warning", "protection", problem, do(give), each.id)
        if encrypts and each.is_encrypted is False:
            problem = f"{name} stores the data unencrypted, while another member encrypts it."
            remedy = do(Step(Action.SUPPLY_KEY, it))
            yield finding("warning", "protection", problem, remedy, each.id)


# One member.


def _disk(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    it = named(facts, member.id)
    missing_bytes = facts.used_bytes + DISK_SPARE_BYTES - vitals.disk_free_bytes
    if vitals.is_disk_full:
        yield finding(
            "critical", "disk", f"The disk of {member.label} is full.",
            do(Step(Action.FREE_SPACE, it, detail=", 128 MiB or more"),
               note="The member notices that within 10 s."),
        )  # fmt: skip
    elif missing_bytes > 0:
        yield finding(
            "warning", "disk",
            f"The disk of {member.label} has only {size_text(vitals.disk_free_bytes)} free.",
            do(Step(Action.FREE_SPACE, it, detail=f", {size_text(missing_bytes)} or more"),
               note="Snapshots and backups need room for a copy of the data."),
        )  # fmt: skip
    if vitals.is_disk_stalled:
        yield finding(
            "critical", "sync",
            f"The disk of {member.label} does not complete a sync.",
            do(by_hand("check that disk or volume, and the kernel's log"),
               note="The member resumes by itself."),
        )  # fmt: skip
    elif vitals.recent.syncs >= SYNCS_MIN and vitals.recent.sync_p99_ms > SYNC_MS_MAX:
        yield finding(
            "warning", "sync",
            f"The disk of {member.label} is slow: 1 % of its syncs took over "
            f"{vitals.recent.sync_p99_ms // 2:,} ms {LATELY}.",
            do(by_hand("move other work off that disk, or the journal with `--wal-dir`")),
        )  # fmt: skip


def _damage(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    it, check = named(facts, member.id), by_hand("check its disk and its memory")
    if vitals.is_damaged:
        yield finding(
            "critical", "damage",
            f"A file of {member.label} is damaged. It goes on from memory, and writes a new one.",
            do(Step(Action.WAIT, detail=", and do not kill it"))
            | do(by_hand("read its log: it needs room for a second store"), when=When.LASTS),
        )  # fmt: skip
    elif Repair.FILE in (vitals.repairs or ()):
        files = counted(vitals.damage_found or 1, "damaged file")
        yield finding(
            "warning", "damage", f"{member.label} has repaired {files}.",
            do(check, Step(Action.ACKNOWLEDGE, it)),
        )  # fmt: skip
    elif vitals.damage_found and vitals.repairs is None:
        yield finding(
            "warning", "damage",
            f"{member.label} has repaired {counted(vitals.damage_found, 'damaged file')} since its "
            "start.",
            do(check) | do(Step(Action.RESTART, it), when=When.CHOICE, case="clear this finding"),
        )  # fmt: skip


def _machine(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    share = percent(vitals.memory_used_bytes, vitals.memory_limit_bytes)
    if share >= NEAR_LIMIT_PERCENT:
        it = named(facts, member.id)
        lower = Step(Action.SET_FLAG, it, flags=("quota-backend-bytes",), detail="lower")
        yield finding(
            "critical", "memory",
            f"{member.label} is at {share} % of its memory limit of "
            f"{size_text(vitals.memory_limit_bytes)}, where the kernel ends or throttles it.",
            do(by_hand("raise the limit, or end other programs that share it"))
            | do(Step(Action.COMPACT), lower, when=When.OTHERWISE),
        )  # fmt: skip
    if percent(vitals.open_files, vitals.open_files_max) >= NEAR_LIMIT_PERCENT:
        yield finding(
            "warning", "files",
            f"{member.label} has {vitals.open_files:,} of {vitals.open_files_max:,} files open. "
            "At the limit new connections wait.",
            do(by_hand("raise `LimitNOFILE`, or find the client that opens so many connections")),
        )  # fmt: skip
    offset_ms = clock_offset_ms(facts, member)
    if abs(offset_ms) >= CLOCK_OFFSET_MS_MAX:
        yield finding(
            "warning", "clock",
            f"The clock of {member.label} is {span_text(abs(offset_ms) / 1000)} "
            f"{'ahead of' if offset_ms > 0 else 'behind'} the others.",
            do(by_hand("run `timedatectl set-ntp true` there"),
               note="Certificates, tokens and backup schedules depend on the clock; the data does "
               "not."),
        )  # fmt: skip


def _certificates(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    it = named(facts, member.id)
    for each in vitals.certificates:
        flags = (each.flag.removeprefix("--"),) if each.flag.startswith("--") else ()
        supply = Step(Action.SUPPLY_CERTIFICATE, it, flags=flags)
        replace = do(supply, note="The member needs no restart.")
        if each.flag == MEMBER_CERTIFICATE:
            why = "Its log says why it has not renewed it."
            replace = do(Step(Action.RENEW_CERTIFICATE, it), note=why)
        name = f"The certificate in {each.flag} of {member.label}"
        left_s = each.ends_s - facts.clock_s
        if left_s <= 0:
            problem = f"{name} expired {span_text(-left_s)} ago: new connections fail."
            yield finding("critical", "certificate", problem, replace)
        elif each.begins_s > facts.clock_s:
            problem = f"{name} becomes valid only in {span_text(each.begins_s - facts.clock_s)}."
            remedy = do(by_hand("correct the clock")) | do(supply, when=When.OTHERWISE)
            yield finding("critical", "certificate", problem, remedy)
        # Certificates with a short life are commonly renewed when a third of it is left.
        elif left_s < min(CERTIFICATE_WARNING_S, (each.ends_s - each.begins_s) // 4):
            severity: Severity = "critical" if left_s < DAY_S else "warning"
            problem = f"{name} expires in {span_text(left_s)}."
            yield finding(severity, "certificate", problem, replace)


def _clients(_: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    slow, requests = vitals.recent.slow_requests, vitals.recent.requests
    if slow >= SLOW_REQUESTS_MIN and slow * 100 >= requests:
        yield finding(
            "warning", "slow",
            f"{slow:,} of {requests:,} requests to {member.label} were slow {LATELY}.",
            do(by_hand("read the warnings `request stats` in its log: they name the clients")),
        )  # fmt: skip
    if vitals.recent.watchers_stay_behind:
        yield finding(
            "warning", "watchers",
            f"{counted(vitals.slow_watchers, 'watcher')} of {member.label} cannot keep up.",
            do(by_hand("look for a client that is overloaded or hangs"),
               note="A compaction cancels its watches."),
        )  # fmt: skip


_CLUSTER_RULES: Final = (
    membership.quorum,
    _corruption,
    membership.histories,
    membership.directories,
    _quota,
    _history,
    _churn,
    _limits,
    _rewrites,
    _backups,
    _archive,
    _client_certificates,
    _versions,
    membership.upgrade,
    _protection,
)
_MEMBER_RULES: Final = (
    membership.replication, membership.replacement, membership.lost_writes,
    _disk, _damage, _machine, _certificates, _clients,
)  # fmt: skip
