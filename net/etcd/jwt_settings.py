"""The settings of JWTs. They have their own module, so that most members never load PyJWT."""

from attrs import frozen

METHODS = (
    "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512",
    "ES256", "ES384", "ES512", "EdDSA",
)  # fmt: skip
"""The methods that etcd knows."""


@frozen
class JwtSettings:
    """How tokens are signed, by etcd's names."""

    method: str
    public_key_file: str = ""
    private_key_file: str = ""
    ttl_s: float = 300.0
