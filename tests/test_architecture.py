"""Checks the source text: layers, purity, sizes and names, as docs/ARCHITECTURE.md states them."""

import ast
import re
import sys
from collections.abc import Iterator
from graphlib import TopologicalSorter
from itertools import repeat
from pathlib import Path
from typing import TypeVar

from tests.support.sources import CHECKOUT, FLOORS, Source, sources

MAY_IMPORT = {
    "core": {"core"},
    "net": {"core", "net"},
    "server": {"core", "net", "server"},
    "sim": {"core", "net", "server", "sim"},
    "jepsen": {"net", "sim", "jepsen"},
}
"""Which of our packages a floor may name."""

CORE_STDLIB = {
    "array",
    "bisect",
    "collections",
    "enum",
    "functools",
    "hashlib",
    "heapq",
    "itertools",
    "operator",
    "struct",
    "typing",
    "zlib",
}
"""The core's whole choice of the standard library: nothing of it can tell time or touch the world.

hashlib and zlib are here as functions of bytes.
"""

CORE_CALLS_NEVER = {"open", "print", "input", "hash", "id", "eval", "exec", "float", "__import__"}
"""Built-ins that do I/O, or whose results differ between two runs or two machines."""

OWNERS = {
    "apsw": {
        "net/store",
        "sim/environment",
        "sim/fuzzers/directory",
        "sim/fuzzers/links",
        "sim/fuzzers/storage",
        "sim/lives/simulated",
        "sim/tier_2",
    },
    "bcrypt": {"net"},
    "click": {
        "jepsen",
        "server",
        "server/cli",
        "server/cli/history",
        "server/cli/kv",
        "server/restore",
        "server/client",
        "sim",
        "sim/batches",
        "sim/lives",
    },
    "coverage": {"sim/batches"},
    "cronsim": {"server/configuration"},
    "cryptography": {"net/encryption", "net/etcd", "server/trust", "sim/fuzzers/membership"},
    "google": {
        "jepsen/nemesis",
        "net/backup",
        "net/concurrency",
        "net/etcd",
        "net/gateway",
        "net/observe",
        "server",
        "server/archive",
        "server/cli",
        "server/cli/kv",
        "sim/etcd_oracle",
        "sim/fuzzers",
        "sim/fuzzers/kv",
        "sim/fuzzers/storage",
    },
    "grpc": {"jepsen/clients", "jepsen/nemesis", "server/client", "sim/lives/simulated"},
    "h11": {"net/transport"},
    "hpack": {"net/http2"},
    "jwt": {"net/etcd"},
    "minio": {"server/destinations"},
    "lz4": {"net/backup", "net/peers", "server/archive"},
    "outcome": {"net/transport", "sim/environment", "sim/lives/simulated", "sim/tier_2"},
    "prometheus_client": {"server/http"},
    "pysyncobj": {"net/raft/pysyncobj"},
    "rich": {"server", "server/cli", "server/cli/history", "sim/batches"},
    "setuptools": {"net/native", "server"},
    "sortedcontainers": {"core/mvcc"},
    "trio": {
        "net/transport",
        "server/archive",
        "server/backups",
        "server/cluster",
        "server/destinations",
        "server/doctor",
        "server/encryption",
        "server/http",
        "server/management",
        "server/process",
        "server/retired",
        "server/trust",
        "sim/environment",
        "sim/fuzzers",
        "sim/fuzzers/backup",
        "sim/fuzzers/membership",
        "sim/lives/simulated",
        "sim/tier_2",
    },
    "urllib3": {"server/destinations"},
    "yaml": {"server/configuration", "server/objects"},
}
"""Who touches which library. attrs is everywhere; a new library or a new owner is a decision."""

_CIPHER = {"net.encryption.cipher", "net.encryption.keys"}
ISLANDS = {
    "net/encryption": {"net.disk"},
    "net/http2": {"net.transport.http1", "net.http2"},
    "net/journal": {"core.model.crc32", "core.model.ids", "net.disk", "net.journal", *_CIPHER},
    "net/store": {"core.model.incremental", "net.disk", "net.store", *_CIPHER},
}
"""Folders of the shell that know nothing of ours but this."""

TRIO = {"net/transport/reactor.py", "net/transport/sockets.py"}
"""Where the shell waits. Everything else in net is called, and time is an argument."""

ITS_WHOLE = {
    f"net.http2.{part}": {"net.http2.connection"} for part in ("endings", "inbound", "stream")
}
"""Parts of one object that name the type of the whole: a connection is too long for one file."""

IMPORT_SYSTEM = ("core/old_paths.py", "core/old_imports.py")
"""The files of the core that may touch more: they speak of modules that are no longer there."""

CONSTRUCTORS = ("__init__", "__attrs_post_init__")
_DROPPED = "the constructor sets it; a closed connection only drops it, to break a reference cycle"
LATE_CALLBACKS = {
    ("net/http2/outbound.py", "_wake"): _DROPPED,
    ("net/http2/outbound.py", "_released"): _DROPPED,
    ("net/store/connection.py", "authorizer"): "apsw's connection takes it in no other way",
    ("net/transport/http1.py", "_then"): (
        "the continuation of a future: a handler returns the future of one request, and only then "
        "can its connection wait for it. An answer that comes first is kept"
    ),
}
"""The attributes with a function that may be assigned after construction, and why."""

LINES_MAX = 800
FUNCTION_LINES_MAX = 60
NAMES_OF_NOTHING = {"utils", "helpers", "manager", "base", "common", "misc"}

NAMED = re.compile(r"(?<![\w./-])(?:core|net|server|sim|jepsen)(?:/[\w/]+\.py|(?:\.[a-z]\w*)+)")

N = TypeVar("N", bound=ast.stmt | ast.expr | ast.ExceptHandler)


def test_an_import_goes_down_only() -> None:
    assert not [
        f"{source.path} imports {name}"
        for source in sources()
        for name in source_roots(source) & set(FLOORS) - MAY_IMPORT[source.floor]
    ]


def test_no_modules_import_each_other() -> None:
    """Imports for types alone count too."""
    modules = {source.module: source for source in sources()}
    graph: dict[str, set[str]] = {}
    for name, source in modules.items():
        named = {
            f"{node.module}.{alias.name}"
            if f"{node.module}.{alias.name}" in modules
            else node.module
            for node in source.nodes
            if isinstance(node, ast.ImportFrom) and node.module
            for alias in node.names
        }
        graph[name] = named & set(modules) - ITS_WHOLE.get(name, set())
    TopologicalSorter(graph).prepare()  # Raises CycleError, which names the cycle.


def test_an_import_says_the_whole_path() -> None:
    assert not [place for place, node in nodes(ast.ImportFrom) if node.level]


def test_a_library_is_touched_by_its_owners_alone() -> None:
    used = {(name, source.folder) for source in sources() for name in foreign_roots(source)}
    assert used == {(name, folder) for name, folders in OWNERS.items() for folder in folders}


def test_codec_journal_and_store_know_their_port_alone() -> None:
    assert not [
        f"{source.path} imports {name}"
        for source in sources("net")
        for name in imported(source)
        if source.folder in ISLANDS
        and name.split(".")[0] in FLOORS
        and name not in ISLANDS[source.folder]
        and not name.startswith(f"{source.folder.replace('/', '.')}.")
    ]


def test_two_files_of_the_shell_wait() -> None:
    assert {s.path for s in sources("net") if "trio" in source_roots(s)} == TRIO


def test_the_core_can_tell_no_time_roll_no_dice_and_touch_nothing() -> None:
    standard = {
        name
        for source in sources("core")
        if source.path not in IMPORT_SYSTEM
        for name in source_roots(source) & sys.stdlib_module_names
    }
    assert standard == CORE_STDLIB
    assert not called("core") & CORE_CALLS_NEVER


def test_the_core_knows_no_floats() -> None:
    floats = [place for place, node in nodes(ast.Constant, "core") if type(node.value) is float]
    divisions = [place for place, node in nodes(ast.BinOp, "core") if type(node.op) is ast.Div]
    in_place = [place for place, node in nodes(ast.AugAssign, "core") if type(node.op) is ast.Div]
    assert not floats + divisions + in_place


def test_no_module_has_mutable_state() -> None:
    """The exception is the hook of the simulator, which cannot be passed to a member."""
    places = [place for place, _ in nodes(ast.Global)]
    assert not [place for place in places if not place.startswith("net/faultpoint.py:")]


def test_no_callback_is_assigned_after_construction() -> None:
    """A constructor gets all that its object calls: a forgotten assignment would go unnoticed."""
    live = [
        source
        for floor in ("core", "net", "server")
        for source in sources(floor)
        if source.path != IMPORT_SYSTEM and not source.folder.endswith("retired")
    ]
    own = {source.path: set(callback_names(source.tree)) for source in live}
    public = {name for names in own.values() for name in names if not name.startswith("_")}
    late = {(s.path, name) for s in live for name in late_callbacks(s.tree, public | own[s.path])}
    assert late == set(LATE_CALLBACKS)


def test_a_member_is_put_together_by_constructors_alone() -> None:
    composing = ("server/process/assembly.py", "server/process/member.py")
    assert not [
        f"{source.path}:{node.lineno}"
        for source in sources("server")
        if source.path in composing
        for node in source.nodes
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
    ]


def test_each_way_to_assign_a_callback_late_is_noticed() -> None:
    tree = ast.parse(
        "class Part:\n"
        "    field: Callable[[], None]\n"
        "    def __init__(self, given: Callable[[], None], other):\n"
        "        self.kept, self.count = given, 0\n"
        "        other.field = self.start\n"
        "    def start(self, wake: Callable[[], None]):\n"
        "        self.kept, self.count = partial(wake), 1\n"
        "        self.passed = wake\n"
        "        self.made = lambda: None\n"
    )
    late = late_callbacks(tree, set(callback_names(tree)))
    assert sorted(late) == ["field", "kept", "made", "passed"]


def test_core_and_net_never_print() -> None:
    assert "print" not in called("core") | called("net")


def test_a_file_is_short_enough_to_be_read() -> None:
    assert not [s.path for s in sources() if s.text.count("\n") > LINES_MAX]


def test_a_function_is_short_enough_to_be_seen() -> None:
    plain = [(place, length(node)) for place, node in nodes(ast.FunctionDef)]
    waiting = [(place, length(node)) for place, node in nodes(ast.AsyncFunctionDef)]
    assert not [place for place, lines in plain + waiting if lines > FUNCTION_LINES_MAX]


def test_a_file_opens_with_its_rule() -> None:
    silent = [s.path for s in sources() if s.text and not ast.get_docstring(s.tree)]
    assert not silent
    assert {Path(s.path).name for s in sources() if not s.text} <= {"__init__.py"}


def test_a_module_that_a_docstring_names_exists() -> None:
    """Both spellings count: net/etcd/port.py, and net.etcd.port with or without a name in it."""
    assert not [
        f"{source.path} speaks of {found}"
        for source in sources()
        if source.path not in IMPORT_SYSTEM
        for text in docstrings(source.tree)
        for found in NAMED.findall(text)
        if not is_there(found)
    ]


def test_no_error_is_caught_blindly() -> None:
    """`except BaseException` may clean up, if it raises again what it caught."""
    blind: list[str] = []
    for place, handler in nodes(ast.ExceptHandler):
        assert handler.type is not None, f"{place}: a bare except"
        names = {node.id for node in ast.walk(handler.type) if isinstance(node, ast.Name)}
        if "Exception" in names:
            blind.append(place.partition(":")[0])
        if "BaseException" in names:
            last = handler.body[-1]
            assert isinstance(last, ast.Raise), f"{place}: swallows what it caught"
            assert last.exc is None, f"{place}: raises something else"
    assert sorted(blind) == [
        "net/transport/boundary.py",
        "server/archive/worker.py",
        "server/process/member.py",
        "sim/audit/raised.py",
        "sim/lives/simulated/processes.py",  # Prints the traceback, as the interpreter does.
        "sim/lives/simulated/system.py",  # Hands the error to a future, as a pool does.
    ]


def test_nothing_is_left_for_later() -> None:
    marks = ("TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK")
    assert not [s.path for s in sources() for mark in marks if f"{mark}" in s.text.split()]


def test_no_file_is_named_after_nothing() -> None:
    assert not [s.path for s in sources() if Path(s.path).stem in NAMES_OF_NOTHING]


def nodes(kind: type[N], floor: str | None = None) -> Iterator[tuple[str, N]]:
    """Yield every node of a kind with its place, in all floors or one."""
    for source in sources(floor):
        for node in source.nodes:
            if isinstance(node, kind):
                yield f"{source.path}:{node.lineno}", node


def is_callable(annotation: ast.expr | None) -> bool:
    """Whether an annotation is that of one function, or of None instead."""
    return annotation is not None and ast.unparse(annotation).strip("'").startswith("Callable[")


def may_be_function(value: ast.expr) -> bool:
    """Whether an expression is of a kind that names or makes a function."""
    if isinstance(value, ast.IfExp):
        return may_be_function(value.body) or may_be_function(value.orelse)
    is_partial = isinstance(value, ast.Call) and ast.unparse(value.func) == "partial"
    return is_partial or isinstance(value, ast.Name | ast.Attribute | ast.Lambda)


def attributes_set(tree: ast.Module) -> Iterator[tuple[str, bool, bool]]:
    """Yield each assigned attribute, whether its constructor sets it, and whether to a function."""
    for function in ast.walk(tree):
        if not isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        parameters = (*function.args.args, *function.args.kwonlyargs)
        functions = {each.arg for each in parameters if is_callable(each.annotation)}
        for node in ast.walk(function):
            for target in node.targets if isinstance(node, ast.Assign) else ():
                values = getattr(node.value, "elts", None) or repeat(node.value)
                for each, value in zip(getattr(target, "elts", [target]), values, strict=False):
                    if isinstance(each, ast.Attribute) and may_be_function(value):
                        is_own = function.name in CONSTRUCTORS and ast.unparse(each.value) == "self"
                        is_named = getattr(value, "id", "") in functions
                        yield each.attr, is_own, is_named or isinstance(value, ast.Lambda)


def callback_names(tree: ast.Module) -> Iterator[str]:
    """Yield the attributes that hold a function: by their annotation, or by what they are given."""
    yield from (name for name, _, is_function in attributes_set(tree) if is_function)
    for node in ast.walk(tree):
        if isinstance(node, ast.AnnAssign) and is_callable(node.annotation):
            yield ast.unparse(node.target).removeprefix("self.")


def late_callbacks(tree: ast.Module, names: set[str]) -> Iterator[str]:
    """Yield the attributes among `names` that are assigned outside their own constructor."""
    return (name for name, is_own, _ in attributes_set(tree) if name in names and not is_own)


def length(node: ast.stmt) -> int:
    """Return how many lines a statement has."""
    return (node.end_lineno or node.lineno) - node.lineno + 1


def is_there(name: str) -> bool:
    """Whether a path is a file, or the first two parts of a dotted name are a module."""
    if name.endswith(".py"):
        return (CHECKOUT / name).is_file()
    path = CHECKOUT.joinpath(*name.split(".")[:2])
    return path.is_dir() or path.with_suffix(".py").is_file()


def called(floor: str) -> set[str]:
    """Return the plain names that a floor calls."""
    return {node.func.id for _, node in nodes(ast.Call, floor) if isinstance(node.func, ast.Name)}


def imported(source: Source) -> set[str]:
    """Return the modules that a file imports, wherever in it."""
    found: set[str] = set()
    for node in source.nodes:
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module:
            found.add(node.module)
    return found


def source_roots(source: Source) -> set[str]:
    """Return the top-level packages that a file imports."""
    return {name.split(".")[0] for name in imported(source)}


def foreign_roots(source: Source) -> set[str]:
    """Return the libraries that a file imports, attrs left out."""
    return source_roots(source) - set(FLOORS) - sys.stdlib_module_names - {"attrs"}


def docstrings(tree: ast.Module) -> Iterator[str]:
    """Yield every docstring of a module."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            yield ast.get_docstring(node) or ""
