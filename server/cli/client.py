"""The options with which a command reaches members.

Rule: options and environment variables are etcdctl's, so that a shell set up for etcdctl works
(ETCDCTL_ENDPOINTS, ETCDCTL_CACERT, ...).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeVar

import click

from net.observe import duration
from server.client.calls import (
    Access,
)

_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])


class _Duration(click.ParamType[float]):
    """A duration in Go's spelling, as seconds."""

    name = "DURATION"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        """Return the seconds; fails with what to write."""
        ns = duration.parse(str(value))
        if ns is None or ns <= 0:
            fault = "a duration" if ns is None else "above zero"
            self.fail(f'"{value}" is not {fault}: write 5s, 500ms or 1m30s.', param, ctx)
        return ns / duration.SECOND_NS


DURATION: Final = _Duration()


def _note(context: click.Context, option: click.Parameter, value: str | None) -> None:
    """Keep the value of an option for `access_of`, so that commands need no argument for it."""
    context.meta[f"{__name__}.{option.name}"] = value


_LOGIN_OPTIONS: Final = (
    click.option(
        "--user",
        default=None,
        envvar="ETCDCTL_USER",
        show_envvar=True,
        expose_value=False,
        callback=_note,
        help="User to log in as: NAME:PASSWORD, or NAME to be asked for the password.",
    ),
    click.option(
        "--password",
        default=None,
        envvar="ETCDCTL_PASSWORD",
        show_envvar=True,
        expose_value=False,
        callback=_note,
        help="Password of --user, which then is the name alone.",
    ),
)


def access_options(command: _COMMAND, key_flag: str = "--key") -> _COMMAND:
    """Add the options for endpoints, certificates, timeout and user; `access_of` reads them."""
    endpoints = click.option(
        "--endpoints",
        default="127.0.0.1:2379",
        show_default=True,
        envvar="ETCDCTL_ENDPOINTS",
        show_envvar=True,
        help="Members to ask, comma-separated: host:port, http://, https:// or unix:// URLs.",
    )
    return endpoints(connection_options(command, key_flag))


def connection_options(command: _COMMAND, key_flag: str = "--key") -> _COMMAND:
    """Add the same options without the endpoints."""
    path = click.Path(exists=True, dir_okay=False, readable=True)
    options = (
        click.option(
            "--cacert",
            type=path,
            default=None,
            envvar="ETCDCTL_CACERT",
            show_envvar=True,
            help="Certificate authorities of the servers (PEM).",
        ),
        click.option(
            "--cert",
            type=path,
            default=None,
            envvar="ETCDCTL_CERT",
            show_envvar=True,
            help="Client certificate (PEM).",
        ),
        click.option(
            key_flag,
            "key",
            type=path,
            default=None,
            envvar="ETCDCTL_KEY",
            show_envvar=True,
            help="Private key of --cert (PEM).",
        ),
        click.option(
            "--command-timeout",
            type=DURATION,
            default="5s",
            show_default=True,
            envvar="ETCDCTL_COMMAND_TIMEOUT",
            show_envvar=True,
            help="Timeout of each request.",
        ),
        *_LOGIN_OPTIONS,
    )
    for option in reversed(options):
        command = option(command)
    return command


def access_of(
    *,
    endpoints: str,
    cacert: str | None,
    cert: str | None,
    key: str | None,
    command_timeout: float,
) -> Access:
    """Return what the options say. Raises click.UsageError if they contradict each other."""
    listed = tuple(part.strip() for part in endpoints.split(",") if part.strip())
    if not listed:
        raise click.UsageError("--endpoints is empty: write for example 127.0.0.1:2379.")
    if (cert is None) != (key is None):
        raise click.UsageError("--cert and --key belong together: give both.")
    login = _login()
    for flag, texts in (("--endpoints", listed), ("--user or --password", login or ())):
        if any("\ud800" <= char <= "\udfff" for text in texts for char in text):
            raise click.UsageError(f"{flag} is not UTF-8, which gRPC requires.")
    return Access(listed, cacert, cert, key, command_timeout, login)


def _login() -> tuple[str, str] | None:
    """Return the name and password of the options, as etcdctl reads them."""
    context = click.get_current_context(silent=True)
    noted = {} if context is None else context.meta
    user, password = (noted.get(f"{__name__}.{option}") for option in ("user", "password"))
    if not user:
        return None
    if password is not None:
        return user, password
    name, colon, password = user.partition(":")
    return name, password if colon else click.prompt("Password", hide_input=True, err=True)
