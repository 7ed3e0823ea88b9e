"""Tables with one entry for each command or request are complete."""

from typing import get_args

from core.apply import machine
from core.model.operations import (
    AuthenticatedCommand,
    Command,
    Compact,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    MembersChange,
    Noop,
    Put,
    Txn,
    WriteBatch,
)
from net.event_loop import proposals
from net.event_loop.counting import APPLY_NAMES
from net.observe import slow_requests
from net.observe.metrics import rpc_table
from net.pb.rpcs import RPCS

COMMANDS = set(get_args(Command)) - {AuthenticatedCommand}
"""All but the one that names a user beside another command."""
CHANGES = set(get_args(MembersChange))


def test_every_command_has_a_label_for_the_time_that_it_takes() -> None:
    assert set(APPLY_NAMES) == COMMANDS


def test_a_command_may_be_proposed_again_or_is_checked_by_one_leader() -> None:
    once = CHANGES | {Noop}
    assert COMMANDS - once == proposals._MAY_WAIT - {AuthenticatedCommand}


def test_a_corrupt_cluster_refuses_what_clients_write_and_nothing_else() -> None:
    written = {Put, DeleteRange, Txn, Compact, LeaseGrant, LeaseRevoke, WriteBatch}
    assert COMMANDS - written == machine._BEYOND_ALARMS


def test_every_request_for_keys_or_leases_can_be_told_of_when_it_is_slow() -> None:
    cheap = {"/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.Lease/LeaseLeases"}
    data = ("/etcdserverpb.KV/", "/etcdserverpb.Lease/")
    served = {path for path in RPCS if path.startswith(data)}
    assert set(slow_requests._REQUESTS) == served - cheap


def test_every_method_of_the_proto_files_has_a_row_of_its_kind() -> None:
    kinds = {"UNARY": "unary", "SERVER_STREAM": "server_stream", "BIDI": "bidi_stream"}
    declared = {path: row.kind for path, row in rpc_table(has_handling=False).items()}
    assert {path: kinds[rpc.kind.name] for path, rpc in RPCS.items()} == declared


def test_the_methods_that_the_member_answers_itself_differ_in_their_bare_names() -> None:
    names = [path.rpartition("/")[2] for path, rpc in RPCS.items() if rpc.answered_by]
    assert len(set(names)) == len(names)
