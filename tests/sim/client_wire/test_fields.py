"""Clients use every field of etcd's requests: `sim/histories/ops` can express what `net/pb` has.

The rule of this file: the requests are those that the workloads really send. A new field fails
until an operation has it and a workload draws it, or until `UNUSED` gives the reason why not.
"""

from collections.abc import Iterator, Mapping
from typing import Final

import pytest
from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message

from net.pb import rpc_pb2 as pb
from sim.batches.trial import attempt, plan_of
from sim.client_wire import words
from sim.histories.ops import Admin
from sim.workloads.catalogue import WORKLOADS
from tests.sim.workloads.test_workloads import played

SERVICES: Final = ("KV", "Lease")
UNUSED: Final[Mapping[str, str]] = {}
"""The fields, or values of enums, that no client sends, with the reason."""


def requests() -> Iterator[Message]:
    """Yield every request that clients of the workloads sent to the data's services."""
    inputs = {
        f"/{service.full_name}/{method.name}": method.input_type
        for service in (pb.DESCRIPTOR.services_by_name[name] for name in SERVICES)
        for method in service.methods
    }
    for seed in (1, 2, 3):
        for workload in WORKLOADS:
            for call in played(workload, seed).history.calls:
                if not isinstance(call.op, Admin):
                    path, data = words.request(call.op)
                    yield getattr(pb, inputs[path].name).FromString(data)


def used(message: Message) -> Iterator[str]:
    """Yield the fields that a message has set, and the values of its enums."""
    for field, value in message.ListFields():
        yield field.full_name
        for each in (value,) if isinstance(value, int | bytes | str | Message) else value:
            if field.enum_type is not None:
                yield f"{field.full_name}={field.enum_type.values_by_number[each].name}"
            if isinstance(each, Message):
                yield from used(each)


def known(kind: Descriptor, seen: set[str]) -> Iterator[str]:
    """Yield all fields of a message and of those in it, and the values of enums but the first."""
    if kind.full_name in seen:
        return
    seen.add(kind.full_name)
    for field in kind.fields:
        yield field.full_name
        if field.enum_type is not None:
            for value in field.enum_type.values:
                if value.number:
                    yield f"{field.full_name}={value.name}"
        if field.message_type is not None:
            yield from known(field.message_type, seen)


@pytest.mark.full
def test_every_field_of_a_request_is_used_or_has_a_reason() -> None:
    seen: set[str] = set()
    wanted = {
        name
        for service in SERVICES
        for method in pb.DESCRIPTOR.services_by_name[service].methods
        for name in known(method.input_type, seen)
    }
    unused = set(wanted)
    for message in requests():
        unused.difference_update(used(message))
        if not unused:
            break
    assert sorted(unused) == sorted(UNUSED)
    assert "etcdserverpb.RangeRequest.sort_order=DESCEND" in wanted


def test_every_field_of_a_watch_request_and_every_method_of_kv_is_used() -> None:
    given = {"members": 1, "workload": "txn", "mix": [], "operations": 60, "faults": []}
    run = attempt(plan_of(1, {**given, "extras": ["streams", "edges"]})).run
    assert run is not None
    sent: list[bytes] = []
    for watcher in run.history.watchers:
        sent.append(words.watch_request(watcher.spec))
        if watcher.cancel is not None:
            sent.append(words.cancel_request(watcher.seen[0].watch_id))
        if any((seen.kind, seen.watch_id) == ("progress", -1) for seen in watcher.seen):
            sent.append(words.progress_request())
    fields = {name for data in sent for name in used(pb.WatchRequest.FromString(data))}
    assert set(known(pb.WatchRequest.DESCRIPTOR, set())) - fields == set()
    methods = {words.KV + each.name for each in pb.DESCRIPTOR.services_by_name["KV"].methods}
    assert methods - {words.request(call.op)[0] for call in run.history.calls} == set()
