"""The import hook that serves the old paths and names of `core.old_paths`."""

from collections.abc import Mapping, Sequence
from functools import partial, wraps
from importlib import import_module
from importlib.abc import InspectLoader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, spec_from_loader
from operator import attrgetter
from types import CodeType, ModuleType
from typing import Any, cast


class OldPaths(MetaPathFinder):
    """Finds the modules that moved, and those whose names changed."""

    def __init__(self, modules: Mapping[str, str], names: Mapping[str, Mapping[str, str]]) -> None:
        self._modules = modules
        self._names = names

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname in self._modules:
            today = self._modules[fullname]
            return spec_from_loader(fullname, _Moved(today, self._names.get(today, {})))
        if fullname not in self._names:
            return None
        spec = PathFinder.find_spec(fullname, path, target)
        if spec is not None:
            spec.loader = _Renamed(cast(InspectLoader, spec.loader), self._names[fullname])
        return spec


class _Moved(InspectLoader):
    """Loads a module by its old path: imports it by the new one and returns that object."""

    def __init__(self, path: str, names: Mapping[str, str]) -> None:
        self._path = path
        self._names = names
        self._spec: ModuleSpec | None = None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = import_module(self._path)
        self._spec = module.__spec__
        # Only programs that import old paths pay for this at each construction.
        for owner, renamed in _keywords(module, self._names).items():
            if isinstance(owner, type) and not issubclass(owner, tuple):
                _accept_keywords(owner, "__init__", renamed)
        return module

    def exec_module(self, module: ModuleType) -> None:
        # The module ran when it was imported. Only the spec, which the import system has replaced
        # by the old path's, is put back.
        module.__spec__ = self._spec

    def get_source(self, fullname: str) -> str | None:
        return self._own_loader().get_source(self._path)

    def get_code(self, fullname: str) -> CodeType | None:
        """Return the module's code: `python -m` asks for it."""
        return self._own_loader().get_code(self._path)

    def _own_loader(self) -> InspectLoader:
        spec = find_spec(self._path)
        assert spec is not None, self._path
        return cast(InspectLoader, spec.loader)


class _Renamed(InspectLoader):
    """Loads a module as its own loader does, then adds the old names to it."""

    def __init__(self, loader: InspectLoader, names: Mapping[str, str]) -> None:
        self._loader = loader
        self._names = names

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return self._loader.create_module(spec)

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        module.__spec__.loader = module.__loader__ = self._loader
        self._loader.exec_module(module)
        for old, new in self._names.items():
            if old.endswith(")"):
                continue
            owner, _, attribute = old.rpartition(".")
            path, _, name = new.rpartition(".")
            if owner:
                alias = (
                    _Adapter(path, name) if path and new[0] != "." else _same_as(new.lstrip("."))
                )
                setattr(getattr(module, owner), attribute, alias)
            elif path:
                vars(module)["__getattr__"] = partial(_moved_name, module.__name__, self._names)
            else:
                setattr(module, old, getattr(module, name))
        for kind, renamed in _keywords(module, self._names).items():
            if not isinstance(kind, type):
                _accept_keywords(module, kind.__name__, renamed)
            elif issubclass(kind, tuple):  # Hot paths make them by `core.model.tuples.new`.
                _accept_keywords(kind, "__new__", renamed)
                _accept_keywords(kind, "_replace", renamed)

    def get_source(self, fullname: str) -> str | None:
        return self._loader.get_source(fullname)

    def get_code(self, fullname: str) -> CodeType | None:
        return self._loader.get_code(fullname)


class _Adapter:
    """Stands in a class for a function or property of another module."""

    def __init__(self, path: str, name: str) -> None:
        self._path, self._name = path, name

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return getattr(import_module(self._path), self._name).__get__(instance, owner)

    def __set__(self, instance: object, value: object) -> None:
        getattr(import_module(self._path), self._name).__set__(instance, value)


def _moved_name(module: str, names: Mapping[str, str], old: str) -> object:
    """Return what a module has given to another one, which is imported only now."""
    path, _, name = names.get(old, "").rpartition(".")
    if not path:
        raise AttributeError(f"module {module!r} has no attribute {old!r}")
    return getattr(import_module(path), name)


def _same_as(name: str) -> property:
    """Return a property that reads and sets another attribute."""

    def change(owner: object, value: object) -> None:
        part, _, last = name.rpartition(".")
        setattr(attrgetter(part)(owner) if part else owner, last, value)

    return property(attrgetter(name), change)


def _keywords(module: ModuleType, names: Mapping[str, str]) -> dict[Any, dict[str, str]]:
    """Return the classes and functions that have renamed keywords: old name -> new name."""
    keywords: dict[Any, dict[str, str]] = {}
    for old, new in names.items():
        if old.endswith(")"):
            owner, _, keyword = old[:-1].partition("(")
            keywords.setdefault(getattr(module, owner), {})[keyword] = new
    return keywords


def _accept_keywords(owner: Any, method: str, renamed: Mapping[str, str]) -> None:
    """Let a method or function also take keywords by their old names."""
    begin = getattr(owner, method)

    @wraps(begin)
    def translated(*given: object, **named: object) -> object:
        for old in renamed.keys() & named.keys():
            new = renamed[old]
            if new in named:
                raise TypeError(f"{owner.__name__}() got {new} twice: {old} is its old name")
            named[new] = named.pop(old)
        return begin(*given, **named)

    setattr(owner, method, translated)
