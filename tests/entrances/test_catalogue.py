"""The fuzzer's list of entrances is that of the member: a new method or route must join it."""

import ast
import re

from net.gateway.routes import OLD_PREFIX, PREFIX, ROUTES
from net.pb.rpcs import RPCS
from server.http import health
from server.http.control import TRUST
from tests.entrances.catalogue import ENTRANCES, Protocol
from tests.support.members import CHECKOUT

ROUTE = re.compile(r"/[a-z][\w/.-]*|/")
NO_ROUTES = ("/proc/", "/etcdserverpb.")


def paths_of(*protocols: Protocol) -> set[str]:
    return {each.path for each in ENTRANCES if each.protocol in protocols}


def texts_in(source: str) -> set[str]:
    nodes = ast.walk(ast.parse(source))
    return {n.value for n in nodes if isinstance(n, ast.Constant) and isinstance(n.value, str)}


def routes_in(source: str) -> set[str]:
    found = {text for text in texts_in(source) if ROUTE.fullmatch(text)}
    return {text for text in found if not text.startswith(NO_ROUTES)}


def test_the_methods_are_those_that_a_member_serves() -> None:
    assert paths_of(Protocol.GRPC) == set(RPCS)


def test_the_routes_of_the_gateway_are_those_that_a_member_serves() -> None:
    assert paths_of(Protocol.GATEWAY) == set(ROUTES)


def test_the_other_routes_are_those_that_the_source_names() -> None:
    trust = (CHECKOUT / "server/trust/service.py").read_text()
    serving = [*(CHECKOUT / "server/http").glob("*.py"), CHECKOUT / "server/doctor/service.py"]
    named = routes_in(trust).union(*(routes_in(file.read_text()) for file in serving))
    # These are put together from a prefix and a name.
    named |= set(health._CHECKS)
    named |= {TRUST + name for name in re.findall(r'\("([\w-]+)", self\._\w+\)', trust)}
    named |= {TRUST + name for name in re.findall(r"\{TRUST\}([\w-]+)", trust)}
    named -= {PREFIX, OLD_PREFIX, TRUST, "/control/", "/livez/", "/readyz/"}
    assert paths_of(Protocol.GET, Protocol.POST) == named


def test_a_new_route_in_the_source_is_seen() -> None:
    source = 'if path == "/debug/new": open("/proc/self/statm")'
    assert routes_in(source) == {"/debug/new"}
