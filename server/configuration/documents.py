"""The JSON documents that a member exchanges with operators and with joining members.

Rule: total. Input is parsed here, and whatever is missing or of the wrong type is a
WrongRequestError. IDs are hexadecimal text, because JSON parsers round large numbers.
"""

from __future__ import annotations

import json
import re
from http import HTTPStatus
from typing import Any, Final, cast

from net.gateway.syntax import JsonSyntaxError, TooManyValuesError, end_of
from net.transport.http1 import Http1Request, Http1Response
from server.configuration.clustering import KnownMember

JSON: Final = "application/json"
VALUES_MAX: Final = 1_000
NESTING_MAX: Final = 16
_NO_CHARACTER: Final = re.compile("[\0\ud800-\udfff]")
Fields = dict[str, Any]  # JSON, as it comes


class WrongRequestError(Exception):
    """A request body with a missing or wrong field."""


def document(value: object, status: int = 200) -> Http1Response:
    """Return a JSON answer."""
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return Http1Response(status, text.encode(), JSON)


def fault(sentence: str, status: int) -> Http1Response:
    """Return an answer with an error."""
    return document({"error": sentence}, status)


def listed(member: KnownMember) -> Fields:
    """Return a member as a JSON object."""
    return {
        "id": f"{member.id:x}",
        "name": member.name,
        "peerURLs": list(member.peer_urls),
        "clientURLs": list(member.client_urls),
        "isLearner": member.is_learner,
        "role": member.role,
    }


def unlisted(fields: Fields) -> KnownMember:
    """Return the member that `listed` was given. Raises KeyError, TypeError, ValueError."""
    return KnownMember(
        int(fields["id"], 16),
        str(fields["name"]),
        tuple(map(str, fields["peerURLs"])),
        tuple(map(str, fields["clientURLs"])),
        bool(fields["isLearner"]),
        int(fields["role"]),
    )


def error_of(response: Http1Response) -> str:
    """Return the error of an answer; "" if it succeeded."""
    return "" if response.status == HTTPStatus.OK else str(json.loads(response.body)["error"])


def body_of(request: Http1Request) -> Fields:
    """Return the object that a request carries. Raises WrongRequestError."""
    try:
        text = request.body.decode()
        end_of(text, 0, VALUES_MAX, NESTING_MAX)
        fields: object = json.loads(text)
    except TooManyValuesError as error:
        raise WrongRequestError(str(error)) from error
    except (ValueError, JsonSyntaxError) as error:
        raise WrongRequestError("the body is not JSON") from error
    if not isinstance(fields, dict):
        raise WrongRequestError("the body is not JSON object")
    return cast("Fields", fields)  # JSON has no other keys than text


def text_in(fields: Fields, name: str) -> str:
    """Return a text. Raises WrongRequestError."""
    value = fields.get(name)
    if not isinstance(value, str):
        raise WrongRequestError(f"{name} is missing or not text")
    return _checked(name, value)


def id_of(fields: Fields) -> int:
    """Return the member ID. Raises WrongRequestError."""
    try:
        number = int(text_in(fields, "id"), 16)
    except ValueError as error:
        raise WrongRequestError("id is not a hexadecimal number") from error
    if not 0 <= number < 1 << 64:
        raise WrongRequestError("id has more than 64 bits")
    return number


def urls_of(fields: Fields) -> tuple[str, ...]:
    """Return the peer URLs, at least one. Raises WrongRequestError."""
    value = fields.get("peerURLs")
    if not isinstance(value, list) or not value:
        raise WrongRequestError("peerURLs is missing or not a list")
    urls = cast("list[object]", value)  # of JSON, as above
    if not all(isinstance(url, str) for url in urls):
        raise WrongRequestError("peerURLs is not a list of text")
    return tuple(_checked("peerURLs", str(url)) for url in urls)


def _checked(name: str, text: str) -> str:
    """Return a text that UTF-8, protobuf and C strings can hold; JSON can spell others."""
    if _NO_CHARACTER.search(text):
        raise WrongRequestError(f"{name} has a NUL, or half of a surrogate pair")
    return text
