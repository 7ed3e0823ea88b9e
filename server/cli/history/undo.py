"""`trine undo`: prints a plan, asks, writes, and checks.

Exit code 0: all that can come back is there. 1: something was refused or did not stay, the garbage
collector may still strike, there was nothing to undo, or the user said no.
"""

from typing import Any, Final

import click

from server.cli.history.execution import (
    CHECK_S,
    Execution,
    choice_of,
    plan_options,
    print_omissions,
    require_root,
)
from server.cli.history.session import Session, fail, moment_options, scope_options, session
from server.cli.history.wording import absence, period_text, safe
from server.cli.times import time_text
from server.doctor.wording import counted
from server.history.changes import Past
from server.history.planning import Fate
from server.history.undoing import Basis, Undo, carry_out, deleted_just_before, prepare
from server.output import say

__all__ = ["CHECK_S", "undo"]

_WHAT: Final = """\b
WHAT is named as for kubectl, or is a key:
  ns/shop    crd/widgets.example.com    deploy/web -n shop    /app/colour
  secrets -n shop --since 14:03         /app/ --prefix --since "10m ago"

The exit code is 1 if something is refused, does not stay or is not safe from the garbage collector,
or if there is nothing to undo."""
_BASES: Final = {
    Basis.ASKED: "",
    Basis.LAST_DELETION: " That is its last deletion; for more, give --since.",
    Basis.WIDENED: " Its deletion began before what you asked for, so the plan begins there.",
    Basis.EMPTIED: " It was emptied in the minute before its deletion, so the plan begins there.",
    Basis.RESUMED: " These are the revisions of the same undo, which was interrupted.",
}


@click.command(epilog=_WHAT)
@plan_options
@moment_options(
    "until", "Leave out what was deleted after this time.", "the last revision that counts"
)
@scope_options
def undo(**options: Any) -> None:
    """Bring back what was deleted, in the running cluster: an object with what it owned, a
    namespace, a CustomResourceDefinition with its objects, or keys.

    Without --since it undoes the last deletion of WHAT. A deletion that is under way is cancelled.
    It prints a plan first, and writes it as one step. After an interruption, run it again.
    """
    if not options["words"] and options["namespace"] is None and options["release"] is None:
        raise click.UsageError("name what was deleted, such as: namespace/shop")
    with session("undo", options) as current:
        require_root("undo", current)
        scope, since = current.scope().with_contents(), current.since()
        if since is None and scope.anchor is None:
            raise click.UsageError(
                f'say since when to undo deletions of {scope.label}: --since "10m ago"'
            )
        cluster, keys_in_use = current.cluster, options["keys_in_use"]
        until, choice = current.moment("until"), choice_of(options)
        past, planned = current.read(
            scope,
            lambda past: prepare(
                cluster, past, scope, since, keys_in_use, until=until, choice=choice
            ),
        )
        _print_plan(planned, past, current)
        count = len(planned.having(Fate.RESTORE))
        if not count and not options["dry_run"]:
            list(carry_out(planned, cluster, keys_in_use))  # It ends an interrupted undo.
        remedy = (
            f"Confirm it without --yes, or give --since-revision {planned.window.after} instead"
        )
        doubt = _doubt_of(planned)
        Execution("undo", planned, current, options).run(
            past, doubt and f"the plan {doubt}. {remedy}"
        )
        if not count and not planned.having(Fate.BACK):
            _fail_for_nothing(planned, past, current)


def _print_plan(planned: Undo, past: Past, current: Session) -> None:
    scope, since, window = planned.scope, planned.since, planned.window
    if planned.is_cut_short:
        current.warn(current.beginning(past))
    current.warn_of_limits(past, None, window.after, past.last)  # A gap may hide a newer deletion.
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
    print_omissions(planned, "their controllers make new ones")
    if earlier := deleted_just_before(past, scope, window):
        first = min(earlier, key=lambda each: each.began)
        say(
            f"\nNot in the plan: {counted(len(earlier), 'object')} deleted in the "
            "minute before, such as "
            f"{safe(scope.layout.label_of(first.key))}. For those too, give "
            f"--since-revision {first.began - 1}."
        )
    if planned.gap is not None:
        known = period_text(past.period_of(planned.gap.after))
        say(
            f"\nWhat was deleted in the gap comes back as it was at revision {planned.gap.after} "
            f"({known}), without later changes, and also if it was deleted on purpose."
        )
    if planned.may_reach_too_far:
        say("\nThe time of the first deletions is not known: they may be older than you asked for.")
    say("")


def _doubt_of(planned: Undo) -> str:
    """Return why a person must read the plan; nothing if none must."""
    if planned.may_reach_too_far:
        return "may reach further back than --since"
    is_by_revision = planned.since is not None and planned.since.revision is not None
    return "" if planned.gap is None or is_by_revision else "reaches over a gap in the history"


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
    current.warn_of_limits(past, None, after, past.last)
    fail(
        "undo",
        f"{absence(f'deletion of {planned.scope.label}', past, after)}.{current.hint}{advice}",
    )
