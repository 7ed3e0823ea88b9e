"""Counts how often a run comes to the place of each change, with values for which it matters.

Runs are deterministic, so one that never does is the same with the change, and need not be
repeated. A call inside a condition is assumed to change nothing: if it does, a change may be listed
as a survivor that a skipped run would have found.
"""

import ast
from collections import Counter
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Final

from tests.mutation.rules import Change

HITS: Final[Counter[str]] = Counter()
"""By the names of the changes."""
_LEFT: Final[dict[str, object]] = {}
_IMPORT: Final = "from tests.mutation import probes as probes_"


def reached(name: str) -> None:
    """Count a statement."""
    HITS[name] += 1


def if_true(name: str, value: object) -> object:
    """Count a condition that the change replaces by False, and return it."""
    if value:
        HITS[name] += 1
    return value


def if_not_true(name: str, value: object) -> object:
    """Count a condition that the change replaces by True, and return it."""
    if value is not True:
        HITS[name] += 1
    return value


def left(name: str, value: object) -> object:
    """Remember the left side of a boundary, and return it."""
    _LEFT[name] = value
    return value


def right(name: str, value: object) -> object:
    """Count a boundary whose sides are equal, and return the right side."""
    if _LEFT[name] == value:
        HITS[name] += 1
    return value


def probed(source: bytes, changes: Sequence[Change]) -> bytes:
    """Return a module that behaves like `source`, and counts for its changes in `HITS`."""
    tree = ast.parse(source)
    probes = _Probes(source, tree)
    for change in changes:
        probes.add(change)
    probes.visit(tree)
    is_future = [getattr(each, "module", "") == "__future__" for each in tree.body]
    tree.body.insert(is_future.index(True) + 1 if any(is_future) else 0, ast.parse(_IMPORT).body[0])
    return ast.unparse(ast.fix_missing_locations(tree)).encode()


class _Probes(ast.NodeTransformer):
    def __init__(self, source: bytes, tree: ast.Module) -> None:
        starts = [0, 0, *accumulate(map(len, source.splitlines(keepends=True)))]
        self._spans = {
            node: (
                starts[node.lineno] + node.col_offset,
                starts[node.end_lineno or 0] + (node.end_col_offset or 0),
            )
            for node in ast.walk(tree)
            if isinstance(node, ast.stmt | ast.expr)
        }
        self._calls: dict[ast.AST, list[tuple[str, str]]] = {}

    def add(self, change: Change) -> None:
        for node, function in self._places(change):
            self._calls.setdefault(node, []).append((function, change.name))

    def _places(self, change: Change) -> list[tuple[ast.AST, str]]:
        spans = self._spans
        around = [node for node, (start, end) in spans.items() if start <= change.start < end]
        for node in reversed(around):
            if change.kind == "boundary" and isinstance(node, ast.Compare):
                for one, other in pairwise((node.left, *node.comparators)):
                    if spans[one][1] <= change.start < spans[other][0]:
                        return [(one, "left"), (other, "right")]
            is_replaced = spans[node] == (change.start, change.end)
            if change.kind in ("guard", "condition") and is_replaced:
                if any(isinstance(each, ast.NamedExpr) for each in ast.walk(node)):
                    break
                return [(node, "if_not_true" if change.text == b"True" else "if_true")]
        return [([node for node in around if isinstance(node, ast.stmt)][-1], "reached")]

    def visit(self, node: ast.AST) -> ast.AST | list[ast.AST]:
        self.generic_visit(node)
        calls = self._calls.get(node, ())
        if isinstance(node, ast.stmt):
            return [*(ast.Expr(_call(*each)) for each in calls), node]
        if isinstance(node, ast.expr):
            for each in calls:
                node = _call(*each, node)
        return node


def _call(function: str, name: str, *values: ast.expr) -> ast.Call:
    called = ast.Attribute(ast.Name("probes_", ast.Load()), function, ast.Load())
    return ast.Call(called, [ast.Constant(name), *values], [])
