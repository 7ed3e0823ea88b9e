"""The rules with one clause removed, planted: a clause is needed if the search then fails.

A clause is an `if` statement, or an operand of `and` or `or`, in a function of the rules. Its
removal is compiled from the source, so the list cannot fall behind the rules.
"""

import ast
import inspect
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from textwrap import dedent
from types import CodeType, FunctionType
from typing import Any, NamedTuple, cast

from core.cluster import conduct, incarnations
from sim.environment.swapping import swapped
from sim.search import shell


class Clause(NamedTuple):
    """One clause, and the code of its function without it."""

    function: FunctionType
    text: str
    without: CodeType

    @property
    def name(self) -> str:
        """Function and clause, in one line."""
        return f"{self.function.__name__}: {self.text}"

    @contextmanager
    def removed(self) -> Generator[None]:
        """Run the rules without this clause within the `with` block."""
        function, whole = cast(Any, self.function), self.function.__code__
        function.__code__ = self.without
        try:
            yield
        finally:
            function.__code__ = whole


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
    if isinstance(value, incarnations.Outlook):
        return id(value.members), *value[1:]  # Equal logs share one table.
    return frozenset(cast("set[object]", value)) if isinstance(value, set) else value


def clauses() -> list[Clause]:
    """Return all clauses of the rules, in the order of their source."""
    found: list[Clause] = []
    for module in (incarnations, conduct):
        for each in vars(module).values():
            if isinstance(each, FunctionType) and each.__module__ == module.__name__:
                found += _clauses_of(each)
    return found


def _clauses_of(function: FunctionType) -> Iterator[Clause]:
    source = dedent(inspect.getsource(function))
    for at, node in enumerate(ast.walk(ast.parse(source))):
        count = len(node.values) if isinstance(node, ast.BoolOp) else isinstance(node, ast.If)
        for operand in range(count):
            tree = ast.parse(source)
            text = _remove(list(ast.walk(tree))[at], operand)
            module = compile(ast.fix_missing_locations(tree), function.__code__.co_filename, "exec")
            code = next(
                each
                for each in module.co_consts
                if isinstance(each, CodeType) and each.co_name == function.__name__
            )
            yield Clause(function, text, code)


def _remove(node: ast.AST, operand: int) -> str:
    """Take a clause out of a tree; return its text."""
    if isinstance(node, ast.If):
        text, node.test = f"if {ast.unparse(node.test)}", ast.Constant(False)
        return text
    assert isinstance(node, ast.BoolOp)
    is_and = isinstance(node.op, ast.And)
    text = f"{'and' if is_and else 'or'} {ast.unparse(node.values[operand])}"
    node.values[operand] = ast.Constant(is_and)
    return text
