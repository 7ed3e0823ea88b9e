"""Tries a client's certificates against those of a member that does not run yet, in memory."""

import ssl
from contextlib import suppress
from typing import Final, NamedTuple

from net.transport.tls import ServerTls, certificate_names

_FLIGHTS_MAX: Final = 5
"""A handshake has three at most."""


class Credentials(NamedTuple):
    """The files of a client; without `ca_file` it trusts the system's authorities."""

    ca_file: str | None
    cert_file: str | None
    key_file: str | None

    def context(self) -> ssl.SSLContext:
        """Return a context that checks servers as gRPC's clients do. Raises OSError."""
        context = ssl.create_default_context(cafile=self.ca_file)
        context.verify_flags = ssl.VERIFY_X509_PARTIAL_CHAIN
        if self.cert_file is not None:
            context.load_cert_chain(self.cert_file, self.key_file)
        return context


def handshake_fault(client: Credentials, host: str, member: ServerTls) -> str:
    """Return why a client cannot connect to the member under this name; "" if it can."""
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    dialling = client.context().wrap_bio(back, there, server_hostname=host)
    serving = member.context().wrap_bio(there, back, server_side=True)
    for _ in range(_FLIGHTS_MAX):
        for end, other in ((dialling, "member's"), (serving, "client's")):
            try:
                with suppress(ssl.SSLWantReadError):
                    end.do_handshake()
            except ssl.SSLCertVerificationError as error:
                return f"the {other} certificate is refused: {error.verify_message.rstrip('.')}"
            except ssl.SSLError as error:
                return str(error.reason).lower().replace("_", " ")
    return member.refusal(certificate_names(serving)) or ""
