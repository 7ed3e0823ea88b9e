"""Write the manifests of a release: the names that it offers, and their signatures.

    python -m tests.released.names RELEASE

RELEASE is a key of `COMMITS` in `checkout.py`. The manifests go into the folder of that name.

`importable.txt` has a line for each module, with its public names. `signatures.txt` has a line for
each function and class: its module, name and parameters (`=`: with a default), then the attributes
and methods of a class. It leaves out what an earlier release's manifest says already.
"""

import ast
import os
import pkgutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dis import get_instructions
from enum import Enum
from importlib import import_module
from inspect import Parameter, isclass, isfunction, signature, unwrap
from itertools import pairwise
from pathlib import Path
from types import ModuleType
from typing import Any

HERE = Path(__file__).parent
PACKAGES = ("core", "jepsen", "net", "server", "sim")
IMPORTABLE, SIGNATURES = "importable.txt", "signatures.txt"


def read(release: str, manifest: str) -> list[tuple[str, str]]:
    """Return the lines of a manifest, each as its module and the rest."""
    lines = (HERE / release / manifest).read_text(encoding="utf-8").splitlines()
    return [(path, rest.strip()) for path, _, rest in (line.partition(":") for line in lines)]


def write(release: str) -> None:
    """Write both manifests, from a process that imports the release instead of this checkout."""
    from tests.released.checkout import COMMITS, lay_out

    (HERE / release).mkdir(exist_ok=True)
    earlier = list(COMMITS)[: list(COMMITS).index(release)]
    with tempfile.TemporaryDirectory() as place:
        checkout = lay_out(Path(place), release)
        command = [sys.executable, "-P", __file__, "--inside", release, *earlier]
        subprocess.run(command, env={**os.environ, "PYTHONPATH": str(checkout)}, check=True)


def describe(release: str, earlier: list[str]) -> None:
    """Write the manifests of the packages that this process imports."""
    known = {
        (import_module(path).__name__, word)
        for each in earlier
        for path, line in read(each, SIGNATURES)
        for word in qualified(line.split())
    }
    importable, signatures = [], []
    for module in modules():
        path, names = module.__name__, public_names(module)
        importable.append(" ".join([f"{path}:", *names]))
        for name in names:
            words = described(name, getattr(module, name), module)
            is_new = [(path, word) not in known for word in qualified(words)]
            if any(is_new):
                added = [word for word, new in zip(words[1:], is_new[1:], strict=True) if new]
                signatures.append(" ".join([f"{path}:", words[0] if is_new[0] else name, *added]))
    for manifest, lines in ((IMPORTABLE, importable), (SIGNATURES, signatures)):
        (HERE / release / manifest).write_text("\n".join([*lines, ""]), encoding="utf-8")


def qualified(words: list[str]) -> list[str]:
    """Return the words of a signature's line, the attributes with their class before them."""
    return [*words[:1], *(f"{words[0].partition('(')[0]}.{word}" for word in words[1:])]


def modules() -> list[ModuleType]:
    """Return all public modules."""
    paths = list(PACKAGES)
    for package in PACKAGES:
        found = pkgutil.walk_packages(import_module(package).__path__, f"{package}.")
        paths += [each.name for each in found if "._" not in each.name]
    return [import_module(path) for path in sorted(paths)]


def public_names(module: ModuleType) -> list[str]:
    """Return what a module declares in `__all__` or defines without an underscore."""
    tree = ast.parse(Path(module.__file__).read_text(encoding="utf-8"))
    own = {name for name in defined(tree) if name[0] != "_" and hasattr(module, name)}
    return sorted(own.union(getattr(module, "__all__", ())))


def defined(node: ast.AST) -> Iterator[str]:
    """Yield the names that statements outside functions and classes define."""
    for child in ast.iter_child_nodes(node):
        match child:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                yield child.name
            case ast.Assign() | ast.AnnAssign():
                targets = child.targets if isinstance(child, ast.Assign) else [child.target]
                for each in (each for target in targets for each in ast.walk(target)):
                    if isinstance(each, ast.Name) and isinstance(each.ctx, ast.Store):
                        yield each.id
            case ast.If() | ast.Try() | ast.With():
                yield from defined(child)


def described(name: str, value: Any, module: ModuleType) -> list[str]:
    """Return the words of a function's or class's line; none for other values."""
    is_ours = str(getattr(value, "__module__", "")).partition(".")[0] in PACKAGES
    if not is_ours or "_pb2" in module.__name__:
        return []
    if not isclass(value):
        return [f"{name}{parameters(value)}"] if is_function(value) else []
    is_built = not issubclass(value, Enum) and not getattr(value, "_is_protocol", False)
    has_constructor = is_built and (isfunction(value.__init__) or isfunction(value.__new__))
    words = [f"{name}{parameters(value)}" if has_constructor else name]
    for attribute in sorted(set(attributes(value))):
        member = getattr(value, attribute, None)
        words.append(f"{attribute}{parameters(member)}" if is_function(member) else attribute)
    return words


def is_function(value: Any) -> bool:
    """Whether a value is a function or a method of Python, decorated or not."""
    return isfunction(unwrap(getattr(value, "__func__", value)))


def attributes(kind: type) -> Iterator[str]:
    """Yield the public attributes that Trine gives a class or its instances; no old names."""
    for base in kind.__mro__:
        if base.__module__.partition(".")[0] not in PACKAGES:
            continue
        for name, value in vars(base).items():
            is_alias = isinstance(value, property) and not isfunction(value.fget)
            if name[0] != "_" and not is_alias:
                yield name
            if isfunction(value):
                for owner, store in pairwise(get_instructions(value)):
                    is_own = store.opname == "STORE_ATTR" and owner.argval == "self"
                    if is_own and store.argval[0] != "_":
                        yield store.argval


def parameters(function: Any) -> str:
    """Return the parameters of a function in brackets, without types and values."""
    words: list[str] = []
    for name, each in signature(function).parameters.items():
        stars = {Parameter.VAR_POSITIONAL: "*", Parameter.VAR_KEYWORD: "**"}.get(each.kind, "")
        if each.kind is Parameter.KEYWORD_ONLY and not any(word[0] == "*" for word in words):
            words.append("*")
        words.append(f"{stars}{name}{'' if each.default is Parameter.empty else '='}")
    return f"({','.join(words)})"


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--inside", release, *earlier]:
            describe(release, earlier)
        case [release]:
            write(release)
        case _:
            sys.exit(__doc__)
