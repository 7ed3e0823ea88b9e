"""A key counts as long as the trust store says, whatever its certificate says."""

import ssl

import pytest
import trustme

from core.management.tables import TrustedKey
from net.transport.tls import CertificateNames
from server.trust.trust_store import TrustStore

EXPIRED = "the key of app has expired: renew it with trine certs client"


@pytest.mark.parametrize(
    ("member", "expires", "refusal"), [("", 1000, None), ("", 999, EXPIRED), ("a1", 0, None)]
)
def test_the_key_of_a_client_expires_with_its_row(member, expires, refusal):
    certificate = ssl.PEM_cert_to_DER_cert(trustme.CA().cert_pem.bytes().decode())
    names = CertificateNames(common_name="app", chain=(certificate,))
    trust = TrustStore(lambda: 1000.5)
    trust.assume([TrustedKey(names.key_fingerprint, "app", member, expires)])
    assert trust.client_refusal(names) == refusal
