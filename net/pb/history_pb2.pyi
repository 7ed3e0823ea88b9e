from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class TimesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class TimesResponse(_message.Message):
    __slots__ = ("now_ms", "times_ms", "revisions", "backup_dir", "lineage")
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    TIMES_MS_FIELD_NUMBER: _ClassVar[int]
    REVISIONS_FIELD_NUMBER: _ClassVar[int]
    BACKUP_DIR_FIELD_NUMBER: _ClassVar[int]
    LINEAGE_FIELD_NUMBER: _ClassVar[int]
    now_ms: int
    times_ms: _containers.RepeatedScalarFieldContainer[int]
    revisions: _containers.RepeatedScalarFieldContainer[int]
    backup_dir: bytes
    lineage: int
    def __init__(self, now_ms: _Optional[int] = ..., times_ms: _Optional[_Iterable[int]] = ..., revisions: _Optional[_Iterable[int]] = ..., backup_dir: _Optional[bytes] = ..., lineage: _Optional[int] = ...) -> None: ...

class LogUndoRequest(_message.Message):
    __slots__ = ("scope", "since_revision", "planned", "has_ended", "restored", "first_revision", "last_revision")
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    SINCE_REVISION_FIELD_NUMBER: _ClassVar[int]
    PLANNED_FIELD_NUMBER: _ClassVar[int]
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    FIRST_REVISION_FIELD_NUMBER: _ClassVar[int]
    LAST_REVISION_FIELD_NUMBER: _ClassVar[int]
    scope: str
    since_revision: int
    planned: int
    has_ended: bool
    restored: int
    first_revision: int
    last_revision: int
    def __init__(self, scope: _Optional[str] = ..., since_revision: _Optional[int] = ..., planned: _Optional[int] = ..., has_ended: _Optional[bool] = ..., restored: _Optional[int] = ..., first_revision: _Optional[int] = ..., last_revision: _Optional[int] = ...) -> None: ...

class LogUndoResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
