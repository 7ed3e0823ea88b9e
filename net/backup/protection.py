"""How data was protected from its clients' network. A store notes it, and snapshots carry it."""

from collections.abc import Mapping
from enum import IntEnum

from core.model.members import Table
from net.backup.source import listed_members
from net.store.batch import Note
from net.store.meta import PROTECTION_NOTE


class Protection(IntEnum):
    """What a client had to use; a higher one includes the lower ones."""

    NONE = 0
    SOME_TLS = 1
    """There was a URL with TLS, and perhaps one without."""
    TLS = 2
    CLIENT_CERTIFICATES = 3

    @property
    def note(self) -> str:
        """As a store notes it."""
        return self.name.lower()


def noted_protection(notes: Mapping[str, Note]) -> Protection:
    """Return the protection in a store's notes. One of a later release counts as the highest."""
    name = str(notes.get(PROTECTION_NOTE) or Protection.NONE.note).upper()
    return Protection.__members__.get(name, Protection.CLIENT_CERTIFICATES)


def advertised_protection(members: Table) -> Protection:
    """Return what the member list tells of data from etcd or an earlier release."""
    urls = [url for each in listed_members(members) for url in each.client_urls]
    is_secure = bool(urls) and all(url.startswith("https://") for url in urls)
    return Protection.SOME_TLS if is_secure else Protection.NONE
