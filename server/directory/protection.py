"""Keeps a member from serving data with less protection than it was served with.

Rule: each start compares its listeners with the store's note, and then updates the
note. Only `--allow-weaker-protection` lowers it. A socket file does not count: its permissions
protect it. Automatic certificates never raise the note, and never satisfy it.
"""

from typing import Final

from attrs import frozen

from net.backup.protection import Protection
from server.configuration.config import Config
from server.directory import layout
from server.remedies import (
    Action,
    Refusal,
    Step,
    When,
    by_hand,
    do,
)

CLIENT_TLS_FLAGS: Final = (
    "listen-client-urls", "cert-file", "key-file", "trusted-ca-file", "client-cert-auth",
)  # fmt: skip
_HAD: Final = {
    Protection.SOME_TLS: "with TLS",
    Protection.TLS: "only with TLS",
    Protection.CLIENT_CERTIFICATES: "only to clients with a certificate",
}


@frozen
class Offer:
    """The protection that a member's settings give."""

    protection: Protection | None
    """None if it listens only on socket files."""
    may_be_weaker: bool = False
    is_automatic: bool = False

    def refusal(self, had: Protection) -> Refusal | None:
        """Return why data with this past must not be served so; None if it may."""
        if self.protection is None or self.protection >= had or self.may_be_weaker:
            return None
        lack = "without a certificate" if self.protection is Protection.TLS else "without TLS"
        if self.is_automatic:
            lack = "with an automatic certificate, which proves no identity"
        certs = by_hand(
            f"put the folder {layout.CERTS} back, or if all copies are lost run `trine certs init` "
            "on the data directory"
        )
        weaker = Step(Action.SET_FLAG, flags=("allow-weaker-protection",))
        return Refusal(
            f"this data was served {_HAD[had]}, and this member would serve clients {lack}",
            do(Step(Action.PUT_FLAGS_BACK, flags=CLIENT_TLS_FLAGS))
            | do(certs, when=When.CASE, case="the cluster has tokens")
            | do(weaker, when=When.CHOICE, case="serve it so on purpose"),
        )

    def kept(self, had: Protection) -> Protection:
        """Return the protection that the data has once this member serves it."""
        if self.protection is None:
            return had
        return self.protection if self.protection >= Protection.TLS else Protection.NONE


def offer_of(config: Config) -> Offer:
    """Return what a configuration demands of clients."""
    urls = (*config.listen_client, *config.listen_http)
    secure = [url.is_secure for url in urls if not url.path or url.path.startswith("@")]
    is_automatic = any(secure) and config.client_tls is not None and config.client_tls.is_automatic
    if not secure:
        protection = None
    elif is_automatic or not all(secure):
        # Only the https URLs in etcd's data ask for SOME_TLS, and etcd may have had --auto-tls too.
        protection = Protection.SOME_TLS if any(secure) else Protection.NONE
    elif config.client_tls is not None and config.client_tls.client_cert_required:
        protection = Protection.CLIENT_CERTIFICATES
    else:
        protection = Protection.TLS
    return Offer(protection, config.allows_weaker_protection, is_automatic)
