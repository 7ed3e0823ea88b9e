"""What the fuzzer knows of its cluster when it draws a request."""

from collections.abc import Mapping
from pathlib import Path

from attrs import field, frozen

PASSWORD = "secret"
USERS = ("", "bare", "few", "root")
"""No user, one without a role, one who may use the keys that begin with `a`, and root."""
JWT_KEY = b"the key with which members and fuzzer sign tokens"


@frozen
class Scene:
    """Facts that let a request pass the first checks, and so reach the later ones."""

    directory: Path
    """The only place that SQL may name."""
    decoy_ports: tuple[int, ...]
    """The only ports that URLs may name."""
    request_limits: tuple[int, ...]
    has_tokens: bool = False
    cluster_id: int = 1
    member_ids: tuple[int, ...] = (1, 2, 3)
    added_ids: tuple[int, ...] = ()
    """Members that requests have added; they never start."""
    revision: int = 1
    auth_revision: int = 1
    logins: Mapping[str, str] = field(factory=dict)
    """The token of each user; none while auth is disabled."""
    join_secret: str = ""
