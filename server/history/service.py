"""Answers the gRPC service History: the member's marks, and the log lines of an undo."""

import os
from collections.abc import Callable
from typing import Final

from net.etcd.maintenance import DoctorRequest
from net.observe.telemetry import Logger
from net.pb import history_pb2 as pb
from server.history.timekeeper import Timekeeper

SCOPE_CHARS_MAX: Final = 300


class HistoryService:
    """Answers each call at once; while auth is enabled, only those of root."""

    def __init__(
        self, timekeeper: Timekeeper, backup_dir: str, lineage: Callable[[], int], log: Logger
    ) -> None:
        self._timekeeper = timekeeper
        self._backup_dir = backup_dir
        self._lineage = lineage
        self._log = log

    def answer(self, asked: DoctorRequest) -> None:
        """Answer a call. Raises protobuf's DecodeError."""
        if asked.refusal is not None:
            asked.call.fail(asked.refusal)
        elif asked.method == "Times":
            asked.call.reply(self._times().SerializeToString())
        else:
            self._log_undo(pb.LogUndoRequest.FromString(asked.message))
            asked.call.reply(b"")

    def _times(self) -> pb.TimesResponse:
        timekeeper = self._timekeeper
        marks = timekeeper.marks_until_now()
        return pb.TimesResponse(
            now_ms=timekeeper.time_ms(),
            times_ms=marks.times_ms,
            revisions=marks.revisions,
            backup_dir=os.fsencode(self._backup_dir),
            lineage=self._lineage(),
        )

    def _log_undo(self, told: pb.LogUndoRequest) -> None:
        scope, since, planned = told.scope[:SCOPE_CHARS_MAX], told.since_revision, told.planned
        if told.has_ended:
            self._log.info("trine undo has ended", scope=scope, since_revision=since,
                           planned=planned, restored=told.restored,
                           first_revision=told.first_revision,
                           last_revision=told.last_revision)  # fmt: skip
        else:
            self._log.info("trine undo begins", scope=scope, since_revision=since, planned=planned)
