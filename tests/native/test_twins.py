"""Each native function does what its Python twin does (INV-TWINS-EQUAL)."""

import shutil
import sys
from array import array
from random import Random

import pytest
from hypothesis import given, strategies as st

from core.events.effects import Propose
from core.model.codec import Proposed, encode, encode_pack
from core.model.limits import PACK_BYTES_MAX, PACK_COMMANDS_MAX
from core.model.operations import AuthenticatedCommand, Compare, Noop, Put, Range, Txn
from core.model.records import put_version, tombstone
from core.mvcc import writes
from core.quotas.accounts import Accounts
from core.quotas.limits import Limit, Limits
from net.native import twins
from net.native.sources import FOLDER, source_hash
from net.pb import rpc_pb2 as pb
from tests.core.model.test_codec import INT64, KEYS, commands, proposals, usual
from tests.native.allocations import fail_each_allocation, usual_arguments
from tests.native.checksums import compare_checksums, compare_seals
from tests.native.fuzz import difference, sanitized
from tests.native.users import enable_users
from tests.support import http2_client as h2
from tests.support.grpc_world import KV, GrpcWorld

VALUES = st.binary(max_size=200) | st.integers(16_350, 16_400).map(bytes)


@st.composite
def updates(draw) -> Txn:
    key = draw(KEYS)
    reads = draw(st.sampled_from([(), (Range(key),), (Range(key, limit=1),)]))
    put = Put(key, draw(VALUES), draw(INT64))
    return Txn((Compare(0, 2, key, b"", draw(INT64)),), (put,), reads)


COMMANDS = st.builds(Put, KEYS, VALUES, INT64) | updates() | usual | commands


def assert_equal(name: str, *arguments: object) -> None:
    """`repr` also compares the classes of tuples, and tells 0 from False."""
    python, native = twins.functions()[name]
    assert repr(native(*arguments)) == repr(python(*arguments))


@given(st.lists(st.tuples(proposals, COMMANDS), max_size=4))
def test_commands_and_packs_have_the_same_bytes(proposed) -> None:
    for each in proposed:
        assert_equal("encode", *each)
    assert_equal("decode_pack", encode_pack([encode(*each) for each in proposed]))
    assert_equal("usual_puts", [Proposed(*each) for each in proposed])
    bare = [command for _, command in proposed]
    assert_equal("usual_puts_of", [*bare, *(AuthenticatedCommand("ann", 7, each) for each in bare)])
    unencoded = [Propose(at, b"", command) for at, (_, command) in enumerate(proposed)]
    assert_equal("make_pack", unencoded, 7)
    encoded = encode_pack([encode((7, at), command) for at, _, command in unencoded])
    assert twins.functions()["make_pack"].native(unencoded, 7)[0] == encoded


@pytest.mark.parametrize(
    "sizes",
    [[1], [3] * (PACK_COMMANDS_MAX + 1), [PACK_BYTES_MAX + 1, 1], [PACK_BYTES_MAX - 1, 1, 1]],
)
def test_packs_end_at_the_same_command(sizes) -> None:
    batch = [Propose(at, b"c" * size, Noop()) for at, size in enumerate(sizes)]
    assert_equal("make_pack", batch, (1 << 64) - 1)


@given(VALUES, VALUES, INT64, INT64, st.integers(1, 1 << 64), INT64, INT64)
def test_a_put_is_stored_the_same(key, value, mod, create, version, lease, number) -> None:
    assert_equal("put_version", key, value, mod, create, version, lease, number)


def test_a_new_tuple_is_found_in_a_set() -> None:
    put = Put(b"k", b"v")
    assert_equal("new", Put, tuple(put))
    assert twins.functions()["new"].native(Put, tuple(put)) in {put}


@pytest.mark.full
@pytest.mark.parametrize("seed", range(12))
def test_a_port_does_the_same_for_any_traffic(seed) -> None:
    assert not difference(seed)


def test_the_usual_traffic_is_not_left_to_python(tmp_path) -> None:
    world = GrpcWorld(tmp_path)
    arguments, native = usual_arguments(world), sys.modules[twins.MODULE]
    given = arguments["take_requests"]()
    assert native.take_requests(*given) == (len(given[1]), 12)
    assert native.send_answers(*arguments["send_answers"]()) is None
    assert native.send_events(*arguments["send_events"]()) is None
    world.inner.close()


def test_the_usual_traffic_of_users_is_not_left_to_python(tmp_path) -> None:
    world = GrpcWorld(tmp_path)
    token, connection = enable_users(world)[1], world.connect().connection
    put = pb.PutRequest(key=b"a").SerializeToString()
    taken = []
    for stream_id, each in enumerate((token, token, b"forged", b"forged"), start=1):
        block = h2.block((KV + "Put").encode(), extra=[(b"token", each)])
        data = h2.unary(2 * stream_id + 1, put, block)
        at, _ = sys.modules[twins.MODULE].take_requests(connection, data, 0, 0, 100)
        taken.append(at == len(data))
        connection.feed(data[at:], world.now_ms)
    # Python reads each new block of headers once.
    assert taken == [False, True, False, False]
    first, second = (each[1:] for each in world.services.inputs)
    assert (first, first[0].user) == (second, "zo\xeb")
    world.inner.close()


def test_a_checksum_is_that_of_zlib() -> None:
    compare_checksums(Random(1), 1_000)
    for arguments in ((Random(1).randbytes(3 << 20), 7), (b"x" * 99, -1), (b"x" * 99, 1 << 70)):
        assert_equal("crc32_of", *arguments)


def test_pages_get_the_same_checksums() -> None:
    compare_seals(Random(1), 60)


def test_every_native_function_has_a_twin() -> None:
    native = vars(sys.modules[twins.MODULE])
    assert {name for name, each in native.items() if callable(each)} == set(twins.HOMES)


def test_a_choice_reaches_the_users_of_a_function_and_is_undone() -> None:
    python, native = twins.functions()["put_version"]
    with twins.chosen(native=True):
        assert (twins.wire(), writes.put_version) == ("native", native)
    assert (twins.wire(), writes.put_version) == ("python", python)


def test_a_module_of_other_sources_is_not_loaded(tmp_path, monkeypatch) -> None:
    edited = shutil.copytree(FOLDER, tmp_path / "native")
    monkeypatch.setattr(twins, "source_hash", lambda: source_hash(edited))
    assert twins.obstacle.__wrapped__() == ""
    (edited / "bytes.h").write_text("// changed")
    assert twins.obstacle.__wrapped__() == (
        "the native module was built from other sources: reinstall"
    )


def test_a_failed_allocation_is_a_memory_error() -> None:
    failures = fail_each_allocation()
    assert failures.pop("prefetch") == 0  # It allocates nothing.
    assert [name for name, count in failures.items() if not 0 < count < 100] == []


@pytest.mark.full
def test_sanitizers_find_nothing() -> None:
    done = sanitized(["--start", "100", "--seeds", "8"], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.startswith("8 seeds without a difference")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "right", "wrong", "found"),
    [
        ("bytes.h", "size > reader->rest.size", "size > reader->rest.size + 8", "AssertionError"),
        ("native.h", "NULL, (Py_ssize_t)size)", "NULL, (Py_ssize_t)size / 2)", "AddressSanitizer"),
        ("messages.c", "(count + 999) / 1000", "count / 2000", " native "),
        ("messages.c", "is_done(&reader) && into->key.size", "into->key.size", " native "),
    ],
)
def test_the_fuzzer_finds_a_planted_bug(tmp_path, file, right, wrong, found) -> None:
    planted = shutil.copytree(FOLDER, tmp_path / "native")
    (planted / file).write_text((FOLDER / file).read_text().replace(right, wrong))
    done = sanitized(["--seeds", "8"], planted, capture_output=True, text=True)
    assert done.returncode == 1
    assert found in done.stdout + done.stderr


_COUNTED_KEYS = (b"k", b"/k", b"//k", b"/a/pods/k", b"/a/b/k", b"/unknown/k")


@given(st.lists(st.tuples(st.sampled_from(_COUNTED_KEYS), st.integers(-2, 900)), max_size=12))
def test_puts_are_counted_alike(drawn) -> None:
    def entry(mod: int, key: bytes, size: int) -> object:
        put = put_version(key, bytes(abs(size)), mod, 1, 1, 0, mod)
        return {-2: tombstone(key, mod=mod, number=mod), -1: (put, put)}.get(size, put)

    entries = [entry(mod, *each) for mod, each in enumerate(drawn, 1)]
    superseded = array("q", (size % 2 * 700 for _, size in drawn))
    found = []
    for count_puts in twins.functions()["count_puts"]:
        accounts = Accounts(Limits({b"/a/": Limit("2000", 2_000, True)}, None))
        cells = [accounts.cell_of(key) for key in _COUNTED_KEYS[:-1]]
        starts = range(len(entries) + 1)
        ends = [count_puts(entries, superseded, each, accounts.by_directory) for each in starts]
        counts = [(cell.count(), cell.replaced.revisions) for cell in cells]
        found.append((ends, counts, [account.room_bytes for account in accounts.all()]))
    assert found[0] == found[1]
