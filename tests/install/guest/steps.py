"""A test of the release check is a step from one saved state of the guest to the next.

The states stay until all steps of a module have passed in one run. So `-k NAME` or `--last-failed`
repeats a step without those before it.
"""

import pytest

RELEASE_CHECK = [
    pytest.mark.full,
    pytest.mark.skipif(
        "not config.getoption('--guest')", reason="boots Debian in qemu: run with --guest"
    ),
]


def step(begins, leaves=None):
    """Mark a test. It begins in a state, or with None on a new disk; it may leave a new state."""
    return pytest.mark.step(begins=begins, leaves=leaves)


class Series:
    """The steps of one module, on one guest."""

    def __init__(self, guest, module):
        self.guest = guest
        marks = [mark for test in vars(module).values() for mark in _marks(test)]
        self._earlier = {each["leaves"]: each["begins"] for each in marks if each["leaves"]}
        self._steps_left = len(marks)
        self._running_in = None

    def begin(self, begins, leaves):
        """Bring the guest into a state, and forget all states that the step outdates."""
        saved = self.guest.states()
        running_in, self._running_in = self._running_in, None
        for state in saved:
            if leaves and self._follows(state, leaves):
                self.guest.forget(state)
        if begins is None:
            self.guest.erase()
            self.guest.boot()
        elif begins not in saved:
            pytest.fail(f"no earlier step has left the state {begins}", pytrace=False)
        elif begins != running_in:
            self.guest.resume(begins)

    def has_passed(self, leaves):
        if leaves:
            self.guest.save(leaves)
        self._running_in = leaves
        self._steps_left -= 1

    def end(self):
        self.guest.cut_power()
        if self._steps_left == 0:
            self.guest.erase()

    def _follows(self, state, ancestor):
        while state not in (None, ancestor):
            state = self._earlier.get(state)
        return state == ancestor


def _marks(test):
    return [mark.kwargs for mark in getattr(test, "pytestmark", ()) if mark.name == "step"]
