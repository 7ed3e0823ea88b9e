"""How these commands end: etcdctl's exit codes, and errors that say what to do."""

from enum import IntEnum
from typing import Final

from core.model import errors
from server.client.calls import CallError


class Exit(IntEnum):
    """The exit codes of etcdctl. The last two are what a shell reports for SIGINT and SIGPIPE."""

    ERROR = 1
    BAD_CONNECTION = 2
    BAD_FEATURE = 4
    WATCH_CANCELED = 5
    BAD_ARGUMENTS = 128
    INTERRUPTED = 130
    PIPE_CLOSED = 141


class CommandError(Exception):
    """Ends the command with a code; the text says what is wrong and what to do."""

    def __init__(self, code: Exit, sentence: str) -> None:
        super().__init__(sentence)
        self.code = code


_LOG_IN: Final = "give --user, or a client certificate that names a user"
_TOO_LARGE: Final = "split the value, or raise --max-request-bytes of the members"
_ADVICE: Final = {
    errors.EMPTY_KEY.text: "a key cannot be empty; to name all keys write: '' --prefix",
    errors.KEY_NOT_FOUND.text: "--ignore-value and --ignore-lease need a key that exists",
    errors.LEASE_NOT_FOUND.text: "it has expired or never existed; --lease is hexadecimal",
    errors.LEASE_PROVIDED.text: "give --lease or --ignore-lease, not both",
    errors.COMPACTED.text: "ask for a later --rev, or for none",
    errors.FUTURE_REVISION.text: "trine status shows the newest revision",
    errors.REQUEST_TOO_LARGE.text: _TOO_LARGE,
    "message larger than max": _TOO_LARGE,
    errors.NO_SPACE.text: "writes are refused until there is room: run trine doctor",
    errors.CORRUPT.text: "the alarm CORRUPT refuses writes: run trine doctor",
    errors.USER_EMPTY.text: _LOG_IN,
    errors.AUTH_FAILED.text: "check --user and --password",
    errors.PERMISSION_REFUSED.text: "no role of this user allows that on these keys",
}


def advice_for(text: str) -> str:
    """Return the text of a server's error, followed by what to do if that is known."""
    advice = next((advice for part, advice in _ADVICE.items() if part in text), None)
    return text if advice is None else f"{text}; {advice}"


def refused(fault: CallError, code: Exit = Exit.ERROR) -> CommandError:
    """Return the end of a command for an error that another attempt would meet too."""
    return CommandError(code, advice_for(str(fault)))
