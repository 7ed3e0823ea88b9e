"""Decides which keys may connect to a member.

The authority's signature is not enough, since every member that ever joined can sign: the key must
be in the table `trust_store`. A member that is behind, new or restored lacks rows that it needs in
order to get them. So it also accepts the keys of a copy, until it has caught up.
"""

import time
from collections.abc import Callable, Iterable, Mapping
from typing import Protocol, Self

import attrs

from core.management.tables import TrustedKey
from core.mvcc.state import State
from net.transport.tls import CertificateNames
from server.configuration.clustering import Joined, KnownMember
from server.configuration.documents import Fields


@attrs.frozen
class TrustCopy:
    """The trust store outside the log, with the peer URLs of members by id."""

    cluster_id: int
    keys: tuple[TrustedKey, ...]
    urls: Mapping[str, tuple[str, ...]]

    @classmethod
    def of(cls, cluster_id: int, state: State) -> Self:
        """Return the copy of a state."""
        urls = {f"{each.id:x}": each.peer_urls for each in state.members.values()}
        return cls(cluster_id, tuple(state.management.rows(TrustedKey)), urls)

    @classmethod
    def read(cls, fields: Fields) -> Self:
        """Return the copy that `fields` wrote. Raises KeyError, TypeError, ValueError."""
        keys = tuple(
            TrustedKey(str(key["fingerprint"]), str(key["name"]), _id(key["member"]),
                       int(key["expires"]))
            for key in fields["keys"]
        )  # fmt: skip
        members = (key.member for key in keys if key.member)
        urls = {each: tuple(map(str, fields["peerURLs"][each])) for each in members}
        return cls(int(fields["clusterID"], 16), keys, urls)

    def fields(self) -> Fields:
        """Return the copy as a JSON object."""
        keys = [key._asdict() for key in self.keys]
        return {"clusterID": f"{self.cluster_id:x}", "keys": keys, "peerURLs": dict(self.urls)}

    def places(self) -> list[tuple[str, str]]:
        """Return peer URL and key fingerprint of the members."""
        return [
            (url, key.fingerprint) for key in self.keys for url in self.urls.get(key.member, ())
        ]

    def joined(self, own_key: str) -> Joined | None:
        """Return the cluster that the member with this key belongs to; None if it is alone."""
        members = {
            key.fingerprint: KnownMember(int(key.member, 16), key.name, self.urls[key.member])
            for key in self.keys
            if key.member
        }
        if own_key not in members or len(members) == 1:
            return None
        return Joined(self.cluster_id, members[own_key].id, tuple(members.values()))

    def keys_for(self, state: State) -> list[TrustedKey]:
        """Return the keys for a restored cluster: clients, and members that it has, by name."""
        ids = {each.name: f"{each.id:x}" for each in state.members.values()}
        return [
            key._replace(member=ids[key.name]) if key.member else key
            for key in self.keys
            if not key.member or key.name in ids
        ]


class StateOwner(Protocol):
    """The node of a running member. A received snapshot replaces its state."""

    @property
    def state(self) -> State:
        """The applied state."""
        ...


class TrustStore:
    """The keys that one member accepts. Threads that dial read it; the main thread changes it.

    It lives as long as the process, because the TLS options refer to it. Each run of the member
    attaches its node; without one the table is empty.
    """

    def __init__(
        self,
        now_s: Callable[[], float] = time.time,
        *,
        read_copy: Callable[[], TrustCopy] | None = None,
    ) -> None:
        self._now_s = now_s
        self._read_copy = read_copy
        self._node: StateOwner | None = None
        self._assumed: Mapping[str, TrustedKey] = {}

    def copied_urls(self) -> list[str]:
        """Return the peer URLs in the copy on disk, which is there even if the store is lost."""
        if self._read_copy is None:
            return []
        return [url for urls in self._read_copy().urls.values() for url in urls]

    def attach(self, node: StateOwner) -> None:
        """Read the table from the state of this node from now on."""
        self._node = node

    def detach(self) -> None:
        """Drop the node of a run that has ended, so that its data can be freed."""
        self._node = None

    @property
    def has_assumed(self) -> bool:
        """Whether keys of a copy are accepted."""
        return bool(self._assumed)

    def assume(self, keys: Iterable[TrustedKey]) -> None:
        """Accept the keys of a copy too, except those of members that are known to be removed."""
        self._assumed = {**self._assumed, **{key.fingerprint: key for key in keys}}

    def forget_assumed(self) -> None:
        """Accept only keys of the table: it is newer than all copies."""
        self._assumed = {}

    def find(self, fingerprint: str) -> TrustedKey | None:
        """Return the row of a key that is accepted."""
        node = self._node
        state = State() if node is None else node.state
        key = state.management.get(TrustedKey, fingerprint) or self._assumed.get(fingerprint)
        if key is None or (key.member and int(key.member, 16) in state.removed):
            return None
        return key

    def client_refusal(self, names: CertificateNames) -> str | None:
        """Return why a certificate may not use the client port; None if it may."""
        key = self.find(names.key_fingerprint)
        if key is None or key.name != names.common_name:
            return f"the key of {names.common_name} is not in the trust store: see trine certs list"
        # Not by the certificate's own date: a removed member can sign the key again.
        if 0 < key.expires < int(self._now_s()):
            return f"the key of {key.name} has expired: renew it with trine certs client"
        return None

    def peer_refusal(self, names: CertificateNames) -> str | None:
        """Return why a certificate is not that of a member; None if it is."""
        key = self.find(names.key_fingerprint)
        if key is not None and not key.member:
            return f"{key.name} is a client, not a member"
        return self.client_refusal(names)


def _id(text: str) -> str:
    return "" if text == "" else f"{int(text, 16):x}"
