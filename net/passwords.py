"""Passwords and their bcrypt hashes, in the form that etcd writes and reads ($2a$).

Each call takes about 60 ms of CPU at the default cost, and releases the interpreter's lock: only
helper threads make them. They also import bcrypt, which a cluster without users never needs.
"""

from core.model.errors import UNKNOWN, Failure

COST_MIN, COST_DEFAULT, COST_MAX = 4, 10, 31
BYTES_MAX = 72
"""bcrypt ignores what follows."""
TOO_LONG = Failure(UNKNOWN, "bcrypt: password length exceeds 72 bytes")
"""etcd's answer to a new password of more bytes."""


def hash_of(password: str, cost: int) -> bytes | Failure:
    """Return the hash of a new password, with a new salt."""
    import bcrypt

    data = password.encode()
    if len(data) > BYTES_MAX:
        return TOO_LONG
    return bcrypt.hashpw(data, bcrypt.gensalt(cost, prefix=b"2a"))


def decoy(cost: int) -> bytes:
    """Return a hash that no password has, which takes as long to check as another.

    It is checked for unknown users: the time of an answer must not tell which users exist.
    """
    return b"$2a$%02d$" % cost + b"." * 53


def is_right(password: str, password_hash: bytes) -> bool:
    """Whether a password has this hash. An empty or malformed hash is that of no password."""
    import bcrypt

    try:
        return bcrypt.checkpw(password.encode()[:BYTES_MAX], password_hash)
    except ValueError:
        return False
