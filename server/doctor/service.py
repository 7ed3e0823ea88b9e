"""Answers the status page, other members' questions for vitals, and the gRPC service Doctor.

Rule: while auth is enabled only root sees anything of keys, and the page has no user. All else is
as open as /metrics: a login needs a quorum, and doctor is needed most without one.
"""

import json
from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from typing import Final

import trio

from core.model.errors import TOO_MANY_REQUESTS
from core.model.keys import span_end
from core.node import Node
from net.etcd.maintenance import DoctorRequest
from net.pb import doctor_pb2 as pb
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance
from net.transport.http1 import Http1Pending, Http1Request, Http1Response
from server.configuration.documents import document
from server.doctor.activity import Activity
from server.doctor.census import Census
from server.doctor.examiner import Examiner
from server.doctor.facts import Facts, to_json
from server.doctor.history import History
from server.doctor.meter import Meter
from server.doctor.page import status_page
from server.http.endpoint import VITALS_PATH, WATCHERS_PATH
from server.management.readings import Readings

WAITING_MAX: Final = 16
"""Each of pages, calls and members' questions: readers of the page cannot shut out doctor."""


class DoctorService:
    """Runs each request as a task, beside the reactor's."""

    def __init__(
        self,
        node: Node,
        examiner: Examiner,
        history: History,
        nursery: trio.Nursery,
        wake: Callable[[], None],
        boundary: Boundary = NO_BOUNDARY,
        *,
        meter: Meter | None = None,
    ) -> None:
        """Only programs written for release 0.1.1 omit `meter`; rates then begin with this call."""
        self._meter = meter or Meter(node, Readings(node), "", examiner.watchers_of_others)
        self._boundary = boundary
        self._node = node
        self._examiner = examiner
        self._history = history
        self._nursery = nursery
        self._wake = wake
        self._census = Census(node, nursery, boundary)
        self._pages = trio.Semaphore(WAITING_MAX)
        self._calls = trio.Semaphore(WAITING_MAX)
        self._questions = trio.Semaphore(WAITING_MAX)

    def answer(self, request: Http1Request) -> Http1Response | Http1Pending:
        """Answer a GET of the vitals, the watchers or the page."""
        if request.path == VITALS_PATH:
            return document(to_json(self._examiner.vitals()))
        pending, is_day = Http1Pending(), request.query.get("history") == ["day"]
        places, work = self._pages, partial(self._page, pending, is_day)
        if request.path == WATCHERS_PATH:
            places, work = self._questions, partial(self._tell_watchers, pending)
        if self._start(places, work, Entrance.HTTP, pending.abort):
            return pending
        text = b"Too many requests wait for this page. Try again in a few seconds.\n"
        return Http1Response(HTTPStatus.TOO_MANY_REQUESTS, text)

    def begin(self, asked: DoctorRequest) -> None:
        """Begin a call. Raises protobuf's DecodeError."""
        if asked.method == "Examine":
            work = partial(self._examine, asked, pb.ExamineRequest.FromString(asked.message))
        elif asked.refusal is None and asked.method == "Top":
            work = partial(self._top, asked, pb.TopRequest.FromString(asked.message))
        elif asked.refusal is None:
            work = partial(self._count, asked, pb.CountHistoryRequest.FromString(asked.message))
        else:
            asked.call.fail(asked.refusal)
            return
        if not self._start(self._calls, work, asked.call.entrance, asked.call.abort):
            asked.call.fail(TOO_MANY_REQUESTS)

    def _start(
        self,
        places: trio.Semaphore,
        work: Callable[[], Awaitable[None]],
        entrance: Entrance,
        abort: Callable[[], None],
    ) -> bool:
        async def run() -> None:
            if await self._boundary.wait(entrance, work()) is FAILED:
                abort()
            places.release()
            self._wake()

        if not places.value:
            return False
        places.acquire_nowait()
        self._nursery.start_soon(run)
        return True

    async def _facts(self, *, is_root: bool) -> Facts:
        usage, counted_percent = await self._census.usage()
        measured: list[Activity] = []

        async def measure() -> None:
            measured.append(await self._meter.activity())

        # At the same time, since each waits for a member that does not answer.
        async with trio.open_nursery() as nursery:
            nursery.start_soon(measure)
            facts = await self._examiner.examine()
        (activity,) = measured
        if self._node.state.auth.enabled and not is_root:
            usage = usage and usage._replace(prefixes=None)
            activity = activity.without_names()
        return facts._replace(usage=usage, counted_percent=counted_percent, activity=activity)

    async def _tell_watchers(self, pending: Http1Pending) -> None:
        watchers = await self._meter.watchers()
        if pending.is_wanted:
            pending.answer(document(to_json(watchers)))

    async def _top(self, asked: DoctorRequest, request: pb.TopRequest) -> None:
        if request.namespaces:
            usage = await self._census.of_namespaces(lambda: not asked.call.over)
            response = pb.TopResponse(namespaces=json.dumps(to_json(usage)).encode())
        else:
            activity = await self._meter.activity()
            response = pb.TopResponse(activity=json.dumps(to_json(activity)).encode())
        if not asked.call.over:
            asked.call.reply(response.SerializeToString())

    async def _page(self, pending: Http1Pending, is_day: bool) -> None:
        facts, history = await self._facts(is_root=False), self._history
        # The day has few samples at first, and is then the same as the hour.
        is_long = is_day and history.day[0] is not history.hour[0]
        samples = [*history.day, history.hour[-1]] if is_long else list(history.hour)
        if pending.is_wanted:
            pending.answer(status_page(facts, samples, is_day=is_day))

    async def _examine(self, asked: DoctorRequest, request: pb.ExamineRequest) -> None:
        if request.usage:
            facts = await self._facts(is_root=asked.refusal is None)
        else:
            facts = await self._examiner.examine()
        if not asked.call.over:
            response = pb.ExamineResponse(facts=json.dumps(to_json(facts)).encode())
            asked.call.reply(response.SerializeToString())

    async def _count(self, asked: DoctorRequest, request: pb.CountHistoryRequest) -> None:
        end = span_end(request.key, request.range_end)
        usage = await self._census.of_range(request.key, end, lambda: not asked.call.over)
        if not asked.call.over:
            total = usage.total
            response = pb.CountHistoryResponse(
                keys=total.keys, old_versions=total.old_versions, freed_at=usage.freed_at
            )
            asked.call.reply(response.SerializeToString())
