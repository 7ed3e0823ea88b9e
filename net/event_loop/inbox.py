"""The one place where the parts of a member leave work for its loop."""

from collections.abc import Callable

from attrs import field, frozen

from net.event_loop.driver_io import DriverInput, Job

JobRequest = tuple[Job, Callable[[object], None]]
"""A job, and the function that gets its result in a later turn."""


@frozen(eq=False, repr=False)
class Inbox:
    """Inputs for the next turn, and jobs to start at the end of this one, each in order.

    The lists are shared: append to them, and never replace them.
    """

    inputs: list[DriverInput] = field(factory=list[DriverInput])
    jobs: list[JobRequest] = field(factory=list[JobRequest])
