"""`trine undo`: prints a plan, asks, writes, and checks.

Exit code 0: all that can come back is there. 1: something was refused or deleted again, there was
nothing to undo, or the user said no.
"""

import sys
import time
from collections.abc import Sequence
from typing import Any, Final

import click

from core.model import errors
from net.observe import duration
from net.pb import history_pb2
from server.cli.examining import waiting
from server.cli.history.session import Session, fail, scope_options, session
from server.cli.history.wording import period_text, safe
from server.cli.times import time_text
from server.client.calls import CallError
from server.doctor.wording import counted
from server.history.changes import Past
from server.history.names import Layout
from server.history.planning import Fate, Step
from server.history.restoring import Outcome, lost_again
from server.history.undoing import Basis, Undo, carry_out, prepare
from server.output import say, tell

CHECK_S: Final = 30
"""The garbage collector remembers deleted owners, and looks for new resources at this interval."""
_WHAT: Final = """\b
WHAT is named as for kubectl, or is a key:
  ns/shop    crd/widgets.example.com    deploy/web -n shop    /app/colour
  secrets -n shop --since 14:03         /app/ --prefix --since "10m ago"

The exit code is 1 if something is refused or deleted again, or if there is nothing to undo."""
_BASES: Final = {
    Basis.ASKED: "",
    Basis.LAST_DELETION: " That is its last deletion; for more, give --since.",
    Basis.WIDENED: " Its deletion began before what you asked for, so the plan begins there.",
    Basis.RESUMED: " These are the revisions of the same undo, which was interrupted.",
}


def _seconds(text: str) -> float:
    """Parse a duration that may be 0, for click. Raises ValueError."""
    ns = duration.parse(text)
    if ns is None or ns < 0:
        raise ValueError("give a duration such as 30s, or 0.")
    return ns / duration.SECOND_NS


@click.command(epilog=_WHAT)
@click.option("-y", "--yes", is_flag=True, help="Carry out the plan without asking.")
@click.option("--dry-run", is_flag=True, help="Only print the plan.")
@click.option(
    "--key-in-use",
    "keys_in_use",
    multiple=True,
    metavar="NAME",
    help="kube-apiserver still has this encryption key, though no stored object shows that.",
)
@click.option(
    "--check-after",
    type=_seconds,
    metavar="DURATION",
    help=f"When to check that all has stayed.  [default: {CHECK_S}s; for plain keys 0]",
)
@scope_options
def undo(
    yes: bool, dry_run: bool, keys_in_use: Sequence[str], check_after: float | None, **options: Any
) -> None:
    """Bring back what was deleted, in the running cluster: an object with what it owned, a
    namespace, a CustomResourceDefinition with its objects, or keys.

    Without --since it undoes the last deletion of WHAT. It prints a plan first, and never
    overwrites. After an interruption, run the same command again.
    """
    if not options["words"] and options["namespace"] is None:
        raise click.UsageError("name what was deleted, such as: namespace/shop")
    with session("undo", options) as current:
        _require_root(current)
        scope, since = current.scope().with_contents(), current.since()
        if since is None and scope.anchor is None:
            raise click.UsageError(
                f'say since when to undo deletions of {scope.label}: --since "10m ago"'
            )
        cluster = current.cluster
        past, planned = current.read(
            scope, lambda past: prepare(cluster, past, scope, since, keys_in_use)
        )
        _print_plan(planned, past, current)
        count = len(planned.having(Fate.RESTORE))
        if dry_run:
            say("Nothing was written.")
        elif count:
            _confirm(planned, is_confirmed=yes)
            outcomes = _write(planned, current, keys_in_use)
            if not _check(outcomes, scope.layout, current, check_after):
                sys.exit(1)
        else:
            list(carry_out(planned, cluster, keys_in_use))  # It ends an interrupted undo.
        if planned.having(Fate.REFUSED):
            fail(
                "undo", f"refused {counted(len(planned.having(Fate.REFUSED)), 'key')}: see the plan"
            )
        if not count and not planned.having(Fate.BACK):
            _fail_for_nothing(planned, past, current)


def _require_root(current: Session) -> None:
    try:
        current.cluster.require_root()
    except CallError as fault:
        if fault.details not in (errors.PERMISSION_REFUSED.text, errors.USER_EMPTY.text):
            raise
        fail("undo", "only root may undo: give --user, or a client certificate of such a user")


def _print_plan(planned: Undo, past: Past, current: Session) -> None:
    scope, since, window = planned.scope, planned.since, planned.window
    if planned.is_cut_short:
        current.warn(current.beginning(past))
    current.warn_of_limits(past, None, window.after, window.last)
    if not planned.steps and not planned.deletions.controlled and not planned.deletions.fleeting:
        return
    when = "" if since is None or since.time_ms is None else f" since {time_text(since.time_ms)}"
    say(safe(f"Undo the deletion of {scope.label}{when}."))
    began = min((step.deleted.began for step in planned.steps), default=window.after + 1)
    say(f"It covers the revisions after {window.after}, up to {window.last}.{_BASES[window.basis]}")
    say(f"The first deletion: revision {began}, {period_text(past.period_of(began))}.")
    if restored := planned.having(Fate.RESTORE):
        say(f"\nRestore {len(restored):,}, in this order:")
        for step in restored:
            remarks = f"  ({'; '.join(step.remarks)})" if step.remarks else ""
            say(safe(f"  {scope.layout.label_of(step.deleted.key)}{remarks}"))
    if back := planned.having(Fate.BACK):
        say(f"\nAlready back: {len(back):,}.")
    counts = (
        (planned.deletions.controlled, "their controllers make new ones"),
        (planned.deletions.fleeting, "they describe a moment that has passed"),
    )
    lines = [
        f"  {resource} ({count:,}): {reason}"
        for counter, reason in counts
        for resource, count in sorted(counter.items())
    ]
    _print_reasons("Leave out", planned.having(Fate.LEFT_OUT), scope.layout, lines)
    _print_reasons("Refuse", planned.having(Fate.REFUSED), scope.layout)
    if planned.gap is not None:
        known = period_text(past.period_of(planned.gap.after))
        say(
            f"\nWhat was deleted in the gap comes back as it was at revision {planned.gap.after} "
            f"({known}), without later changes, and also if it was deleted on purpose."
        )
    if planned.may_reach_too_far:
        say("\nThe time of the first deletions is not known: they may be older than you asked for.")
    say("")


def _print_reasons(
    title: str, steps: Sequence[Step], layout: Layout, more: Sequence[str] = ()
) -> None:
    lines = [f"  {layout.label_of(one.deleted.key)}: {'; '.join(one.remarks)}" for one in steps]
    if lines or more:
        say("\n".join(["", f"{title}:", *map(safe, [*more, *lines])]))


def _confirm(planned: Undo, *, is_confirmed: bool) -> None:
    if is_confirmed and (doubt := _doubt_of(planned)):
        fail(
            "undo",
            f"nothing was written, since the plan {doubt}. Confirm it without --yes, or give "
            f"--since-revision {planned.window.after} instead",
        )
    count = counted(len(planned.having(Fate.RESTORE)), "key")
    try:
        is_confirmed = is_confirmed or click.confirm(f"Restore {count}?", err=True)
    except click.Abort:
        click.echo(err=True)
    if not is_confirmed:
        fail("undo", "nothing was written. To carry out the plan, answer y or give --yes")


def _doubt_of(planned: Undo) -> str:
    """Return why a person must read the plan; nothing if none must."""
    if planned.may_reach_too_far:
        return "may reach further back than --since"
    is_by_revision = planned.since is not None and planned.since.revision is not None
    return "" if planned.gap is None or is_by_revision else "reaches over a gap in the history"


def _write(planned: Undo, current: Session, keys_in_use: Sequence[str]) -> list[Outcome]:
    """Carry out the plan, with a line for each key, and two in the log of a member."""
    layout, outcomes = planned.scope.layout, list[Outcome]()
    told = history_pb2.LogUndoRequest(
        scope=safe(planned.scope.label),
        since_revision=planned.window.after,
        planned=len(planned.having(Fate.RESTORE)),
    )
    _log(told, current)
    try:
        for outcome in carry_out(planned, current.cluster, keys_in_use):
            outcomes.append(outcome)
            step, label = outcome.step, layout.label_of(outcome.step.deleted.key)
            if step.fate is Fate.RESTORE:
                say(safe(f"restored {label} at revision {outcome.revision}"))
            elif step.fate is Fate.BACK:
                say(safe(f"restored {label}"))
            else:
                say(safe(f"{step.fate.value} {label}: {'; '.join(step.remarks)}"))
    except (CallError, KeyboardInterrupt):
        tell("undo", f"interrupted after {len(outcomes):,} of {told.planned:,}: run it again.")
        raise
    revisions = [each.revision for each in outcomes if each.revision]
    told.has_ended, told.restored = True, len(_restored(outcomes))
    told.first_revision, told.last_revision = min(revisions, default=0), max(revisions, default=0)
    _log(told, current)
    return outcomes


def _log(told: history_pb2.LogUndoRequest, current: Session) -> None:
    try:
        current.cluster.log_undo(told)
    except CallError as fault:
        if not fault.is_unimplemented:
            raise
        current.warn("the member does not log this undo: keep this output.")


def _check(
    outcomes: Sequence[Outcome], layout: Layout, current: Session, after_s: float | None
) -> bool:
    """Wait, and return whether all was written and has stayed."""
    keys = _restored(outcomes)
    if after_s is None:
        after_s = CHECK_S if any(map(layout.name_of, keys)) else 0
    if after_s:
        say(f"Restored {len(keys):,}. Checking in {after_s:g} s that the controllers keep them.")
        ends_s = time.monotonic() + after_s
        with waiting("checking") as status:
            while (left_s := ends_s - time.monotonic()) > 0:
                status.update(f"checking in {left_s:.0f} s")
                time.sleep(min(left_s, 1))
    lost = lost_again(keys, current.cluster)
    for key in lost:
        say(safe(f"deleted again: {layout.label_of(key)}"))
    say(f"Checked: {len(keys) - len(lost):,} of {len(keys):,} restored are there.")
    refused = sum(each.step.fate is Fate.REFUSED for each in outcomes)
    if lost:
        tell("undo", "a controller or a user has deleted some again: see trine history.")
    if refused:
        tell("undo", f"refused {counted(refused, 'key')}, as the cluster changed after the plan.")
    return not lost and not refused


def _restored(outcomes: Sequence[Outcome]) -> list[bytes]:
    done = (Fate.RESTORE, Fate.BACK)
    return [each.step.deleted.key for each in outcomes if each.step.fate in done]


def _fail_for_nothing(planned: Undo, past: Past, current: Session) -> None:
    if planned.steps or planned.deletions.controlled or planned.deletions.fleeting:
        fail("undo", "nothing can be restored: see the plan")
    if planned.since is not None:
        after = planned.window.after
        advice = " For its last deletion, leave out --since." if planned.scope.anchor else ""
    else:
        after, advice = past.first, ""
        if past.first > 1:
            current.warn(current.beginning(past))
    label = planned.scope.label
    fail("undo", f"there is no deletion of {label} after revision {after}.{current.hint}{advice}")
