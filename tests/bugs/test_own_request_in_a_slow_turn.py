"""A slow turn that answered a request of the member itself, as a backup makes, ended the member."""

from contextlib import closing
from pathlib import Path

from core.events.inputs import CommandReceived
from core.model.operations import Put
from server.http.control import OwnRequest
from tests.support.grpc_world import GrpcWorld


def test_a_slow_turn_answers_a_request_that_has_no_client(tmp_path: Path) -> None:
    answers: list[object] = []
    with closing(GrpcWorld(tmp_path)) as world:
        world.port._slow.apply_ms = -1
        world.handle.give(CommandReceived(OwnRequest(answers.append), Put(b"k", b"v"), 0))
        world.settle()
    assert list(map(type, answers)) == [bytes]
