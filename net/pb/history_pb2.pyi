from net.pb import rpc_pb2 as _rpc_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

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

class WriteBatchRequest(_message.Message):
    __slots__ = ("guards", "writes", "sizes", "has_more")
    GUARDS_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    SIZES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    guards: _containers.RepeatedCompositeFieldContainer[_rpc_pb2.Compare]
    writes: _containers.RepeatedCompositeFieldContainer[Write]
    sizes: _containers.RepeatedCompositeFieldContainer[WriteSize]
    has_more: bool
    def __init__(self, guards: _Optional[_Iterable[_Union[_rpc_pb2.Compare, _Mapping]]] = ..., writes: _Optional[_Iterable[_Union[Write, _Mapping]]] = ..., sizes: _Optional[_Iterable[_Union[WriteSize, _Mapping]]] = ..., has_more: _Optional[bool] = ...) -> None: ...

class Write(_message.Message):
    __slots__ = ("key", "value", "lease", "deletes")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    DELETES_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    lease: int
    deletes: bool
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., lease: _Optional[int] = ..., deletes: _Optional[bool] = ...) -> None: ...

class WriteSize(_message.Message):
    __slots__ = ("key", "value_bytes", "deletes")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DELETES_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value_bytes: int
    deletes: bool
    def __init__(self, key: _Optional[bytes] = ..., value_bytes: _Optional[int] = ..., deletes: _Optional[bool] = ...) -> None: ...

class WriteBatchResponse(_message.Message):
    __slots__ = ("header", "failed_guards")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    FAILED_GUARDS_FIELD_NUMBER: _ClassVar[int]
    header: _rpc_pb2.ResponseHeader
    failed_guards: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_rpc_pb2.ResponseHeader, _Mapping]] = ..., failed_guards: _Optional[_Iterable[int]] = ...) -> None: ...
