"""Helm's records of releases: a Secret or ConfigMap for each revision of a release.

Helm creates a record as pending, and updates it once with the result. A third write either
supersedes it, or begins an uninstall. Rule: pure.
"""

import re
from typing import Final, NamedTuple

from server.history.changes import Change
from server.history.fields import text_at
from server.history.names import Name
from server.objects.envelope import encryption_of
from server.objects.trees import head_of

_RECORD: Final = re.compile(r"sh\.helm\.release\.v1\.(.+)\.v([0-9]{1,9})")


class Record(NamedTuple):
    """What the name of a record tells."""

    release: tuple[str, str]
    """Its namespace and name."""
    number: int


def record_named(name: Name | None) -> Record | None:
    """Return the record with a name; None for any other object."""
    if name is None or name.resource not in ("secrets", "configmaps"):
        return None
    found = _RECORD.fullmatch(name.name)
    return None if found is None else Record((name.namespace, found[1]), int(found[2]))


def release_of(name: Name | None, value: bytes) -> tuple[str, str]:
    """Return namespace and name of the release that installed an object; both empty for none."""
    if (record := record_named(name)) is not None:
        return record.release
    head, path = head_of(value), ("metadata", "annotations")
    namespace = text_at(head, *path, "meta.helm.sh/release-namespace")
    return namespace, text_at(head, *path, "meta.helm.sh/release-name")


def before_uninstall(versions: list[Change], *, leads_deletions: bool = False) -> Change:
    """Return the version to restore, of the known ones of a release's newest record.

    An undo creates a record as deployed, so that its second write can be an uninstall too. For an
    encrypted one `leads_deletions` decides: the last write is nearer to them than to the creation.
    """
    *earlier, last = versions
    if not earlier:
        return last
    if (encryption := encryption_of(last.value or b"")) is not None:
        previous = earlier[-1]
        is_result = previous.revision == previous.create and not leads_deletions
        is_uninstall = not is_result and encryption_of(previous.value or b"") == encryption
    else:
        status = text_at(head_of(last.value or b""), "metadata", "labels", "status")
        is_uninstall = status in ("uninstalling", "uninstalled")
    return before_uninstall(earlier) if is_uninstall else last
