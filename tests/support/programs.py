"""The programs that `.ci/peers` provides, and the plugin of pytest that hands them to tests.

A test takes a fixture (`etcd_binary`, `etcdctl`, `etcdutl`), or has the marker `peer` and calls
`path()` of a program. Either way it is left out of the quick run, which is therefore the same with
and without the programs. A missing program skips the test, and fails it if CI=true.
"""

import os
import re
import shutil
from pathlib import Path

import pytest
from attrs import frozen

SCRIPT = Path(__file__).parents[2] / ".ci" / "peers"
ABSENT = "is missing: run .ci/peers"

_FIXTURES = {"etcd_binary", "etcdctl", "etcdutl"}
_running: list[pytest.Item] = []


@frozen
class Program:
    """A program in a folder of the cache. The first of `variables` that is set names another."""

    name: str
    folder: str
    """With the names of the script's versions in braces."""
    variables: tuple[str, ...]
    request: str = ""
    """The argument that the script needs to provide it. CI gives none."""

    def find(self) -> Path | None:
        """Return its path, or None. Raises FileNotFoundError if a variable names no program."""
        for variable in self.variables:
            if given := os.environ.get(variable):
                if (found := shutil.which(given)) is None:
                    raise FileNotFoundError(f"{variable}={given} is not a program")
                return Path(found).absolute()
        versions = dict(re.findall(r"^(\w+)=([\d.]+)$", SCRIPT.read_text(), re.MULTILINE))
        cached = cache() / self.folder.format_map(versions) / self.name
        return cached if cached.exists() else None

    def path(self) -> Path:
        """Return its path to a test. Without the program the test is skipped, or fails in CI."""
        for test in _running:
            if not (test.get_closest_marker("full") or test.get_closest_marker("slow")):
                pytest.fail(f"to run {self.name}, a test needs the marker peer")
        found = self.find()
        if found is None and self.request:
            pytest.skip(f"{self.name} {ABSENT} {self.request}")
        if found is None:
            end = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
            end(f"{self.name} {ABSENT}")
        return found


ETCD = Program("etcd", "etcd-{etcd}", ("TRINE_ETCD37", "TRINE_ETCD36"))
ETCDCTL = Program("etcdctl", "etcd-{etcd}", ("TRINE_ETCDCTL",))
ETCDUTL = Program("etcdutl", "etcd-{etcd}", ("TRINE_ETCDUTL",))
OLD_ETCD = Program("etcd", "etcd-{old_etcd}", ("TRINE_ETCD35",))
OLDEST_ETCD = Program("etcd", "oldest_etcd-{oldest_etcd}", ("TRINE_ETCD34",))
KUBE_APISERVER = Program("kube-apiserver", "kubernetes-{kubernetes}", ("TRINE_KUBE_APISERVER",))
KUBE_CONTROLLER_MANAGER = Program(
    "kube-controller-manager", "kubernetes-{kubernetes}", ("TRINE_KUBE_CONTROLLER_MANAGER",)
)
KUBECTL = Program("kubectl", "kubernetes-{kubernetes}", ("TRINE_KUBECTL",))
HELM = Program("helm", "helm-{helm}", ("TRINE_HELM",))
PROMTOOL = Program("promtool", "promtool-debian", ("TRINE_PROMTOOL",))
HAPROXY = Program("haproxy", "balancers-debian", ("TRINE_HAPROXY",))
NGINX = Program("nginx", "balancers-debian", ("TRINE_NGINX",))
KINE = Program("kine", "kine-{kine}", ("TRINE_KINE",), request="kine")
POSTGRES = Program("postgres", "databases-debian", ("TRINE_POSTGRES",), request="kine")
MARIADBD = Program("mariadbd", "databases-debian", ("TRINE_MARIADBD",), request="kine")


def cache() -> Path:
    """Return the directory that the script fills."""
    home = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return Path(os.environ.get("TRINE_PEERS") or home / "trine" / "peers").absolute()


def etcds() -> list[Program]:
    """Return the releases of etcd that data moves from and to, the newest last."""
    between = Program("etcd", "", ("TRINE_ETCD36",))
    newest = Program("etcd", ETCD.folder, ("TRINE_ETCD37",))
    return [OLD_ETCD, between, newest] if os.environ.get("TRINE_ETCD36") else [OLD_ETCD, newest]


def etcdutl_of(etcd: Path) -> Path:
    """Return the etcdutl of an etcd's own release if it lies beside it, else the usual one."""
    beside = etcd.with_name("etcdutl")
    return beside if beside.exists() else ETCDUTL.path()


@pytest.fixture(scope="session")
def etcd_binary() -> Path:
    return ETCD.path()


@pytest.fixture(scope="session")
def etcdctl() -> Path:
    return ETCDCTL.path()


@pytest.fixture(scope="session")
def etcdutl() -> Path:
    return ETCDUTL.path()


def pytest_itemcollected(item: pytest.Item) -> None:
    if _FIXTURES.intersection(getattr(item, "fixturenames", ())):
        item.add_marker("peer")
    if item.get_closest_marker("peer"):
        item.add_marker("full")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    _running[:] = [item]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    reasons = [report.longrepr[2] for report in terminalreporter.stats.get("skipped", ())]
    names = [reason.split()[1] for reason in reasons if reason.endswith(ABSENT)]
    if names:
        lacking = ", ".join(sorted(set(names)))
        line = f"{len(names)} skipped for lack of {lacking}: run .ci/peers"
        terminalreporter.write_line(line, yellow=True)
