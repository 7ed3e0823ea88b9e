"""The error of tokens and certificates."""

from server.remedies import RemediedError


class TrustError(RemediedError):
    """A token, key or certificate cannot be used; the text says why, and what to do."""
