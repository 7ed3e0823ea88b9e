"""Makes small wrong changes to a module: one edit of one or two statements, by the syntax tree.

A change is an edit of the source text, so that it can be read as a difference of lines. Its name
has the function, the rule and a hash of the changed lines, and stays the same when code moves.
Assertions, annotations, log lines and texts of errors are left as they are.

    boundary     < and <=, > and >=
    comparison   == and !=, in and not in, is and is not, < and >=
    condition    one side of `and` or `or` left out
    logic        `and` and `or`
    off by one   + 1 and - 1 left out
    branch       the two results of a condition exchanged
    guard        an `if` left out that returns, raises or continues
    order        two statements exchanged
    sync         a call left out that makes something durable
    call         another call left out
    assignment   an assignment or deletion in an object left out
    copy         the original used instead of a copy
    field        another field of the same type
    constant     True and False
    extreme      min and max, any and all
    return       a function ended in its middle
    loop         break instead of continue, and a loop that does not end early
"""

import ast
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha256
from typing import Final, NamedTuple

from attrs import frozen

CLASSES: Final = (
    "boundary", "comparison", "condition", "logic", "off by one", "branch", "guard", "order",
    "sync", "call", "assignment", "copy", "field", "constant", "extreme", "return", "loop",
)  # fmt: skip

_BOUNDARY: Final = {ast.Lt: "<=", ast.LtE: "<", ast.Gt: ">=", ast.GtE: ">"}
_TURNED: Final = {
    ast.Lt: ">=", ast.LtE: ">", ast.Gt: "<=", ast.GtE: "<", ast.Eq: "!=", ast.NotEq: "==",
    ast.In: "not in", ast.NotIn: "in", ast.Is: "is not", ast.IsNot: "is",
}  # fmt: skip
_OPERATOR: Final = re.compile(rb"<=|>=|==|!=|<|>|\bnot\s+in\b|\bis\s+not\b|\bin\b|\bis\b")
_DURABLE: Final = re.compile("sync|persist|flush|durable|journal|save")
_COPIES: Final = frozenset(("dict", "list", "set", "tuple", "bytes", "frozenset", "deque"))
_SWAPPED: Final = {"min": "max", "max": "min", "any": "all", "all": "any"}
_LOGS: Final = frozenset(("debug", "info", "warning", "error", "exception", "critical"))
_LEAVES: Final = (ast.Return, ast.Raise, ast.Continue, ast.Break)
_FUNCTIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef)


@frozen
class Change:
    """A wrong change of one module. `path` is relative to the checkout."""

    name: str
    kind: str
    path: str
    line: int
    start: int
    end: int
    text: bytes
    """It replaces the bytes from `start` to `end`."""
    diff: str

    @property
    def function(self) -> str:
        """The qualified name of the changed function."""
        return self.name.split(":")[1]

    def applied(self, source: bytes) -> bytes:
        """Return the module with the change."""
        return source[: self.start] + self.text + source[self.end :]


class _Edit(NamedTuple):
    kind: str
    start: int
    end: int
    text: bytes


def siblings_of(sources: Iterable[bytes]) -> Mapping[str, str]:
    """Return for each field of the classes in `sources` another one of the same type.

    A field that several classes have needs the same other one in all of them.
    """
    found: dict[str, set[str]] = {}
    for source in sources:
        for node in ast.walk(ast.parse(source)):
            if not isinstance(node, ast.ClassDef):
                continue
            types = {
                each.target.id: ast.unparse(each.annotation)
                for each in node.body
                if isinstance(each, ast.AnnAssign) and isinstance(each.target, ast.Name)
            }
            for name, kind in types.items():
                others = {other for other, its in types.items() if its == kind and other != name}
                found[name] = found[name] & others if name in found else others
    return {name: min(others) for name, others in sorted(found.items()) if others}


def changes_of(path: str, source: bytes, siblings: Mapping[str, str]) -> list[Change]:
    """Return all changes of a module, by function.

    A few cannot be compiled, for example if a name is left out that is needed later.
    """
    module = _Module(source, siblings)
    names: Counter[str] = Counter()
    found: list[Change] = []
    dotted = path.removesuffix(".py").replace("/", ".")
    for function, edit in module.edits():
        diff = _difference(source, edit)
        words = "\n".join(line[0] + line[1:].strip() for line in diff.splitlines())
        name = f"{dotted}:{function}:{edit.kind.replace(' ', '-')}:{_short(words)}"
        names[name] += 1
        if names[name] > 1:
            name += f":{names[name]}"
        line = source.count(b"\n", 0, edit.start) + 1
        found.append(Change(name, edit.kind, path, line, edit.start, edit.end, edit.text, diff))
    return found


def _difference(source: bytes, edit: _Edit) -> str:
    """Return the changed lines, first as they are and then as they become."""
    begin = source.rfind(b"\n", 0, edit.start) + 1
    end = source.find(b"\n", edit.end)
    old = source[begin:end]
    new = source[begin : edit.start] + edit.text + source[edit.end : end]
    sides = (("-", old.decode().splitlines()), ("+", new.decode().splitlines()))
    return "\n".join(sign + line for sign, lines in sides for line in lines)


def _short(words: str) -> str:
    return sha256(words.encode()).hexdigest()[:6]


class _Module:
    """The edits of one module."""

    def __init__(self, source: bytes, siblings: Mapping[str, str]) -> None:
        self._source = source
        self._siblings = siblings
        self._starts = [0]
        for line in source.splitlines(keepends=True):
            self._starts.append(self._starts[-1] + len(line))

    def edits(self) -> Iterator[tuple[str, _Edit]]:
        """Yield all edits inside functions, each with the function's name."""
        yield from self._inside(ast.parse(self._source), "")

    def _inside(self, node: ast.AST, name: str) -> Iterator[tuple[str, _Edit]]:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, ast.ClassDef):
                yield from self._inside(child, f"{name}{child.name}.")
            elif isinstance(child, _FUNCTIONS) and child.name not in ("__repr__", "__str__"):
                for edit in sorted(self._of_function(child)):
                    yield f"{name}{child.name}", edit

    def _of_function(self, function: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[_Edit]:
        yield from self._of_body(function.body, is_new=function.name == "__init__")
        body = function.body[_is_text(function.body[0]) :]
        ends_with_none = isinstance(function.returns, ast.Constant) and not function.returns.value
        if ends_with_none and len(body) >= 3:
            start = self._at(body[len(body) // 2])[0]
            indent = start - self._starts[body[len(body) // 2].lineno - 1]
            yield _Edit("return", start, start, b"return\n" + b" " * indent)
        for node in _meant(function.body):
            yield from self._of_node(node)

    def _of_body(self, body: list[ast.stmt], *, is_new: bool) -> Iterator[_Edit]:
        """Yield the edits that leave out or exchange statements."""
        for place, statement in enumerate(body):
            start, end = self._at(statement)
            for name in ("body", "orelse", "finalbody"):
                if not isinstance(statement, (*_FUNCTIONS, ast.ClassDef)):
                    yield from self._of_body(getattr(statement, name, []), is_new=is_new)
            if isinstance(statement, ast.Try):
                for handler in statement.handlers:
                    yield from self._of_body(handler.body, is_new=is_new)
            if isinstance(statement, ast.Match):
                for case in statement.cases:
                    yield from self._of_body(case.body, is_new=is_new)
            if _is_log(statement):
                continue
            called = _called(statement)
            if called:
                kind = "sync" if _DURABLE.search(called) else "call"
                yield _Edit(kind, start, end, b"pass")
            elif _changes_object(statement) and not is_new:
                yield _Edit("assignment", start, end, b"pass")
            after = body[place + 1] if place + 1 < len(body) else None
            if after is not None and not is_new and _may_swap(statement, after):
                other_start, other_end = self._at(after)
                between = self._source[end:other_start]
                text = self._source[other_start:other_end] + between + self._source[start:end]
                yield _Edit("order", start, other_end, text)

    def _of_node(self, node: ast.AST) -> Iterator[_Edit]:
        match node:
            case ast.Compare():
                yield from self._of_comparison(node)
            case ast.BoolOp():
                neutral = b"True" if isinstance(node.op, ast.And) else b"False"
                for value in node.values:
                    yield _Edit("condition", *self._at(value), neutral)
                yield from self._other_logic(node)
            case ast.BinOp(op=ast.Add() | ast.Sub(), right=ast.Constant(value=1) as one):
                yield _Edit("off by one", *self._at(one), b"0")
            case ast.If() | ast.IfExp():
                start, end = self._at(node.test)
                if isinstance(node, ast.If) and not node.orelse and _leaves(node.body):
                    yield _Edit("guard", start, end, b"False")
                if not (isinstance(node.test, ast.Compare) and len(node.test.ops) == 1):
                    yield _Edit("branch", start, end, b"not (" + self._source[start:end] + b")")
            case ast.Call(func=ast.Name(id=name), args=[ast.Name() | ast.Attribute() as only]) if (
                name in _COPIES and not node.keywords
            ):
                yield _Edit("copy", *self._at(node), self._text(only))
            case ast.Call(func=ast.Attribute(attr="copy", value=original), args=[]):
                yield _Edit("copy", *self._at(node), self._text(original))
            case ast.Call(func=ast.Name(id=name) as called) if name in _SWAPPED:
                yield _Edit("extreme", *self._at(called), _SWAPPED[name].encode())
            case ast.Attribute(attr=name, ctx=ast.Load()) if name in self._siblings:
                end = self._at(node)[1]
                yield _Edit("field", end - len(name), end, self._siblings[name].encode())
            case ast.Constant(value=bool(value)):
                yield _Edit("constant", *self._at(node), str(not value).encode())
            case ast.Continue():
                yield _Edit("loop", *self._at(node), b"break")
            case ast.Break():
                yield _Edit("loop", *self._at(node), b"pass")
            case _:
                pass

    def _of_comparison(self, node: ast.Compare) -> Iterator[_Edit]:
        sides = [node.left, *node.comparators]
        for place, operator in enumerate(node.ops):
            begin, end = self._at(sides[place])[1], self._at(sides[place + 1])[0]
            found = _OPERATOR.search(self._source, begin, end)
            assert found is not None, "a comparison has its operator between its sides"
            for kind, table in (("boundary", _BOUNDARY), ("comparison", _TURNED)):
                other = table.get(type(operator))
                if other is not None:
                    yield _Edit(kind, *found.span(), other.encode())

    def _other_logic(self, node: ast.BoolOp) -> Iterator[_Edit]:
        word, other = (b"and", b"or") if isinstance(node.op, ast.And) else (b"or", b"and")
        if len(node.values) == 2:
            begin, end = self._at(node.values[0])[1], self._at(node.values[1])[0]
            at = self._source.index(word, begin, end)
            yield _Edit("logic", at, at + len(word), other)

    def _at(self, node: ast.expr | ast.stmt) -> tuple[int, int]:
        assert node.end_lineno is not None, "a parsed node has its end"
        assert node.end_col_offset is not None, "a parsed node has its end"
        start = self._starts[node.lineno - 1] + node.col_offset
        return start, self._starts[node.end_lineno - 1] + node.end_col_offset

    def _text(self, node: ast.expr) -> bytes:
        start, end = self._at(node)
        return self._source[start:end]


def _meant(body: Iterable[ast.AST]) -> Iterator[ast.AST]:
    """Yield all nodes but those that only check, explain or annotate."""
    for node in body:
        if isinstance(node, (ast.Assert, ast.Raise)) or _is_text(node) or _is_log(node):
            continue
        yield node
        if isinstance(node, ast.AnnAssign):
            yield from _meant([node.value] if node.value is not None else [])
        elif isinstance(node, _FUNCTIONS):
            yield from _meant(node.body)
        else:
            yield from _meant(ast.iter_child_nodes(node))


def _is_text(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)


def _is_log(node: ast.AST) -> bool:
    return (
        isinstance(node, ast.Expr)
        and isinstance(node.value, ast.Call)
        and isinstance(node.value.func, ast.Attribute)
        and node.value.func.attr in _LOGS
    )


def _called(statement: ast.stmt) -> str:
    """Return what a statement calls that has no result; "" if it is no such call."""
    if isinstance(statement, ast.Expr):
        value = statement.value.value if isinstance(statement.value, ast.Await) else statement.value
        if isinstance(value, ast.Call):
            return ast.unparse(value.func)
    return ""


def _changes_object(statement: ast.stmt) -> bool:
    match statement:
        case ast.Assign(targets=[target]) | ast.AugAssign(target=target) | ast.Delete([target]):
            return isinstance(target, (ast.Attribute, ast.Subscript))
        case _:
            return False


def _may_swap(first: ast.stmt, second: ast.stmt) -> bool:
    """Whether both statements have effects. Of two assignments the order hardly ever matters."""
    if not all(_called(each) or _changes_object(each) for each in (first, second)):
        return False
    if not (_called(first) or _called(second)):
        return False
    return not (_is_log(first) or _is_log(second)) and ast.dump(first) != ast.dump(second)


def _leaves(body: list[ast.stmt]) -> bool:
    return len(body) == 1 and isinstance(body[0], _LEAVES)
