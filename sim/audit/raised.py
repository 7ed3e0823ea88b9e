"""Turns any exception that ends a run into a finding, with the places in the code that raised it.

No list of exception types decides what counts: whatever leaves the product would end a member.
"""

from collections.abc import Callable
from traceback import walk_tb
from typing import Final, NamedTuple

_PRODUCT: Final = ("core.", "net.", "server.", "sim.planted.")
"""A planted bug stands in for a function of the product."""
_PROJECT: Final = (*_PRODUCT, "sim.")


class Place(NamedTuple):
    """A line of the project in a traceback."""

    module: str
    line: int
    function: str

    @property
    def is_in_product(self) -> bool:
        """Whether the line would also run in a real member."""
        return self.module.startswith(_PRODUCT)

    def __str__(self) -> str:
        return f"{self.module.replace('.', '/')}.py:{self.line} {self.function}"


def raised_by(work: Callable[[], object]) -> BaseException | None:
    """Do the work, and return the exception that ended it. Of a group, return the first."""
    try:
        work()
    except Exception as error:
        return _first(error)
    return None


def places_of(error: BaseException) -> list[Place]:
    """Return the lines of the project that an exception passed, the one that raised it last."""
    places = (
        Place(frame.f_globals.get("__name__", ""), line, frame.f_code.co_name)
        for frame, line in walk_tb(error.__traceback__)
    )
    return [each for each in places if each.module.startswith(_PROJECT)]


def words_of(error: BaseException) -> str:
    """Return the message of an assertion, or else the exception and where it was raised."""
    if isinstance(error, AssertionError) and str(error):
        return str(error)
    return " in ".join((repr(error), *map(str, places_of(error)[-1:])))


def as_broken(error: BaseException) -> AssertionError:
    """Return an exception as a broken invariant, if it is one or has passed through the product.

    Raises any other again: it is an error of the simulator.
    """
    if isinstance(error, AssertionError):
        return error
    if not any(each.is_in_product for each in places_of(error)):
        raise error
    broken = AssertionError(f"a member would end with {words_of(error)}")
    return broken.with_traceback(error.__traceback__)


def _first(error: BaseException) -> BaseException:
    inner: tuple[BaseException, ...] = getattr(error, "exceptions", ())
    return _first(inner[0]) if inner else error
