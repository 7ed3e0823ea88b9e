"""The commands `put`, `get`, `del` and `watch`: from their words to a request.

Rule: all arguments are checked before anything is sent. Keys and values are the bytes of the
arguments, in whatever encoding.
"""

import os
import time
from collections.abc import Callable
from typing import Any, Final, TypeVar

import attrs
import click

from net.pb import rpc_pb2 as pb
from server.cli.kv import failover
from server.cli.kv.endings import CommandError, Exit
from server.cli.kv.formats import YAML
from server.cli.kv.options import (
    AFTER_DASHES,
    EtcdctlCommand,
    access_from,
    format_of,
    global_flag,
    int64,
    lease_of,
    one_of,
    range_of,
    shared_options,
    show_secrets_option,
)
from server.cli.kv.streams import Output, exit_with_reader, note, read_value
from server.cli.kv.watching import Watch

RANGE_DELAY_S: Final = 2.0
"""As in etcdctl: `del KEY VALUE` is an easy mistake, and deletes all keys between the two."""

_REQUEST_BYTES_MAX: Final = 2 << 20
_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])
_RANGE = pb.RangeRequest
_ORDERS: Final = {"": _RANGE.NONE, "ASCEND": _RANGE.ASCEND, "DESCEND": _RANGE.DESCEND}
_TARGETS: Final = {
    "": _RANGE.KEY,
    "CREATE": _RANGE.CREATE,
    "KEY": _RANGE.KEY,
    "MODIFY": _RANGE.MOD,
    "VALUE": _RANGE.VALUE,
    "VERSION": _RANGE.VERSION,
}

_keys = click.argument("words", nargs=-1, metavar="KEY [RANGE_END]")
_prefix = click.option("--prefix", is_flag=True, help="All keys that begin with KEY.")
_from_key = click.option("--from-key", is_flag=True, help="All keys from KEY on, in byte order.")


def _number(flag: str, text: str) -> Callable[[_COMMAND], _COMMAND]:
    return click.option(flag, type=int64, default="0", metavar="N", help=text)


@click.command(cls=EtcdctlCommand)
@click.argument("words", nargs=-1, metavar="KEY [VALUE]")
@click.option("--lease", default="0", metavar="ID", help="Attach the key to a lease (hexadecimal).")
@click.option("--prev-kv", is_flag=True, help="Print the key and value that were replaced.")
@click.option("--ignore-value", is_flag=True, help="Keep the current value.")
@click.option("--ignore-lease", is_flag=True, help="Keep the current lease.")
@global_flag(
    "--max-request-bytes",
    type=click.IntRange(0, (1 << 31) - 1),
    default=_REQUEST_BYTES_MAX,
    metavar="N",
    help="Send no larger request. Members have a limit of their own.",
)
@shared_options
def put(
    words: tuple[str, ...],
    lease: str,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
    max_request_bytes: int,
    **shared: Any,
) -> None:
    """Store a value under a key. Without VALUE it is read from standard input.

    A key or value that begins with a dash goes after --. A write that may have been applied is
    never sent again.
    """
    if len(words) not in (1, 2):
        raise click.UsageError(
            f"give a key and a value, not {len(words)} arguments; quote a value that has spaces"
        )
    if ignore_value and len(words) == 2:
        raise click.UsageError("a value and --ignore-value exclude each other: choose one")
    request = pb.PutRequest(
        key=os.fsencode(words[0]),
        lease=lease_of(lease),
        prev_kv=prev_kv,
        ignore_value=ignore_value,
        ignore_lease=ignore_lease,
    )
    shown, access, output = format_of(shared), access_from(shared), Output()
    size_bytes_max = max_request_bytes or _REQUEST_BYTES_MAX
    if not ignore_value:
        request.value = os.fsencode(words[1]) if len(words) == 2 else read_value(size_bytes_max)
    encoded = request.SerializeToString()
    if len(encoded) > size_bytes_max:
        raise CommandError(
            Exit.ERROR,
            f"the request is larger than {size_bytes_max:,} bytes, and was not sent: split the "
            "value, or raise --max-request-bytes here and on the members",
        )
    output.show(shown.pieces(failover.write(access, "KV/Put", encoded, pb.PutResponse.FromString)))


@click.command(cls=EtcdctlCommand)
@_keys
@_prefix
@_from_key
@_number("--rev", "Read as of this revision.")
@_number("--limit", "Print at most this many keys.")
@click.option("--keys-only", is_flag=True, help="Leave the values out.")
@click.option("--print-value-only", is_flag=True, help="Leave the keys out.")
@click.option("--count-only", is_flag=True, help="Only count the keys.")
@click.option("--sort-by", default="", help="KEY, CREATE, MODIFY, VERSION or VALUE.")
@click.option("--order", default="", help="ASCEND or DESCEND.")
@click.option(
    "--consistency",
    default="l",
    help="l: linearizable, the default. s: serializable; works without a quorum, may be stale.",
)
@_number("--min-create-rev", "Only keys created at this revision or later.")
@_number("--max-create-rev", "Only keys created at this revision or earlier.")
@_number("--min-mod-rev", "Only keys last changed at this revision or later.")
@_number("--max-mod-rev", "Only keys last changed at this revision or earlier.")
@show_secrets_option
@shared_options
def get(words: tuple[str, ...], print_value_only: bool, **flags: Any) -> None:
    """Print a key and its value, or all keys from KEY up to, but without, RANGE_END.

    A terminal gets escapes for binary data and control characters; a pipe or a file gets the exact
    bytes. A key that does not exist prints nothing, and is no error. With -w yaml the objects of
    Kubernetes are printed as kubectl prints them, without the values of Secrets.
    """
    request = _range_request(words, flags)
    shown = attrs.evolve(
        format_of(flags), is_value_only=print_value_only, is_count_only=request.count_only
    )
    if print_value_only and shown.name not in ("simple", YAML):
        raise click.UsageError("--print-value-only is only for --write-out=simple or yaml")
    output = Output()
    answer = failover.read(
        access_from(flags),
        "KV/Range",
        request.SerializeToString(),
        pb.RangeResponse.FromString,
        needs_leader=not request.serializable,
    )
    output.show(shown.pieces(answer))


def _range_request(words: tuple[str, ...], flags: dict[str, Any]) -> pb.RangeRequest:
    key, range_end = range_of(words, prefix=flags["prefix"], from_key=flags["from_key"])
    if flags["keys_only"] and flags["count_only"]:
        raise click.UsageError("--keys-only and --count-only exclude each other: choose one")
    for kind in ("create", "mod"):
        if flags[f"min_{kind}_rev"] > flags[f"max_{kind}_rev"] > 0:
            sentence = f"--min-{kind}-rev is above --max-{kind}-rev, so no key can match"
            raise CommandError(Exit.BAD_FEATURE, sentence)
    target = one_of("--sort-by", flags["sort_by"].upper(), _TARGETS)
    order = one_of("--order", flags["order"].upper(), _ORDERS)
    return pb.RangeRequest(
        key=key,
        range_end=range_end,
        limit=flags["limit"],
        revision=max(flags["rev"], 0),
        # Keys ascend anyway, and etcd reads the whole range before it sorts and limits.
        sort_order=_RANGE.NONE if (target, order) == (_RANGE.KEY, _RANGE.ASCEND) else order,
        sort_target=target,
        serializable=one_of("--consistency", flags["consistency"], {"l": False, "s": True}),
        keys_only=flags["keys_only"],
        count_only=flags["count_only"],
        min_create_revision=max(flags["min_create_rev"], 0),
        max_create_revision=max(flags["max_create_rev"], 0),
        min_mod_revision=max(flags["min_mod_rev"], 0),
        max_mod_revision=max(flags["max_mod_rev"], 0),
    )


@click.command("del", cls=EtcdctlCommand)
@_keys
@_prefix
@_from_key
@click.option("--prev-kv", is_flag=True, help="Print the keys and values that were deleted.")
@click.option("--range", "is_range", is_flag=True, help="Delete up to RANGE_END without a pause.")
@shared_options
def del_(
    words: tuple[str, ...],
    prefix: bool,
    from_key: bool,
    prev_kv: bool,
    is_range: bool,
    **shared: Any,
) -> None:
    """Delete a key, or all keys from KEY up to, but without, RANGE_END; print how many.

    A deletion that may have been applied is never sent again.
    """
    key, range_end = range_of(words, prefix=prefix, from_key=from_key)
    shown, access, output = format_of(shared), access_from(shared), Output()
    if len(words) == 2 and not is_range:
        note(
            f'deleting all keys from "{words[0]}" up to "{words[1]}" in {RANGE_DELAY_S:.0f} s: '
            "Ctrl-C cancels, --range skips this pause"
        )
        time.sleep(RANGE_DELAY_S)
    request = pb.DeleteRangeRequest(key=key, range_end=range_end, prev_kv=prev_kv)
    answer = failover.write(
        access, "KV/DeleteRange", request.SerializeToString(), pb.DeleteRangeResponse.FromString
    )
    output.show(shown.pieces(answer))


@click.command(cls=EtcdctlCommand)
@_keys
@_prefix
@_number("--rev", "Begin with the changes of this revision, not with the next one.")
@click.option("--prev-kv", is_flag=True, help="Print the key and value before each change too.")
@click.option("--progress-notify", is_flag=True, help="Print the revision while nothing changes.")
@show_secrets_option
@shared_options
def watch(
    words: tuple[str, ...],
    prefix: bool,
    rev: int,
    prev_kv: bool,
    progress_notify: bool,
    **shared: Any,
) -> None:
    """Print the changes of a key or a range as they happen, until Ctrl-C.

    If its member stops, the watch resumes there or on another endpoint, and neither loses nor
    repeats an event. It ends if a revision that it needs was compacted. Without arguments it reads
    ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END.
    """
    key, range_end = range_of(_watched(words), prefix=prefix, from_key=False)
    wanted = pb.WatchCreateRequest(
        key=key,
        range_end=range_end,
        start_revision=rev,
        prev_kv=prev_kv,
        progress_notify=progress_notify,
    )
    shown, access, output = format_of(shared), access_from(shared, pings=True), Output()
    exit_with_reader()
    Watch(access, wanted, lambda response: output.show(shown.pieces(response)), note).run()


def _watched(words: tuple[str, ...]) -> tuple[str, ...]:
    """Return KEY [RANGE_END] of a watch. Raises click.UsageError."""
    key, range_end = (os.environ.get(f"ETCDCTL_WATCH_{name}") for name in ("KEY", "RANGE_END"))
    after_dashes: int = click.get_current_context().meta[AFTER_DASHES]
    if after_dashes and (key or len(words) > after_dashes):
        raise click.UsageError(
            "running a command for each event is not supported: pipe the output into it"
        )
    if words or not key:
        return words
    return (key, range_end) if range_end else (key,)
