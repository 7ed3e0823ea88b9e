"""The settings of users and their tokens: `--auth-token`, `--auth-token-ttl`, `--bcrypt-cost`.

Rule: files are named here, not opened: `server/configuration/preflight.py` reads the keys.
"""

from __future__ import annotations

from typing import Final

import attrs

from net.etcd.jwt_settings import METHODS, JwtSettings
from net.observe import duration
from net.passwords import COST_DEFAULT, COST_MAX, COST_MIN
from server.configuration.parsing import Reader
from server.configuration.settings import Notice

TTL_S_DEFAULT: Final = 300
_INT64_MOST: Final = (1 << 63) - 1
_OPTIONS: Final = frozenset({"sign-method", "pub-key", "priv-key", "ttl"})


@attrs.frozen
class Authentication:
    """How users log in."""

    token_ttl_s: int = TTL_S_DEFAULT
    bcrypt_cost: int = COST_DEFAULT
    jwt: JwtSettings | None = None
    """How tokens are signed; None for simple ones."""


def authentication(read: Reader) -> Authentication:
    """Return the settings of users."""
    ttl_s = read.number("auth-token-ttl", least=0, most=_INT64_MOST)
    cost = read.number("bcrypt-cost", least=0, most=_INT64_MOST)
    is_usable = COST_MIN <= cost <= COST_MAX
    return Authentication(
        ttl_s or TTL_S_DEFAULT, cost if is_usable else COST_DEFAULT, _signed(read)
    )


def auth_notices(read: Reader) -> tuple[Notice, ...]:
    """Return etcd's warnings about settings of users that have no effect."""
    names = {word.partition("=")[0] for word in read.text("auth-token").split(",")[1:]}
    if unknown := ",".join(sorted(names - _OPTIONS)):
        return (Notice("unknown JWT options", {"keys": unknown}), *cost_notice(read))
    return cost_notice(read)


def cost_notice(read: Reader) -> tuple[Notice, ...]:
    """Return etcd's warning about a cost that bcrypt does not have."""
    cost = read.number("bcrypt-cost", least=0, most=_INT64_MOST)
    if COST_MIN <= cost <= COST_MAX:
        return ()
    fields = {"given-cost": str(cost), "min-cost": str(COST_MIN), "max-cost": str(COST_MAX)}
    return (
        Notice(
            "use default bcrypt cost instead of the invalid given cost",
            {**fields, "default-cost": str(COST_DEFAULT)},
        ),
    )


def _signed(read: Reader) -> JwtSettings | None:
    kind, *words = read.text("auth-token").split(",")
    if kind == "simple" and not words:
        return None
    options = dict(word.split("=", 1) for word in words if "=" in word)
    method, ttl_s = options.get("sign-method", ""), _seconds(options.get("ttl", "5m"))
    if kind != "jwt" or len(options) != len(words):
        read.wrong(
            "auth-token",
            'write "simple", or "jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m"',
        )
    elif method not in METHODS:
        read.wrong("auth-token", f"sign-method must be one of {', '.join(METHODS)}")
    elif ttl_s is None:
        read.wrong("auth-token", "ttl must be a duration such as 5m")
    else:
        return JwtSettings(method, options.get("pub-key", ""), options.get("priv-key", ""), ttl_s)
    return None


def _seconds(text: str) -> float | None:
    ns = duration.parse(text)
    return None if ns is None else ns / duration.SECOND_NS
