"""The queue of password jobs: bcrypt runs in a helper thread of its own."""

from collections.abc import Callable

from net.etcd.calls import Call
from net.event_loop.driver import Job
from net.passwords import COST_DEFAULT
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary

JOBS_WAITING_MAX = 1_000
"""Passwords that may wait for the helper thread: about a minute of work."""


class PasswordJobs:
    """Work with passwords, for a helper thread of its own."""

    def __init__(self, cost: int = COST_DEFAULT, boundary: Boundary = NO_BOUNDARY) -> None:
        self.boundary = boundary
        self.cost = cost
        """The bcrypt cost of new passwords."""
        self.jobs: list[tuple[Job, Callable[[object], None]]] = []
        """Jobs that `take` has not returned yet."""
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
        """Like `run`, but an exception in `job` or `then` aborts only `call`."""

        def done(result: object) -> None:
            if result is FAILED or self.boundary.run(call, then, result) is FAILED:
                call.abort()

        return self.run(*self.boundary.job(call, job, done))

    def take(self) -> list[tuple[Job, Callable[[object], None]]]:
        """Return the jobs to submit, each with a callback for its result."""
        jobs, self.jobs = self.jobs, []
        return jobs
