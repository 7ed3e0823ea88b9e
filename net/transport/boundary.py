"""The boundary for faults: an exception in parsing a request or rendering an answer fails only it.

An entrance runs its work through `Boundary.run`. If that returns `FAILED`, the error is counted and
logged, and the entrance answers with an internal error or closes the connection. If that fails too,
the member ends.

Rule: the boundary absorbs an exception only if the member's shared state is whole. It raises again

* a broken invariant: an assertion with a name,
* whatever passed through the state machine, the journal, the store, Raft or the driver,
* whatever passed through a function that is marked `vital`.

It reads that from the traceback, so no handler can forget it, and it costs nothing without a fault.
"""

from collections.abc import Awaitable, Callable, Sequence
from enum import Enum, StrEnum
from functools import wraps
from traceback import walk_tb
from typing import Final, ParamSpec, Protocol, TypeVar, TypeVarTuple

import outcome

from net.observe.telemetry import Logger

T = TypeVar("T")
P = ParamSpec("P")
Ts = TypeVarTuple("Ts")

LOG_LINE: Final = "internal error: a request failed, the member goes on; please report this line"
PLACES_MAX: Final = 100
"""Places in the code whose errors are logged; those of further places are only counted."""
FRAMES_MAX: Final = 30

_VITAL: Final = (
    "core.", "net.disk.", "net.encryption.", "net.event_loop.", "net.journal.", "net.raft.",
    "net.store.", "net.peers.known_members.", "net.peers.snapshots.", "net.peers.staging.",
)  # fmt: skip
"""The packages and modules that own shared state."""
_READ_ONLY: Final = (
    "core.model.", "core.auth.permissions.", "core.cluster.incarnations.", "core.mvcc.usage.",
    "net.event_loop.leader_request_codec.", "net.store.sql.", "net.store.rendering.",
)  # fmt: skip
"""Their parts that change none of it, whatever they call. SQL has a connection of its own."""


class Entrance(StrEnum):
    """Where a request came in: the label of trine_internal_errors_total."""

    GRPC = "grpc"
    GATEWAY = "gateway"
    HTTP = "http"
    CONTROL = "control"
    JOIN = "join"
    PEER = "peer"
    TLS = "tls"


class Entered(Protocol):
    """A request or connection. It is asked for its entrance only after a fault."""

    @property
    def entrance(self) -> Entrance:
        """Where it came in."""
        ...


class Failed(Enum):
    """The result of work that raised an exception."""

    FAILED = 0


FAILED: Final = Failed.FAILED


class Boundary:
    """The boundary of one member. Only its main thread may use it."""

    def __init__(self, log: Logger, counts: dict[str, int]) -> None:
        """It counts errors in `counts`, by entrance, from 0."""
        counts.update((entrance.value, 0) for entrance in Entrance)
        self._log = log
        self._counts = counts
        self._logged: set[str] = set()

    def run(self, of: Entrance | Entered, work: Callable[[*Ts], T], *args: *Ts) -> T | Failed:
        """Return the result of work for one request, or FAILED."""
        try:
            return work(*args)
        except Exception as error:
            if not self.absorbs(of, error):
                raise
            return FAILED

    async def wait(self, of: Entrance | Entered, work: Awaitable[T]) -> T | Failed:
        """Return the result of a task's work for one request, or FAILED."""
        result = await outcome.acapture(_awaited, work)
        return self.run(of, result.unwrap)

    def job(
        self, of: Entrance | Entered, work: Callable[[], object], then: Callable[[object], None]
    ) -> tuple[Callable[[], object], Callable[[object], None]]:
        """Return a job for a helper thread and its callback; `then` gets its result, or FAILED."""
        results: list[outcome.Maybe[object]] = []
        return (
            lambda: results.append(outcome.capture(work)),
            lambda _: then(self.run(of, results.pop().unwrap)),
        )

    def absorbs(self, of: Entrance | Entered, error: Exception) -> bool:
        """Count and log an error that fails one request; False for one that ends the member."""
        if _ends_member(error):
            return False
        entrance = (of if isinstance(of, Entrance) else of.entrance).value
        self._counts[entrance] += 1
        first = _leaves(error)[0]
        trace = [f"{module}:{line} {function}" for module, line, function in _frames(first)]
        # The place is the last line of Trine: many callers share that of a library.
        own = [each for each in trace if each.startswith(("core.", "net.", "server."))]
        place = f"{type(first).__name__} {(own or trace)[-1:]}"
        if place not in self._logged and len(self._logged) < PLACES_MAX:
            self._logged.add(place)
            # Without the error's text, which may quote a value or a password.
            kind = type(first).__name__
            self._log.error(LOG_LINE, entrance=entrance, error=kind, trace=trace[-FRAMES_MAX:])
        return True


class _Open(Boundary):
    def __init__(self) -> None:
        pass

    def absorbs(self, of: Entrance | Entered, error: Exception) -> bool:
        return False


NO_BOUNDARY: Final[Boundary] = _Open()
"""For parts that run without a member: their caller gets every exception."""


def vital(function: Callable[P, T]) -> Callable[P, T]:
    """Mark a function that changes shared state in steps: an exception in it ends the member."""

    @wraps(function)
    def vital_call(*args: P.args, **named: P.kwargs) -> T:
        return function(*args, **named)

    return vital_call


async def _awaited(work: Awaitable[T]) -> T:
    return await work


def _ends_member(error: BaseException) -> bool:
    if isinstance(error, AssertionError) and str(error).startswith("INV-"):
        return True
    for module, _, function in _frames(error):
        if f"{module}.".startswith(_READ_ONLY):
            break
        if f"{module}.".startswith(_VITAL) or (module, function) == (__name__, "vital_call"):
            return True
    return any(map(_ends_member, _grouped(error)))


def _frames(error: BaseException) -> list[tuple[str, int, str]]:
    """Return module, line and function of the calls that an error ended, the outermost first."""
    return [
        (frame.f_globals.get("__name__", ""), line, frame.f_code.co_name)
        for frame, line in walk_tb(error.__traceback__)
    ]


def _grouped(error: BaseException) -> Sequence[BaseException]:
    """Return the errors in a nursery's group; none for another error."""
    inner: Sequence[BaseException] = getattr(error, "exceptions", ())
    return inner


def _leaves(error: BaseException) -> list[BaseException]:
    return [leaf for each in _grouped(error) for leaf in _leaves(each)] or [error]
