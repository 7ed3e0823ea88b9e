"""`trine compact`: frees old versions, of all keys or as far as one key needs it.

Rule: it only sends etcd's Compact. Deleting the rows of one key, as operators of kine do, leaves
holes in the history that no watcher is told of. So `--key` chooses the revision, and the history of
all keys up to there goes.
"""

import os
import sys
import time
from functools import partial
from typing import Final

import attrs
import click

from core.model.keys import prefix_end
from net.pb import doctor_pb2, rpc_pb2
from net.store.escaping import printable
from server.cli.client import access_of, access_options
from server.cli.examining import examine, examine_all, waiting
from server.client.calls import Access, CallError, call
from server.configuration.memory import size_text
from server.doctor.facts import Facts
from server.doctor.wording import counted
from server.output import tell

WORK_S: Final = 600
"""Added to the timeout of requests whose work grows with the store."""


@click.command()
@click.option("--key", "name", metavar="KEY", help="Compact only as far as this key needs it.")
@click.option("--prefix", is_flag=True, help="Take --key as a prefix of keys.")
@click.option(
    "--keep",
    type=click.IntRange(min=0),
    default=0,
    metavar="REVISIONS",
    help="Keep the history of this many newest revisions.",
)
@click.option("--dry-run", is_flag=True, help="Only say what would be done.")
@click.option("--force", is_flag=True, help="Do not wait for watchers that are behind.")
@partial(access_options, key_flag="--cert-key")
def compact(
    name: str | None,
    prefix: bool,
    keep: int,
    dry_run: bool,
    force: bool,
    endpoints: str,
    cacert: str | None,
    cert: str | None,
    key: str | None,
    command_timeout: float,
) -> None:
    """Free old versions of keys, while the cluster runs. No current value changes.

    A compaction is for all keys: with --key, the others lose their history up to the same revision.
    Clients that ask for an older revision afterwards are told that it is compacted, and list again.
    """
    if (cert is None) != (key is None):
        raise click.UsageError(
            "--cert and --cert-key belong together: give both. Here --key is a key of the store."
        )
    if name == "" or (prefix and name is None):
        raise click.UsageError("--key is empty: name a key, or give neither --key nor --prefix.")
    access = access_of(
        endpoints=endpoints, cacert=cacert, cert=cert, key=key, command_timeout=command_timeout
    )
    try:
        endpoint, facts = _voter(access)
        revision = facts.revision - keep
        if name is not None:
            revision = min(revision, _needed_revision(access, endpoint, name, is_prefix=prefix))
        compacted = facts.revision - facts.uncompacted_revisions
        if revision <= compacted:
            click.echo(f"Nothing to compact: the history begins at revision {compacted:,}.")
        elif dry_run:
            click.echo(f"Would compact all keys up to revision {revision:,} of {facts.revision:,}.")
        else:
            if not force:
                _await_watchers(access, endpoint, facts)
            _compact(access, endpoint, revision, facts)
    except CallError as fault:
        tell("compact", printable(str(fault)))
        sys.exit(1)


def _voter(access: Access) -> tuple[str, Facts]:
    """Return an endpoint that can compact, with its facts. Raises CallError."""
    answers = examine_all(access)
    if not answers.facts:
        raise CallError("; ".join(answers.faults))
    if len({each.cluster for each in answers.facts.values()}) > 1:
        raise CallError("the endpoints belong to different clusters: name those of one.")
    facts = answers.facts[answers.best]
    if not facts.leader:
        raise CallError("the cluster has no leader, so nothing was compacted: run trine doctor.")
    return answers.best, facts


def _needed_revision(access: Access, endpoint: str, name: str, *, is_prefix: bool) -> int:
    """Print a key's history; return the revision that frees it. Raises CallError."""
    key = os.fsencode(name)
    request = doctor_pb2.CountHistoryRequest(
        key=key, range_end=prefix_end(key) if is_prefix else b""
    )
    with waiting("counting versions"):
        found = call(_patient(access), endpoint, "/trinepb.Doctor/CountHistory",
                     request.SerializeToString(),
                     doctor_pb2.CountHistoryResponse.FromString)  # fmt: skip
    if not (found.keys or found.old_versions):
        hint = "" if is_prefix else " For all keys that begin so, add --prefix."
        raise CallError(f'no key or old version matches "{name}", so nothing was compacted.{hint}')
    keys, versions = counted(found.keys, "key"), counted(found.old_versions, "old version")
    click.echo(f"{printable(name)}: {keys}, {versions}.")
    return found.freed_at


def _await_watchers(access: Access, endpoint: str, facts: Facts) -> None:
    """Wait until each member's watchers have caught up once. Raises CallError."""
    ends_s = time.monotonic() + access.timeout_s
    behind = {each.id for each in facts.reports if each.slow_watchers}
    with waiting("waiting for watchers that are behind"):
        while behind and time.monotonic() < ends_s:
            behind &= {each.id for each in examine(access, endpoint).reports if each.slow_watchers}
    if behind:
        raise CallError(
            f"watchers of {', '.join(sorted(map(facts.label_of, behind)))} still read the history, "
            "so nothing was compacted. Try again, or cancel them with --force."
        )


def _compact(access: Access, endpoint: str, revision: int, before: Facts) -> None:
    request = rpc_pb2.CompactionRequest(revision=revision, physical=True).SerializeToString()
    with waiting("freeing old versions"):
        call(_patient(access), endpoint, "KV/Compact", request, bytes)
    click.echo(f"Compacted all keys up to revision {revision:,} of {before.revision:,}.")
    after = examine(access, endpoint)
    click.echo(f"The data took {size_text(before.used_bytes)}, now {size_text(after.used_bytes)}.")
    if any(each.kind == "NOSPACE" for each in after.alarms):
        click.echo("The alarm NOSPACE still refuses writes. To clear it, run etcdctl alarm disarm.")


def _patient(access: Access) -> Access:
    return attrs.evolve(access, timeout_s=access.timeout_s + WORK_S)
