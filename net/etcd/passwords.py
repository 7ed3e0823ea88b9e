"""Passwords and their bcrypt hashes, in the form that etcd writes and reads ($2a$).

Each call takes about 60 ms of CPU at the default cost, and releases the interpreter's lock: only
helper threads make them. They also import bcrypt, which a cluster without users never needs.
"""

from collections.abc import Callable

from core.model.errors import UNKNOWN, Failure
from net.etcd.calls import Call
from net.event_loop.driver import Job
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary

COST_MIN, COST_DEFAULT, COST_MAX = 4, 10, 31
BYTES_MAX = 72
"""bcrypt ignores what follows."""
TOO_LONG = Failure(UNKNOWN, "bcrypt: password length exceeds 72 bytes")
"""etcd's answer to a new password of more bytes."""
JOBS_WAITING_MAX = 1_000
"""Passwords that may wait for the helper thread: about a minute of work."""


class PasswordJobs:
    """Work with passwords, for a helper thread of its own."""

    def __init__(self, cost: int = COST_DEFAULT, boundary: Boundary = NO_BOUNDARY) -> None:
        self.boundary = boundary
        self.cost = cost
        """bcrypt's, of new passwords."""
        self.jobs: list[tuple[Job, Callable[[object], None]]] = []
        """Not submitted yet."""
        self._waiting = 0

    def run(self, job: Callable[[], object], then: Callable[[object], None]) -> bool:
        """Have a job run, and `then` called with its result; False: too many wait already."""
        if self._waiting >= JOBS_WAITING_MAX:
            return False

        def done(result: object) -> None:
            self._waiting -= 1
            then(result)

        self._waiting += 1
        self.jobs.append((Job("password", job), done))
        return True

    def run_for(
        self, call: Call, job: Callable[[], object], then: Callable[[object], None]
    ) -> bool:
        """Do as `run`, for a request: a fault in `job` or `then` aborts it."""

        def done(result: object) -> None:
            if result is FAILED or self.boundary.run(call, then, result) is FAILED:
                call.abort()

        return self.run(*self.boundary.job(call, job, done))

    def take(self) -> list[tuple[Job, Callable[[object], None]]]:
        """Return the jobs to submit, each with a callback for its result."""
        jobs, self.jobs = self.jobs, []
        return jobs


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
