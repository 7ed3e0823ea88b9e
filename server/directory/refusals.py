"""The error that prevents a member from starting."""

from server.remedies import Action, RemediedError, Remedy, Step, When, do, mounting


class RefusedToStartError(RemediedError):
    """A member cannot start on its data directory; the text says why and what to do."""


class DamagedDirectoryError(RefusedToStartError):
    """A file of the directory has lost content. Beside other voters the member gets it anew."""


def after_removal() -> Remedy:
    """Return what to do about a member that its cluster has removed."""
    add = Step(Action.MEMBER_ADD, detail=", unless the cluster lists its peer URL again")
    again = do(Step(Action.EMPTY_DIRECTORY), add, when=When.CHOICE, case="let it join again")
    return mounting() | do(Step(Action.STOP, detail="for good")) | again
