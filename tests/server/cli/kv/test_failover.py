"""Which member gets a request, and how often; on servers that follow a script."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import grpc
import pytest

from core.model import errors
from net.pb import kv_pb2, rpc_pb2 as pb
from tests.support.kv_commands import PATIENT, Ended, call

CODES = {code.value[0]: code for code in grpc.StatusCode}
CHECK = "/grpc.health.v1.Health/Check"
SERVING = pb.ResponseHeader()
FOUND = pb.RangeResponse(kvs=[kv_pb2.KeyValue(key=b"k", value=b"v")])


class Scripted(grpc.GenericRpcHandler):
    """Answers each call but the health check with its next step: messages, and perhaps an error."""

    def __init__(self, url, steps, health):
        self.url, self.steps, self.health = url, list(steps), health
        self.requests = []

    def service(self, details):
        def answer(requests, context):
            request = next(requests)
            if details.method != CHECK:
                self.requests.append(request)
            wants_leader = ("hasleader", "true") in details.invocation_metadata
            health = self.health if wants_leader else SERVING
            for each in [health] if details.method == CHECK else self.steps.pop(0):
                if isinstance(each, errors.Failure):
                    context.abort(CODES[each.code], each.text)
                yield each.SerializeToString()

        return grpc.stream_stream_rpc_method_handler(answer)

    def start_revisions(self):
        return [pb.WatchRequest.FromString(r).create_request.start_revision for r in self.requests]


@pytest.fixture
def serve(tmp_path_factory):
    with ExitStack() as stack:

        def start(*steps, health=SERVING):
            scripted = Scripted(f"unix://{tmp_path_factory.mktemp('s')}/s", steps, health)
            server = grpc.server(stack.enter_context(ThreadPoolExecutor(2)), [scripted])
            server.add_insecure_port(scripted.url)
            server.start()
            stack.callback(lambda: server.stop(None).wait())
            return scripted

        yield start


def at(*members):
    return "--endpoints=" + ",".join(getattr(each, "url", each) for each in members)


def test_a_write_passes_members_that_are_down_leaderless_or_learners(serve, tmp_path):
    leaderless, learner = serve(health=errors.NO_LEADER), serve([errors.NOT_FOR_LEARNERS])
    good = serve([pb.PutResponse()])
    ended = call("put", "k", "v", at(f"unix://{tmp_path}/absent", leaderless, learner, good))
    assert ended == Ended(0, b"OK\n")
    assert [len(each.requests) for each in (leaderless, learner, good)] == [0, 1, 1]


def test_a_member_that_hangs_costs_the_dial_timeout(serve, tmp_path_factory):
    path, good = tmp_path_factory.mktemp("s") / "s", serve([pb.PutResponse()])
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(path))
        silent.listen()
        assert call("put", "k", "v", at(f"unix://{path}", good), "--dial-timeout=200ms").code == 0


@pytest.mark.parametrize("words", [("put", "k", "v"), ("del", "k")])
@pytest.mark.parametrize(
    "failure", [errors.TIMED_OUT, errors.STOPPED, errors.Failure(errors.CANCELED, "canceled")]
)
def test_a_write_without_an_answer_is_never_sent_again(serve, words, failure):
    first, second = serve([failure]), serve()
    ended = call(*words, at(first, second))
    assert (ended.code, len(first.requests), second.requests) == (1, 1, [])
    assert ended.err.endswith(
        f"{failure.text}. The write may or may not have been applied, and was not sent again: "
        "check with trine get.\n"
    )


def test_a_read_is_repeated_until_a_member_answers(serve):
    first, second = serve([errors.LEADER_CHANGED], [FOUND]), serve([errors.TIMED_OUT])
    assert call("get", "k", at(first, second)) == Ended(0, b"k\nv\n")


def test_an_answer_that_is_an_error_is_not_asked_for_elsewhere(serve):
    first, second = serve([errors.PERMISSION_REFUSED]), serve()
    assert (call("get", "k", at(first, second)).code, second.requests) == (1, [])


def test_without_any_member_each_endpoint_is_named(tmp_path):
    urls = [f"unix://{tmp_path}/{name}" for name in "ab"]
    ended = call("get", "k", at(*urls), env={**PATIENT, "ETCDCTL_COMMAND_TIMEOUT": "1ms"})
    assert (ended.code, [ended.err.count(f"{url}: UNAVAILABLE") for url in urls]) == (1, [1, 1])
    assert ended.err.endswith("or name one that runs with --endpoints.\n")


def test_without_a_leader_only_a_serializable_read_is_sent(serve):
    member = serve([FOUND], health=errors.NO_LEADER)
    ended = call("get", "k", at(member), env={**PATIENT, "ETCDCTL_COMMAND_TIMEOUT": "1ms"})
    assert (ended.code, member.requests) == (1, [])
    assert ended.err.endswith("no leader. A majority of the members must run: see trine doctor.\n")
    assert call("get", "k", at(member), "--consistency=s") == Ended(0, b"k\nv\n")


def said(revision, *changed, cluster=1, **fields):
    events = [kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"k", value=b"%d" % each, mod_revision=each))
              for each in changed]  # fmt: skip
    header = pb.ResponseHeader(cluster_id=cluster, revision=revision)
    return pb.WatchResponse(header=header, events=events, **fields)


END = said(0, canceled=True, cancel_reason="enough")


def test_a_watch_resumes_behind_its_creation_its_last_event_or_its_progress(serve):
    member = serve(
        [said(10, created=True), errors.STOPPED],
        [said(20, created=True), said(20, 11, 12), errors.NO_LEADER],
        [said(20, created=True), said(20, 15), said(30)],
        [said(30, created=True), END],
    )
    ended = call("watch", "k", at(member))
    assert member.start_revisions() == [0, 11, 13, 31]
    assert (ended.code, ended.out) == (5, b"PUT\nk\n11\nPUT\nk\n12\nPUT\nk\n15\n")


def test_a_watch_of_a_future_revision_keeps_it_and_prints_progress_if_asked(serve):
    member = serve([said(5, created=True), said(6), errors.STOPPED], [said(6, created=True), END])
    ended = call("watch", "k", "--rev=50", "--progress-notify", at(member))
    assert (member.start_revisions(), ended.out) == ([50, 50], b"progress notify: 6\n")


@pytest.mark.parametrize(
    ("steps", "sentence"),
    [
        ([[said(10, created=True, cluster=2)]], "belongs to cluster 2, not 1: its data was repl"),
        (
            [[said(3, created=True)], [pb.RangeResponse(header=said(4).header)]],
            "went back from revision 10 to 4: its data was replaced",
        ),
        (
            [[said(3, created=True), END], [pb.RangeResponse(header=said(10).header)]],
            "the member canceled the watch: enough",
        ),
    ],
    ids=["another cluster", "an emptied one", "a member that lags"],
)
def test_a_watch_resumes_only_in_the_same_history(serve, steps, sentence):
    ended = call("watch", "k", at(serve([said(10, created=True), errors.STOPPED]), serve(*steps)))
    assert ended.code == 5
    assert sentence in ended.err.splitlines()[-1]
