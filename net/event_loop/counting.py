"""Counts what a turn did, for the metrics: applied commands, leases, reads, freed rows."""

from collections.abc import Callable, Mapping, Sequence
from operator import itemgetter

from core.apply.machine import Fact, LeaseGone, LeaseGranted, plain
from core.auth.commands import (
    AuthDisable,
    AuthEnable,
    Authenticate,
    RoleAdd,
    RoleDelete,
    RoleGrantPermission,
    RoleRevokePermission,
    UserAdd,
    UserChangePassword,
    UserDelete,
    UserGrantRole,
    UserRevokeRole,
)
from core.events.effects import Effect, Erase, Reply
from core.management.commands import ManagementChange
from core.model.answers import RangeAnswer
from core.model.codec import Proposed
from core.model.errors import Failure
from core.model.operations import (
    AlarmSet,
    AuthenticatedCommand,
    Compact,
    DeleteRange,
    LeaseExpire,
    LeaseGrant,
    LeaseRevoke,
    MemberAdd,
    MemberIdentify,
    MemberPromote,
    MemberPublish,
    MemberRemove,
    MemberUpdate,
    Noop,
    Put,
    RoleAssign,
    Txn,
    WriteBatch,
)
from net.observe.metrics import Metrics

_command: Callable[[Proposed], object] = itemgetter(1)

APPLY_NAMES: Mapping[type, str] = {
    Put: "Put",
    Txn: "Txn",
    WriteBatch: "WriteBatch",
    DeleteRange: "DeleteRange",
    Compact: "Compaction",
    LeaseGrant: "LeaseGrant",
    LeaseRevoke: "LeaseRevoke",
    LeaseExpire: "LeaseRevoke",
    AlarmSet: "Alarm",
    Noop: "Noop",
    MemberAdd: "MemberAdd",
    MemberRemove: "MemberRemove",
    MemberUpdate: "MemberUpdate",
    MemberPromote: "MemberPromote",
    MemberPublish: "ClusterMemberAttrSet",
    RoleAssign: "RoleAssign",
    MemberIdentify: "MemberIdentify",
    AuthEnable: "AuthEnable",
    AuthDisable: "AuthDisable",
    UserAdd: "AuthUserAdd",
    UserDelete: "AuthUserDelete",
    UserChangePassword: "AuthUserChangePassword",
    UserGrantRole: "AuthUserGrantRole",
    UserRevokeRole: "AuthUserRevokeRole",
    RoleAdd: "AuthRoleAdd",
    RoleDelete: "AuthRoleDelete",
    RoleGrantPermission: "AuthRoleGrantPermission",
    RoleRevokePermission: "AuthRoleRevokePermission",
    Authenticate: "Authenticate",
    ManagementChange: "ManagementChange",
}
"""The `op` labels of etcd_server_apply_duration_seconds."""


def count_facts(metrics: Metrics, facts: Sequence[Fact]) -> None:
    """Count leases that were granted, and leases that ended through revocation or expiry."""
    for fact in facts:
        if type(fact) is LeaseGranted:
            metrics.lease_granted_total += 1
            metrics.lease_ttl_s.observe(fact.ttl_s)
        elif type(fact) is LeaseGone:
            metrics.lease_revoked_total += 1


def count_failed(metrics: Metrics, tokens: list[object]) -> None:
    """Count proposals that failed before they were applied, and clear the list.

    Requests that have already timed out are skipped: they were counted then, as in etcd.
    """
    metrics.proposals_failed_total += sum(not getattr(token, "over", False) for token in tokens)
    tokens.clear()


def count_applied(metrics: Metrics, commands: Sequence[Proposed], took_us: int) -> None:
    """Record the mean duration of a pack's commands: timing each would cost more clock reads."""
    if len(commands) == 1:
        metrics.observe_apply(APPLY_NAMES[type(plain(commands[0].command))], took_us, ok=True)
    elif commands:
        each_us = took_us // len(commands)
        kinds = list(map(type, map(_command, commands)))
        if AuthenticatedCommand in kinds:
            kinds = [type(plain(proposed.command)) for proposed in commands]
        for kind in dict.fromkeys(kinds):
            metrics.observe_apply(APPLY_NAMES[kind], each_us, ok=True, count=kinds.count(kind))


def count_reads(metrics: Metrics, effects: Sequence[Effect], took_us: int) -> None:
    """Record the mean duration of the ranges in one round of reads."""
    answers = [type(effect.answer) for effect in effects if type(effect) is Reply]
    if answers:
        each_us = took_us // len(answers)
        metrics.range_us.observe_each(each_us, answers.count(RangeAnswer))
        if Failure in answers:
            metrics.range_failed_us.observe_each(each_us, answers.count(Failure))


class CompactionTimes:
    """Measures how long it takes to free the rows of a compaction: each slice, and in total."""

    def __init__(self, metrics: Metrics) -> None:
        self._metrics = metrics
        self._began_us: int | None = None

    def worked(self, effects: Sequence[Effect], began_us: int, now_us: int) -> None:
        """Record the duration of one slice, if its effects show that it freed rows."""
        for effect in effects:
            if type(effect) is Erase:
                self._metrics.compaction_pause_ms.observe((now_us - began_us) // 1000)
                if self._began_us is None:
                    self._began_us = began_us
                if effect.done:
                    self._metrics.compaction_total_ms.observe((now_us - self._began_us) // 1000)
                    self._began_us = None
