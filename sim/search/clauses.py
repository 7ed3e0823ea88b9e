"""The rules with one clause removed, planted: a clause is needed if the search then fails.

A clause is an `if` statement, or an operand of `and` or `or`, in a function of the rules. Its
removal is compiled from the source, so the list cannot fall behind the rules.
"""

import ast
import inspect
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from types import CodeType, FunctionType
from typing import Any, NamedTuple, cast

from core.cluster import conduct, incarnations, strangers
from sim.environment.swapping import swapped
from sim.search import shell


class Clause(NamedTuple):
    """One clause of a function."""

    function: FunctionType
    text: str
    node: int
    """Its `if`, `and` or `or`, in the order of `ast.walk`."""
    operand: int

    @property
    def name(self) -> str:
        """Function and clause, in one line."""
        return f"{self.function.__name__}: {self.text}"

    @contextmanager
    def removed(self) -> Generator[None]:
        """Run the rules without this clause within the `with` block."""
        function, whole = cast(Any, self.function), self.function.__code__
        function.__code__ = self._code_without()
        try:
            yield
        finally:
            function.__code__ = whole

    def _code_without(self) -> CodeType:
        tree = _tree_of(cast(FunctionType, self.function))
        node = list(ast.walk(tree))[self.node]
        if isinstance(node, ast.BoolOp):
            node.values[self.operand] = ast.Constant(isinstance(node.op, ast.And))
        else:
            cast(ast.If, node).test = ast.Constant(False)
        module = compile(ast.fix_missing_locations(tree), f"<without {self.name}>", "exec")
        return next(each for each in module.co_consts if isinstance(each, CodeType))


class Decisions:
    """The calls of the rules in one search. If a removal changes no result, it need not be run."""

    def __init__(self) -> None:
        self._calls: dict[object, tuple[Callable[[], object], object]] = {}

    @contextmanager
    def recording(self) -> Generator[None]:
        """Record what the search's shell asks the rules within the `with` block."""
        with ExitStack() as stack:
            for name, each in list(vars(shell).items()):
                if isinstance(each, FunctionType) and each.__module__.startswith("core.cluster"):
                    stack.enter_context(swapped(shell, name, partial(self._call, each)))
            yield

    def differ(self) -> bool:
        """Whether the rules, as they are now, decide any recorded call otherwise."""
        return any(call() != result for call, result in self._calls.values())

    def _call(self, function: FunctionType, *arguments: object, **named: object) -> object:
        key = function, *map(_hashable, arguments), *named.values()
        if key not in self._calls:
            call = partial(function, *arguments, **named)
            self._calls[key] = call, call()
        return self._calls[key][1]


def _hashable(value: object) -> object:
    if isinstance(value, incarnations.LocalView):
        return id(value.members), *value[1:]  # Equal logs share one table.
    return frozenset(cast("set[object]", value)) if isinstance(value, set) else value


def clauses() -> list[Clause]:
    """Return all clauses of the rules, in the order of their source."""
    found: list[Clause] = []
    for module in (incarnations, conduct, strangers):
        for each in vars(module).values():
            if isinstance(each, FunctionType) and each.__module__ == module.__name__:
                found += _clauses_of(inspect.unwrap(each))  # A wrapper takes old keywords.
    return found


def _clauses_of(function: FunctionType) -> Iterator[Clause]:
    for at, node in enumerate(ast.walk(_tree_of(function))):
        if isinstance(node, ast.If):
            yield Clause(function, f"if {ast.unparse(node.test)}", at, 0)
        elif isinstance(node, ast.BoolOp):
            word = "and" if isinstance(node.op, ast.And) else "or"
            for operand, each in enumerate(node.values):
                yield Clause(function, f"{word} {ast.unparse(each)}", at, operand)


def _tree_of(function: FunctionType) -> ast.Module:
    return ast.parse(inspect.getsource(function))
