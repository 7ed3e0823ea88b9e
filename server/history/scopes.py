"""What a command is about: an object, a resource, a namespace, a key or a prefix, as users type it.

Rule: pure. What needs the store, such as the definitions of custom resources, is passed in.
"""

from collections.abc import Callable, Iterable, Sequence
from difflib import get_close_matches
from typing import Final

from attrs import evolve, frozen

from core.model.keys import prefix_end
from server.history.changes import Keys
from server.history.names import DEFINITIONS, NAMESPACES, Layout, Name, bytes_of
from server.history.resources import BUILT_IN, Resource, defined_by, resource_in

FLEETING: Final = frozenset(("events", "leases", "leasecandidates", "masterleases"))
"""Resources that are written all the time, and say nothing about what a cluster should run."""


class NamingError(Exception):
    """The words name nothing; the text says what to write."""


@frozen
class Scope:
    """Some keys, and what to call them."""

    layout: Layout
    label: str
    keys: Keys
    anchor: bytes | None = None
    """The one key that was named, if any: an object, a namespace or a definition."""

    def with_contents(self) -> "Scope":
        """Return a namespace or a definition together with its objects; another scope as it is."""
        layout, anchor = self.layout, self.anchor
        named = None if anchor is None else layout.name_of(anchor)
        if named is None or named.resource not in (NAMESPACES, DEFINITIONS):
            return self
        # Most keys of a long history are told apart by this search alone.
        inside = layout.prefix_of(named.name) if named.resource == DEFINITIONS else b""
        part = inside or bytes_of(f"/{named.name}/")

        def is_wanted(key: bytes) -> bool:
            name = layout.name_of(key) if part in key else None
            return key == anchor or (name is not None and named in name.containers)

        return evolve(self, keys=Keys.under(layout.root, is_wanted))

    def without_fleeting(self) -> "Scope":
        """Return the scope without Events and Leases, unless it consists of them."""
        layout, is_wanted = self.layout, self.keys.is_wanted
        prefixes = tuple(map(layout.prefix_of, sorted(FLEETING)))
        if self.keys.key.startswith(prefixes) or not self.keys.range_end:
            return self

        def is_lasting(key: bytes) -> bool:
            return not key.startswith(prefixes) and is_wanted(key)

        return evolve(self, keys=Keys(self.keys.key, self.keys.range_end, is_lasting))


def of_key(layout: Layout, key: bytes) -> Scope:
    """Return the scope of one key."""
    return Scope(layout, layout.label_of(key), Keys(key), key)


def of_prefix(layout: Layout, prefix: bytes) -> Scope:
    """Return the scope of all keys that begin alike."""
    label = f"the prefix {prefix.decode('utf-8', 'backslashreplace')}" if prefix else "all keys"
    return Scope(layout, label, Keys(prefix or b"\0", prefix_end(prefix)))


def of_namespace(layout: Layout, namespace: str) -> Scope:
    """Return the scope of a namespace with its objects. Raises NamingError."""
    _require_segments(namespace)
    return of_key(layout, layout.key_of(Name(NAMESPACES, "", namespace))).with_contents()


def of_words(
    layout: Layout,
    words: Sequence[str],
    namespace: str | None,
    definitions: Callable[[], Iterable[bytes]],
) -> Scope | None:
    """Return the scope of RESOURCE[/NAMESPACE][/NAME] or RESOURCE NAME; None for no resource.

    `definitions` yields the values of CustomResourceDefinitions. Raises NamingError.
    """
    word, *path = "/".join(words).split("/")
    resource = _resource(word, definitions, has_namespace=namespace is not None or len(path) > 1)
    if resource is None:
        return None
    plural = resource_in(resource.directory)
    _require_segments(*path, *([] if namespace is None else [namespace]))
    if len(path) > 1 + resource.is_namespaced:
        form = f"{plural}/NAMESPACE/NAME" if resource.is_namespaced else f"{plural}/NAME"
        raise NamingError(f'"{" ".join(words)}" has too many parts: write {form}')
    if len(path) == 2:
        if namespace not in (None, path[0]):
            raise NamingError(f"two namespaces are named, {path[0]} and {namespace}: give one")
        namespace = path[0]
    if not resource.is_namespaced:
        namespace = ""  # kubectl ignores it too.
    if path:
        name = Name(plural, "default" if namespace is None else namespace, path[-1])
        return of_key(layout, layout.key_of(name))
    label = f"{plural} in {namespace}" if namespace else plural
    return Scope(layout, label, Keys.under(layout.prefix_of(plural, namespace or "")))


def spelling_hint(word: str) -> str:
    """Return advice for a word that is no resource."""
    word = word.partition("/")[0]
    known = [name for each in BUILT_IN for name in (each.plural, each.kind.lower())]
    close = get_close_matches(word.lower(), known, n=1, cutoff=0.75)
    advice = f"did you mean {close[0]}?" if close else "write a custom one as PLURAL.GROUP."
    return f'No resource is called "{word}": {advice}'


def _resource(
    word: str, definitions: Callable[[], Iterable[bytes]], *, has_namespace: bool
) -> Resource | None:
    built_in = next((each for each in BUILT_IN if each.is_called(word)), None)
    if built_in is not None or not word:
        return built_in
    name = bytes_of(word.lower().partition(".")[0])
    # Parsing takes long: a definition can have a megabyte.
    defined = (defined_by(value) for value in definitions() if name in value.lower())
    found = {each.directory: each for each in defined if each and each.is_called(word)}
    if len(found) > 1:
        choices = " or ".join(sorted(map(resource_in, found)))
        raise NamingError(f'several resources are called "{word}": write {choices}')
    plural, _, group = word.lower().partition(".")
    if not found and plural and "." in group:  # Its definition may have been deleted long ago.
        return Resource(group, "", plural, (), has_namespace, f"{group}/{plural}")
    return next(iter(found.values()), None)


def _require_segments(*segments: str) -> None:
    for each in segments:
        if not each or "/" in each:
            raise NamingError(f'"{each}" cannot be the name of an object or a namespace')
