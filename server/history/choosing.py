"""Narrows a plan: by labels, by a Helm release, and by what to exclude.

Rule: pure. What an object owns is chosen and excluded with it. So is what a namespace or a
definition contains, except by labels or in a revert: there a namespace would choose everything.
"""

import re
from collections.abc import Callable, Collection, Sequence
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from server.history.deletions import Deleted
from server.history.fields import node_at
from server.history.helm import record_named, release_of
from server.history.names import Layout, Name
from server.history.ordering import ordered
from server.history.resources import BUILT_IN
from server.history.scopes import NamingError
from server.objects.envelope import encryption_of
from server.objects.metadata import metadata_of
from server.objects.trees import head_of

_TERM: Final = re.compile(
    r"!\s*(?P<absent>[\w./-]+)|(?P<label>[\w./-]+)"
    r"(?:\s*(?P<sign>!=|==?)\s*(?P<value>[\w.-]*)|\s+(?P<word>in|notin)\s*\((?P<set>[\w.,\s-]*)\))?"
)


class Requirement(NamedTuple):
    """One term of a label selector."""

    label: str
    values: tuple[str, ...]
    """Empty for any value."""
    is_negated: bool

    def is_met_by(self, value: bytes) -> bool:
        """Whether a stored object meets it."""
        found = node_at(head_of(value), "metadata", "labels", self.label)
        return (found in self.values if self.values else found is not None) != self.is_negated


class Choice(NamedTuple):
    """What a user has chosen; by default everything."""

    selector: tuple[Requirement, ...] = ()
    release: tuple[str, str] | None = None
    """Its namespace and name."""
    excluded: tuple[str, ...] = ()
    """Resources, names and keys, with the wildcards of a shell."""


EVERYTHING: Final = Choice()


def parse_selector(text: str) -> tuple[Requirement, ...]:
    """Return the terms of a selector as kubectl takes it. Raises NamingError."""
    terms: list[Requirement] = []
    for part in re.split(r",(?![^(]*\))", text):
        term = _TERM.fullmatch(part.strip())
        if term is None:
            raise NamingError(f'"{text}" is no selector: write app=web, or "tier in (a,b),!canary"')
        listed = term["value"] if term["sign"] else term["set"]
        values = () if listed is None else tuple(each.strip() for each in listed.split(","))
        is_negated = bool(term["absent"]) or term["sign"] == "!=" or term["word"] == "notin"
        terms.append(Requirement(term["absent"] or term["label"], values, is_negated))
    return tuple(terms)


def chosen(deleted: Sequence[Deleted], choice: Choice, layout: Layout) -> list[Deleted]:
    """Return what is chosen. Raises NamingError for an exclusion that matches nothing.

    An encrypted object shows no labels: it is kept, as a guess, if its namespace has a chosen one.
    """
    if choice == EVERYTHING or not deleted:
        return list(deleted)
    deleted, excluded = ordered(deleted, layout), set[bytes]()
    for pattern in choice.excluded:
        if not (matched := {each.key for each in deleted if _matches(pattern, each, layout)}):
            raise NamingError(f"--exclude {pattern} matches nothing: write it as the plan does")
        excluded |= matched
    excluded = _with_dependents(deleted, layout, lambda each: each.key in excluded)
    wanted = _with_dependents(
        deleted,
        layout,
        lambda each: _is_selected(each, choice, layout),
        has_contents=not choice.selector and all(each.replaces is None for each in deleted),
    )
    names = [name for key in wanted - excluded if (name := layout.name_of(key))]
    containers = {container for name in names for container in name.containers}
    namespaces = {name.namespace for name in names}
    kept: list[Deleted] = []
    for each in (each for each in deleted if each.key not in excluded):
        name = layout.name_of(each.key)
        if each.key in wanted or (name in containers and each.replaces is None):
            kept.append(each)
        elif name and name.namespace in namespaces and encryption_of(each.value):
            kept += [] if record_named(name) else [each._replace(is_guess=True)]
    return kept


def dependents_of(
    keys: Collection[bytes], deleted: Sequence[Deleted], layout: Layout
) -> set[bytes]:
    """Return some deleted keys with all that they owned or contained."""
    return _with_dependents(ordered(deleted, layout), layout, lambda each: each.key in keys)


def _is_selected(deleted: Deleted, choice: Choice, layout: Layout) -> bool:
    if choice.release not in (None, release_of(layout.name_of(deleted.key), deleted.value)):
        return False
    is_readable = encryption_of(deleted.value) is None
    return all(is_readable and each.is_met_by(deleted.value) for each in choice.selector)


def _matches(pattern: str, deleted: Deleted, layout: Layout) -> bool:
    name = layout.name_of(deleted.key)
    if name is None or pattern.startswith("/"):
        return fnmatchcase(deleted.key.decode("utf-8", "backslashreplace"), pattern)
    word, slash, rest = pattern.partition("/")
    plural = next((each.plural for each in BUILT_IN if each.is_called(word)), "")
    if not plural:
        metadata = metadata_of(deleted.value)
        called = name.resource.partition(".")[0], metadata and metadata.kind.lower()
        plural = name.resource if word and word.lower() in called else word
    forms = name.resource, f"{name.resource}/{name.name}", str(name)
    return any(fnmatchcase(each, plural + slash + rest) for each in forms)


def _with_dependents(
    in_order: Sequence[Deleted],
    layout: Layout,
    is_named: Callable[[Deleted], bool],
    *,
    has_contents: bool = True,
) -> set[bytes]:
    keys, parents = set[bytes](), set[Name | str | None]()
    for each in in_order:
        name, metadata = layout.name_of(each.key), metadata_of(each.value)
        owners = [owner.uid for owner in metadata.owners] if metadata else []
        if is_named(each) or not parents.isdisjoint([*owners, *(name.containers if name else ())]):
            keys.add(each.key)
            parents |= {name if has_contents else None, metadata.uid if metadata else None}
    return keys
