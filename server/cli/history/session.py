"""What the four commands share: options, the scope of their words, the past, and errors.

Rule: the member alone is enough. Without its times or without the archive a command goes on, and
says on standard error what it therefore does not know.
"""

import os
import sys
import time
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from datetime import datetime
from typing import Any, Final, NoReturn, TypeVar

import attrs
import click
from rich.status import Status

from core.model import errors
from net.encryption.keys import KeyMissing
from net.pb import history_pb2
from server.archive.catalogue import ChangesFile
from server.cli.backup_options import archive_options, open_archive
from server.cli.client import access_of, access_options
from server.cli.examining import waiting
from server.cli.history.live import LiveCluster
from server.cli.history.wording import period_text, safe
from server.cli.kv.endings import advice_for
from server.cli.times import ms_of, parse_time, time_text
from server.client.calls import CallError
from server.destinations.errors import BackupError, reason_of
from server.history import scopes
from server.history.archived import ArchivedSource, own_stretches
from server.history.changes import CompactedError, Keys, Past, Source
from server.history.cluster import MemberSource
from server.history.marks import EXACT_MS, Marks
from server.history.names import DEFINITIONS, Layout, bytes_of, text_of
from server.history.scopes import NamingError, Scope
from server.history.undoing import Since, UndoError
from server.output import tell

READS_MAX: Final = 3
"""How often a read begins again because a compaction has overtaken it."""
_ELSEWHERE: Final = (
    "If each member has its own backup directory, run this on the machine of the one that writes "
    "the archive: trine doctor names it"
)
_KEEPALIVE_S: Final = (10.0, 20.0)
_ACCESS: Final = ("endpoints", "cacert", "cert", "key", "command_timeout")
_OWN: Final = (
    "words", "namespace", "prefix", "plain", "etcd_prefix", "since", "since_revision", "until",
    "until_revision", "to", "to_revision", "yes", "dry_run", "selector", "release", "exclude",
    "restart_controllers", "controllers_restarted", "key_by_key", "keys_in_use", "wait",
    "check_after", "delete_newer",
)  # fmt: skip
_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])
_RESULT = TypeVar("_RESULT")


def scope_options(command: _COMMAND) -> _COMMAND:
    """Add the options for what, since when, and from where; `session` reads them."""
    times = 'Such as "10m ago", 14:03 or 2026-12-26T14:03:00Z.'
    return moment_options("since", times, "what happened after this revision")(
        naming_options(command)
    )


def moment_options(name: str, of_time: str, of_revision: str) -> Callable[[_COMMAND], _COMMAND]:
    """Return what adds `--NAME TIME` and `--NAME-revision N`, with these help texts."""

    def add(command: _COMMAND) -> _COMMAND:
        command = click.option(
            f"--{name}-revision",
            type=click.IntRange(0, (1 << 63) - 2),
            metavar="N",
            help=f"Instead of a time: {of_revision}.",
        )(command)
        return click.option(f"--{name}", metavar="TIME", help=of_time)(command)

    return add


def naming_options(command: _COMMAND) -> _COMMAND:
    """Add the options for what, and from where."""
    options = (
        click.argument("words", nargs=-1, metavar="[WHAT]"),
        click.option(
            "-n", "--namespace", metavar="NAME", help="Namespace of WHAT; alone, all that is in it."
        ),
        click.option("--prefix", is_flag=True, help="WHAT is the beginning of keys."),
        click.option(
            "--plain", is_flag=True, help="WHAT is a key, though it looks like an object."
        ),
        click.option(
            "--etcd-prefix",
            default="/registry",
            show_default=True,
            metavar="PREFIX",
            help="As given to kube-apiserver.",
        ),
    )
    command = access_options(archive_options(command))
    for option in reversed(options):
        command = option(command)
    return command


@contextmanager
def session(command: str, options: Mapping[str, Any]) -> Generator["Session"]:
    """Yield a session; end the command with a sentence if the block fails."""
    _check(options)
    access = access_of(**{name: options[name] for name in _ACCESS})
    try:
        with closing(LiveCluster(attrs.evolve(access, keepalive_s=_KEEPALIVE_S))) as cluster:
            yield Session(command, cluster, options)
    except NamingError as fault:
        raise click.UsageError(safe(f"{fault}.")) from fault
    except CallError as fault:
        fail(command, advice_for(str(fault)))
    except UndoError as fault:
        fail(command, str(fault))
    except CompactedError:
        fail(command, "a compaction has removed the revisions that were being read: try again")
    except BrokenPipeError:
        raise
    except (BackupError, KeyMissing, OSError) as fault:
        advice = "To read the member alone, give --backup-dir ''"
        fail(command, f"cannot read the archive: {reason_of(fault)}. {advice}")


def fail(command: str, sentence: str) -> NoReturn:
    """End a command with exit code 1."""
    tell(command, safe(sentence if sentence.endswith((".", "?")) else f"{sentence}."))
    sys.exit(1)


def _check(options: Mapping[str, Any]) -> None:
    """Refuse what is wrong whatever the cluster has. Raises click.UsageError."""
    words = options["words"]
    for name in (each for each in ("since", "until", "to") if options.get(each) is not None):
        if options[f"{name}_revision"] is not None:
            raise click.UsageError(
                f"--{name} and --{name}-revision exclude each other: choose one."
            )
        _time_ms(name, options[name], time.time_ns() // 1_000_000)
    if words and options.get("release") is not None:
        raise click.UsageError("--release names the objects: give only its namespace, with -n.")
    if len(words) > 2:
        raise click.UsageError(f"name one object, resource or key, not {len(words)} words.")
    is_key = options["prefix"] or options["plain"] or (words and words[0].startswith("/"))
    if is_key and (len(words) != 1 or options["namespace"] is not None):
        raise click.UsageError("name one key or prefix, without --namespace.")
    if words and not words[0] and not options["prefix"]:
        raise click.UsageError("a key cannot be empty; to name all keys write: '' --prefix")


def _time_ms(name: str, text: str, now_ms: int) -> int:
    try:
        return ms_of(parse_time(text, datetime.fromtimestamp(now_ms / 1000)))
    except ValueError as fault:
        raise click.UsageError(f"--{name}: {fault}.") from fault


class Session:
    """One command's view of a cluster. Its methods raise what `session` reports."""

    def __init__(self, command: str, cluster: LiveCluster, options: Mapping[str, Any]) -> None:
        self.cluster = cluster
        self.hint = ""
        """What to add if nothing is found: the words may be misspelt."""
        self._command = command
        self._options = options
        self._layout = Layout.under(options["etcd_prefix"])
        self._warned: set[str] = set()
        self._has_archive = False
        self._status: Status | None = None

    def warn(self, sentence: str) -> None:
        """Print a sentence to standard error, once."""
        if sentence not in self._warned:
            self._warned.add(sentence)
            tell(self._command, safe(sentence))

    def scope(self) -> Scope:
        """Return what the words name; all keys without any."""
        options, layout = self._options, self._layout
        words: Sequence[str] = options["words"]
        namespace: str | None = options["namespace"]
        key = bytes_of(words[0]) if words else b""
        if (release := options.get("release")) is not None:
            return Scope(
                layout, f"the release {namespace or 'default'}/{release}", Keys.under(layout.root)
            )
        if not words and namespace is not None:
            return scopes.of_namespace(layout, namespace)
        if options["prefix"] or not words:
            return scopes.of_prefix(layout, key)
        may_be_key = len(words) == 1 and namespace is None
        if options["plain"] or key.startswith(b"/") or (may_be_key and self._was_written(key)):
            if key.endswith(b"/"):
                self.hint = " For all keys that begin so, add --prefix."
            return scopes.of_key(layout, key)
        scope = scopes.of_words(layout, words, namespace, self._definitions)
        if scope is not None:
            self.hint = f" Its key is {text_of(scope.anchor)}." if scope.anchor else ""
            return scope
        if not may_be_key:
            raise NamingError(scopes.spelling_hint(words[0]).removesuffix("."))
        self.hint = f" {scopes.spelling_hint(words[0])}"
        return scopes.of_key(layout, key)

    def since(self) -> Since | None:
        """Return where the user begins; None if nowhere. "10m ago" is by the member's clock."""
        return self.moment("since")

    def moment(self, name: str) -> Since | None:
        """Return what the user gave to a pair of `moment_options`; None if nothing."""
        text, revision = self._options[name], self._options[f"{name}_revision"]
        if text is None:
            return None if revision is None else Since(revision)
        now_ms = self._times().now_ms or time.time_ns() // 1_000_000
        time_ms = _time_ms(name, text, now_ms)
        if time_ms > now_ms + EXACT_MS:
            raise click.UsageError(f"--{name}: {time_text(time_ms)} is in the future.")
        return Since(None, time_ms, text)

    def read(self, scope: Scope, use: Callable[[Past], _RESULT]) -> tuple[Past, _RESULT]:
        """Return the past, and what a function makes of it. After a compaction it begins again."""
        with waiting("reading the history") as status:
            self._status = status
            for _ in range(READS_MAX - 1):
                past = self.past(scope)
                try:
                    return past, use(past)
                except CompactedError:
                    continue
            past = self.past(scope)
            return past, use(past)

    def past(self, scope: Scope) -> Past:
        """Return the member's history, joined with the archive if there is one."""
        probe = scope.anchor or scope.keys.key
        self.cluster.read(probe, b"", 1)
        archived = self._archived(probe)
        return Past(self._member(probe), archived)

    def warn_of_limits(self, past: Past, since: Since | None, after: int, last: int) -> None:
        """Say what is not known of the revisions that were asked for."""
        asked = None if since is None else since.revision_in(past)
        if asked is not None and asked < past.first:
            self.warn(self.beginning(past))
        elif since is not None and after < last and since.may_follow(after + 1, past):
            self.warn(f"the revision of that time is not known: revision {after} may be older.")
        for gap in past.gaps(after, last):
            self.warn(
                f"neither the member nor the archive has the revisions {gap.after + 1} to "
                f"{gap.last}: only their sum is known. {_ELSEWHERE}."
            )

    def beginning(self, past: Past) -> str:
        """Return a sentence on how far back the past goes."""
        when = period_text(past.period_of(past.first))
        advice = (
            ""
            if self._has_archive
            else f"; if there is an archive, give --backup-dir. {_ELSEWHERE}"
        )
        return f"the history before revision {past.first} ({when}) is compacted{advice}."

    def _member(self, probe: bytes) -> MemberSource:
        first = self.cluster.oldest_revision(probe)
        last = self.cluster.read(probe, b"", 1).revision
        times = self._times()
        marks = Marks(zip(times.times_ms, times.revisions, strict=False))
        return MemberSource(self.cluster, first, last, marks)

    def _times(self) -> history_pb2.TimesResponse:
        try:
            return self.cluster.times()
        except CallError as fault:
            if fault.is_unimplemented:
                self.warn("this is etcd, or an older release of Trine: it knows no times.")
            elif fault.details == errors.PERMISSION_REFUSED.text:
                self.warn("a member tells only root the times of its revisions.")
            else:
                raise
            return history_pb2.TimesResponse()

    def _archived(self, probe: bytes) -> list[Source]:
        """Return the stretches of the archive that the options name, or else the member does."""
        flags = {name: text for name, text in self._options.items() if name not in _ACCESS + _OWN}
        times = self._times()
        origin = self.cluster.cluster_id, times.lineage if times.now_ms else None
        directory = os.fsdecode(times.backup_dir)
        try:
            archive = open_archive(flags, *origin, self._show_file)
            if archive is None and flags["backup_dir"] is None and os.path.isdir(directory):
                archive = open_archive({**flags, "backup_dir": directory}, *origin, self._show_file)
            stretches = [] if archive is None else archive.stretches()
        except (BackupError, OSError) as fault:
            self._warn_of_archive(fault)
            return []
        if archive is None:
            return []
        own = own_stretches(stretches, self.cluster.read(probe, b"", 1).revision)
        self._has_archive = bool(own)
        if not own and self._options["backup_dir"]:
            self.warn("--backup-dir has no archive of this cluster since its last restore.")
        return [ArchivedSource(archive, each, self._warn_of_archive) for each in own]

    def _show_file(self, file: ChangesFile) -> None:
        if self._status is not None:
            self._status.update(f"reading the archive at {time_text(file.from_ms)}")

    def _warn_of_archive(self, fault: Exception) -> None:
        self.warn(f"cannot read the archive: {reason_of(fault)}.")

    def _was_written(self, key: bytes) -> bool:
        """Whether the member knows this very key, so that the word is no object's name."""
        try:
            return any(True for _ in self._values(Keys(key)))
        except CallError as fault:
            if errors.PERMISSION_REFUSED.text not in str(fault):
                raise
            return False

    def _definitions(self) -> Iterator[bytes]:
        try:
            yield from self._values(Keys.under(self._layout.prefix_of(DEFINITIONS)))
        except CallError as fault:
            if errors.PERMISSION_REFUSED.text not in str(fault):
                raise
            self.warn("this user may not read the definitions of custom resources.")

    def _values(self, keys: Keys) -> Iterator[bytes]:
        """Yield all values that the member has of some keys."""
        member = self._member(keys.key)
        yield from (each.value or b"" for each in member.state(keys, member.first))
        changes = member.changes(keys, member.first, member.last)
        yield from (each.value for each in changes if each.value is not None)
