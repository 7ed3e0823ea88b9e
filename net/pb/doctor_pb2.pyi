from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class ExamineRequest(_message.Message):
    __slots__ = ("usage",)
    USAGE_FIELD_NUMBER: _ClassVar[int]
    usage: bool
    def __init__(self, usage: _Optional[bool] = ...) -> None: ...

class ExamineResponse(_message.Message):
    __slots__ = ("facts",)
    FACTS_FIELD_NUMBER: _ClassVar[int]
    facts: bytes
    def __init__(self, facts: _Optional[bytes] = ...) -> None: ...

class CountHistoryRequest(_message.Message):
    __slots__ = ("key", "range_end")
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    range_end: bytes
    def __init__(self, key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ...) -> None: ...

class CountHistoryResponse(_message.Message):
    __slots__ = ("keys", "old_versions", "freed_at")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    OLD_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    FREED_AT_FIELD_NUMBER: _ClassVar[int]
    keys: int
    old_versions: int
    freed_at: int
    def __init__(self, keys: _Optional[int] = ..., old_versions: _Optional[int] = ..., freed_at: _Optional[int] = ...) -> None: ...

class TopRequest(_message.Message):
    __slots__ = ("namespaces",)
    NAMESPACES_FIELD_NUMBER: _ClassVar[int]
    namespaces: bool
    def __init__(self, namespaces: _Optional[bool] = ...) -> None: ...

class TopResponse(_message.Message):
    __slots__ = ("activity", "namespaces")
    ACTIVITY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACES_FIELD_NUMBER: _ClassVar[int]
    activity: bytes
    namespaces: bytes
    def __init__(self, activity: _Optional[bytes] = ..., namespaces: _Optional[bytes] = ...) -> None: ...

class StatusExtension(_message.Message):
    __slots__ = ("build",)
    BUILD_FIELD_NUMBER: _ClassVar[int]
    build: str
    def __init__(self, build: _Optional[str] = ...) -> None: ...
