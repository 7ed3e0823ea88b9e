"""The error that prevents a member from starting."""


class RefusedToStartError(Exception):
    """A member cannot start on its data directory; the text says why and what to do."""


class DamagedDirectoryError(RefusedToStartError):
    """A file of the directory has lost content. Beside other voters the member gets it anew."""
