"""`trine quota`: sets, lists and removes the limits on prefixes and resources.

Rule: a change is requested once, from the first endpoint that answers.
"""

import sys
import time
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any, Final

import click
from google.protobuf.message import Message

from core.quotas.limits import prefix_fault, size_fault, size_text
from net.pb import quota_pb2 as pb
from server.cli.client import access_of, access_options
from server.cli.examining import waiting
from server.client.calls import Access, CallError, call, reachable
from server.output import json_text, say, table, tell

COLUMNS: Final = ("PREFIX", "LIMIT", "USED", "USED %", "KEYS", "REFUSED", "SET BY")
COUNT_S_MAX: Final = 120.0
LOOK_S: Final = 0.2

_EACH_RESOURCE: Final = click.option(
    "--each-resource",
    is_flag=True,
    help="In place of PREFIX: each resource of Kubernetes by itself, except leases, nodes and "
    "namespaces.",
)


@click.group()
def quota() -> None:
    """Limit the size of the keys below a prefix, or of each resource.

    At a limit Trine refuses new keys below that prefix, and updates that add more than 1 KiB. All
    other writes go on, no alarm is raised, and the refusal ends once keys are deleted.
    """


@quota.command("set")
@click.argument("words", nargs=-1, metavar="[PREFIX] SIZE")
@_EACH_RESOURCE
@access_options
def set_limit(words: tuple[str, ...], each_resource: bool, **options: Any) -> None:
    """Set a limit for the whole cluster. It overrides one in the members' configuration.

    SIZE is a size (500MiB), a share of the quota (40%), or unlimited. Old versions do not count.

    \b
      trine quota set /registry/example.com/widgets/ 500MiB
      trine quota set --each-resource 40%
    """  # click's mark of a paragraph that it must not wrap
    if len(words) != (1 if each_resource else 2):
        raise click.UsageError("give PREFIX and SIZE, or --each-resource and SIZE.")
    prefix, size = _prefix(words[:-1], each_resource), words[-1]
    if fault := size_fault(size):
        raise click.UsageError(f'"{size}" is not a size: {fault}.')
    request = pb.SetLimitRequest(prefix=prefix, each_resource=each_resource, size=size)
    with _reporting("set"):
        answer = _ask(access_of(**options), "SetLimit", request)
    if (limit := _found(answer, prefix)) is not None:
        say(_described(limit, answer))


@quota.command("list")
@access_options
@click.option(
    "-w",
    "--write-out",
    type=click.Choice(["table", "json"]),
    default="table",
    show_default=True,
    help="Output format.",
)
def list_limits(write_out: str, **options: Any) -> None:
    """List the limits that a member enforces, with their use. trine top shows all resources."""
    with _reporting("list"):
        answer = _ask(access_of(**options), "ListLimits", pb.ListLimitsRequest())
    if write_out == "json":
        names = [field.name for field in pb.Limit.DESCRIPTOR.fields]
        limits = [{name: getattr(each, name) for name in names} for each in answer.limits]
        whole = {"quota_bytes": answer.quota_bytes, "is_complete": answer.is_complete}
        click.echo(json_text({**whole, "limits": limits}))
    elif answer.limits:
        click.echo(table(COLUMNS, [_row(each) for each in answer.limits]))
    else:
        click.echo("No limits are set. To set one: trine quota set --each-resource 40%")


@quota.command()
@click.argument("words", nargs=-1, metavar="[PREFIX]")
@_EACH_RESOURCE
@access_options
def remove(words: tuple[str, ...], each_resource: bool, **options: Any) -> None:
    """Remove a limit that trine quota set has set. One in the configuration then applies again."""
    if len(words) != (0 if each_resource else 1):
        raise click.UsageError("give PREFIX or --each-resource.")
    prefix = _prefix(words, each_resource)
    request = pb.RemoveLimitRequest(prefix=prefix, each_resource=each_resource)
    with _reporting("remove"):
        answer = _ask(access_of(**options), "RemoveLimit", request)
    say(f"Removed the limit on {prefix or 'each resource'}.")
    if (limit := _found(answer, prefix)) is not None:
        say(f"That of the member's configuration applies again. {_described(limit, answer)}")


def _prefix(words: tuple[str, ...], each_resource: bool) -> str:
    if each_resource:
        return ""
    if fault := prefix_fault(words[0]):
        raise click.UsageError(f"{fault}.")
    return words[0]


@contextmanager
def _reporting(verb: str) -> Generator[None]:
    try:
        yield
    except CallError as fault:
        tell(f"quota {verb}", str(fault))
        sys.exit(1)


def _ask(access: Access, method: str, request: Message) -> pb.LimitsResponse:
    """Send a request; return the limits once the member has counted their use. Raises CallError."""
    endpoint, _ = reachable(access)

    def send(name: str, message: bytes) -> pb.LimitsResponse:
        path = f"/trinepb.Quota/{name}"
        return call(access, endpoint, path, message, pb.LimitsResponse.FromString)

    answer, ends_s = send(method, request.SerializeToString()), time.monotonic() + COUNT_S_MAX
    with waiting("counting keys"):
        while not answer.is_complete and time.monotonic() < ends_s:
            time.sleep(LOOK_S)
            try:
                answer = send("ListLimits", b"")
            except CallError as fault:  # The request itself has succeeded.
                tell("quota", str(fault))
                break
    if not answer.is_complete:
        tell("quota", "the member still counts its keys, so the figures may be too low.")
    return answer


def _found(answer: pb.LimitsResponse, prefix: str) -> pb.Limit | None:
    """Return the limit on a prefix; with an empty one, that on each resource."""
    named = {"" if each.each_resource else each.prefix: each for each in answer.limits}
    return named.get(prefix)


def _described(limit: pb.Limit, answer: pb.LimitsResponse) -> str:
    subject = "Each resource" if limit.each_resource else limit.prefix
    if not limit.limit_bytes:
        return f"{subject} is unlimited."
    sentences = [f"{subject} is limited to {_size(limit)}."]
    holder = f"The largest, {limit.prefix}," if limit.each_resource else "It"
    if limit.keys:
        sentences.append(f"{holder} holds {size_text(limit.used_bytes)}.")
    elif not limit.each_resource:
        sentences.append("No key begins with it yet.")
    if limit.used_bytes >= limit.limit_bytes:
        sentences.append("New keys below it are refused from now on.")
    if limit.limit_bytes >= answer.quota_bytes:
        sentences.append(f"The quota of {size_text(answer.quota_bytes)} is reached first.")
    return " ".join(sentences)


def _row(limit: pb.Limit) -> list[str]:
    name, source = limit.prefix, "trine quota" if limit.is_replicated else "configuration"
    if limit.each_resource:
        name = f"each resource; largest: {name}" if name else "each resource"
    if not limit.limit_bytes:
        return [name, limit.size, "-", "-", "-", "-", source]
    share = f"{100 * limit.used_bytes // limit.limit_bytes}%"
    figures = size_text(limit.used_bytes), share, str(limit.keys), str(limit.refused)
    return [name, _size(limit), *figures, source]


def _size(limit: pb.Limit) -> str:
    text = size_text(limit.limit_bytes)
    return f"{text} ({limit.size} of the quota)" if limit.size.endswith("%") else text
