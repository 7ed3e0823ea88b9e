from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListLimitsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetLimitRequest(_message.Message):
    __slots__ = ("prefix", "each_resource", "size")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    EACH_RESOURCE_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    each_resource: bool
    size: str
    def __init__(self, prefix: _Optional[str] = ..., each_resource: _Optional[bool] = ..., size: _Optional[str] = ...) -> None: ...

class RemoveLimitRequest(_message.Message):
    __slots__ = ("prefix", "each_resource")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    EACH_RESOURCE_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    each_resource: bool
    def __init__(self, prefix: _Optional[str] = ..., each_resource: _Optional[bool] = ...) -> None: ...

class Limit(_message.Message):
    __slots__ = ("prefix", "each_resource", "size", "limit_bytes", "used_bytes", "keys", "refused", "is_replicated")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    EACH_RESOURCE_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    IS_REPLICATED_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    each_resource: bool
    size: str
    limit_bytes: int
    used_bytes: int
    keys: int
    refused: int
    is_replicated: bool
    def __init__(self, prefix: _Optional[str] = ..., each_resource: _Optional[bool] = ..., size: _Optional[str] = ..., limit_bytes: _Optional[int] = ..., used_bytes: _Optional[int] = ..., keys: _Optional[int] = ..., refused: _Optional[int] = ..., is_replicated: _Optional[bool] = ...) -> None: ...

class LimitsResponse(_message.Message):
    __slots__ = ("limits", "is_complete", "quota_bytes")
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    IS_COMPLETE_FIELD_NUMBER: _ClassVar[int]
    QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    limits: _containers.RepeatedCompositeFieldContainer[Limit]
    is_complete: bool
    quota_bytes: int
    def __init__(self, limits: _Optional[_Iterable[_Union[Limit, _Mapping]]] = ..., is_complete: _Optional[bool] = ..., quota_bytes: _Optional[int] = ...) -> None: ...
