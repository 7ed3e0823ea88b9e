"""The checkers do not import the product that they check."""

import ast

from tests.support.sources import sources

ALLOWED = (
    "sim.check",
    "sim.histories.ops",
    "sim.histories.history",
    "sim.histories.well_typed",
    "sim.histories.wording",
)
JUDGES = (
    "sim/check/",
    "sim/histories/history.py",
    "sim/histories/history_file.py",
    "sim/histories/ops.py",
    "sim/histories/well_typed.py",
    "sim/histories/wording.py",
)


def test_the_checkers_see_nothing_of_the_product() -> None:
    seen = {
        f"{source.path}: {name}"
        for source in sources()
        if source.path.startswith(JUDGES)
        for node in source.nodes
        for name in _imported(node)
        if name.partition(".")[0] in ("core", "net", "server", "sim", "tests")
        and not name.startswith(ALLOWED)
    }
    assert seen == set()


def _imported(node: ast.AST) -> list[str]:
    if isinstance(node, ast.ImportFrom):
        return [f"{node.module}.{each.name}" for each in node.names]
    return [each.name for each in node.names] if isinstance(node, ast.Import) else []
