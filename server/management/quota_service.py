"""Answers the gRPC service Quota: lists limits, and writes them into the table `settings`.

Rule: the row of each method in `net.pb.rpcs` says who may call it; nothing is checked here again.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

import trio

from core.management.commands import delete, replace
from core.management.tables import Setting
from core.model.errors import (
    INVALID_ARGUMENT,
    NOT_FOUND,
    RESOURCE_EXHAUSTED,
    TOO_MANY_REQUESTS,
    Failure,
)
from core.node import Node
from core.quotas.limits import (
    EACH_RESOURCE,
    LIMITS_MAX,
    Limit,
    Limits,
    prefix_fault,
    row_name,
    size_fault,
    stored_limits,
)
from core.quotas.report import LimitUse, Report
from net.etcd.maintenance import DoctorRequest
from net.observe.telemetry import Logger
from net.pb import quota_pb2 as pb
from net.transport.boundary import FAILED, Boundary
from server.management.readings import sliced_report
from server.management.tables import ManagementError, Tables

WAITING_MAX: Final = 16


class QuotaService:
    """Runs each request as a task, beside the reactor's."""

    def __init__(
        self,
        node: Node,
        tables: Tables,
        nursery: trio.Nursery,
        log: Logger,
        *,
        wake: Callable[[], None],
        boundary: Boundary,
    ) -> None:
        self._node = node
        self._tables = tables
        self._nursery = nursery
        self._log = log
        self._wake = wake
        self._boundary = boundary
        self._places = trio.Semaphore(WAITING_MAX)

    def begin(self, asked: DoctorRequest) -> None:
        """Begin a call. Raises protobuf's DecodeError."""
        work: Callable[[], Awaitable[object]] = self._tables.read
        if asked.method == "SetLimit":
            work = partial(self._set, pb.SetLimitRequest.FromString(asked.message))
        elif asked.method == "RemoveLimit":
            work = partial(self._remove, pb.RemoveLimitRequest.FromString(asked.message))
        if not self._places.value:
            asked.call.fail(TOO_MANY_REQUESTS)
            return
        self._places.acquire_nowait()
        self._nursery.start_soon(self._run, asked, work)

    async def _run(self, asked: DoctorRequest, work: Callable[[], Awaitable[object]]) -> None:
        if await self._boundary.wait(asked.call.entrance, self._answer(asked, work)) is FAILED:
            asked.call.abort()
        self._places.release()
        self._wake()

    async def _answer(self, asked: DoctorRequest, work: Callable[[], Awaitable[object]]) -> None:
        try:
            await work()
        except ManagementError as error:
            if not asked.call.over:
                asked.call.fail(error.failure)
            return
        limits = self._node.quotas.limits
        report, _ = await sliced_report(self._node)
        if not asked.call.over:
            asked.call.reply(self._listed(limits, report).SerializeToString())

    async def _set(self, request: pb.SetLimitRequest) -> None:
        prefix = _prefix_of(request)
        if fault := size_fault(request.size):
            raise _refusal(INVALID_ARGUMENT, fault)
        tables = await self._tables.read()
        was = tables.get(Setting, row_name(prefix))
        if was is None and len(stored_limits(tables)) >= LIMITS_MAX:
            raise _refusal(RESOURCE_EXHAUSTED, f"a cluster has {LIMITS_MAX} limits at most")
        await self._tables.change(replace(was, Setting(row_name(prefix), request.size)))
        self._log.info("set a limit", on=_named(prefix), size=request.size)

    async def _remove(self, request: pb.RemoveLimitRequest) -> None:
        prefix = _prefix_of(request)
        was = (await self._tables.read()).get(Setting, row_name(prefix))
        if was is None and prefix in dict(self._node.config.limits):
            raise _refusal(
                NOT_FOUND,
                f"the limit on {_named(prefix)} is in this member's configuration: remove it "
                "there, or override it with trine quota set and the size unlimited",
            )
        if was is None:
            raise _refusal(NOT_FOUND, f"{_named(prefix)} has no limit: see trine quota list")
        await self._tables.change(delete(was))
        self._log.info("removed a limit", on=_named(prefix))

    def _listed(self, limits: Limits, report: Report) -> pb.LimitsResponse:
        rows = list[pb.Limit]()
        if (limit := limits.each_resource) is not None:
            uses = [use for use in report.limits if use.is_each_resource]
            rows.append(_row("", limit, uses, each_resource=True))
        by_prefix = {use.prefix: [use] for use in report.limits if not use.is_each_resource}
        for prefix, limit in sorted(limits.by_prefix.items()):
            rows.append(
                _row(prefix.decode(), limit, by_prefix.get(prefix, []), each_resource=False)
            )
        quota_bytes = self._node.config.quota_bytes
        return pb.LimitsResponse(
            limits=rows, is_complete=report.is_complete, quota_bytes=quota_bytes
        )


def _row(prefix: str, limit: Limit, uses: list[LimitUse], *, each_resource: bool) -> pb.Limit:
    """Return a limit with the figures of its largest use."""
    row = pb.Limit(
        prefix=prefix,
        each_resource=each_resource,
        size=limit.size,
        limit_bytes=0 if limit.is_unlimited else limit.size_bytes,
        refused=sum(use.refused for use in uses),
        is_replicated=limit.is_replicated,
    )
    if uses:
        largest = max(uses, key=lambda use: use.count.live_bytes)
        row.prefix = largest.prefix.decode(errors="backslashreplace")
        row.used_bytes, row.keys = largest.count.live_bytes, largest.count.keys
    return row


def _prefix_of(request: pb.SetLimitRequest | pb.RemoveLimitRequest) -> str:
    """Return the prefix of a request, or `EACH_RESOURCE`. Raises ManagementError."""
    if request.each_resource and request.prefix:
        raise _refusal(INVALID_ARGUMENT, "give a prefix or each_resource, not both")
    if not request.each_resource and (fault := prefix_fault(request.prefix)):
        raise _refusal(INVALID_ARGUMENT, fault)
    return request.prefix or EACH_RESOURCE


def _named(prefix: str) -> str:
    return "each resource" if prefix == EACH_RESOURCE else prefix


def _refusal(code: int, sentence: str) -> ManagementError:
    return ManagementError(Failure(code, f"trine: {sentence}"))
