"""A trust store still follows a function, as in release 0.1.1."""

from core.management.tables import TrustedKey
from core.mvcc.state import State
from server.trust.trust_store import TrustStore


def test_a_trust_store_reads_the_state_that_its_function_returns_now() -> None:
    trust, key, states = TrustStore(), TrustedKey("ab", "m1", "a1"), [State()]
    trust.assume([key])
    trust.follow(lambda: states[-1])
    assert trust.find("ab") == key
    states.append(State())
    states[-1].removed |= {0xA1}
    assert trust.find("ab") is None
