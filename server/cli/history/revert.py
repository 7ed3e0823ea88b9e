"""`trine revert`: puts objects or keys back as they were, by the plan and the step of an undo."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

import click
from click.core import ParameterSource

from server.cli.history.execution import (
    Execution,
    choice_of,
    plan_options,
    print_omissions,
    require_root,
)
from server.cli.history.session import fail, moment_options, naming_options, session
from server.cli.history.wording import entry_text, period_text, safe
from server.history.changes import Past
from server.history.planning import Fate
from server.history.reports import Transition, entry_of
from server.history.restoring import Outcome
from server.history.reverting import prepare_revert
from server.history.undoing import Undo
from server.output import say

_REPEATED: Final = (
    "namespace",
    "release",
    "etcd_prefix",
    "endpoints",
    "cacert",
    "cert",
    "key",
    "backup_dir",
    "config_file",
)
_WHAT: Final = """\b
WHAT is named as for kubectl, or is a key:
  deploy/web -n shop --to 14:03    -n shop --to "10m ago"    /app/ --prefix --to-revision 412

The exit code is 1 if something is refused or does not stay, or if there is nothing to revert."""


@click.command(epilog=_WHAT)
@moment_options(
    "to", 'The time to go back to, such as "10m ago" or 14:03.', "the revision to go back to"
)
@moment_options("until", "Only what was written up to this time.", "the last revision that counts")
@click.option("--delete-newer", is_flag=True, help="Delete what did not exist then.")
@plan_options
@naming_options
def revert(**options: Any) -> None:
    """Put an object, a namespace or keys back as they were at a time, in the running cluster.

    It prints a plan first, and at the end the command that takes the revert back. Objects keep
    their status, and their generation rises. Encrypted Secrets need no key.
    """
    if not options["words"] and options["namespace"] is None and options["release"] is None:
        raise click.UsageError("name what to revert, such as: deployment/web -n shop")
    with session("revert", options) as current:
        require_root("revert", current)
        scope, to, choice = (
            current.scope().with_contents(),
            current.moment("to"),
            choice_of(options),
        )
        if to is None:
            raise click.UsageError('say to when, such as: --to "10m ago"')
        past, planned = current.read(
            scope,
            lambda past: prepare_revert(
                current.cluster,
                past,
                scope,
                to,
                options["keys_in_use"],
                choice=choice,
                deletes_newer=options["delete_newer"],
                until=current.moment("until"),
            ),
        )
        after = planned.window.after
        if not planned.steps:
            fail(
                "revert",
                f"nothing of {scope.label} needs to go back to revision {after}.{current.hint}",
            )
        _print_plan(planned, past)
        doubt = (
            "the revision of that time is not known. Leave out --yes, or give "
            f"--to-revision {after}"
        )
        execution = Execution("revert", planned, current, options)
        try:
            execution.run(past, doubt if planned.may_reach_too_far else "")
        finally:
            if written := [each for each in execution.outcomes if each.revision]:
                say(safe(f"To take this back: {_way_back(written, options)}"))
        if not planned.having(Fate.RESTORE) and not planned.having(Fate.BACK):
            fail("revert", "nothing can be reverted: see the plan")


def _print_plan(planned: Undo, past: Past) -> None:
    after, layout = planned.window.after, planned.scope.layout
    say(
        safe(
            f"Revert {planned.scope.label} to revision {after} "
            f"({period_text(past.period_of(after))})."
        )
    )
    if steps := planned.having(Fate.RESTORE):
        say(f"\nRevert {len(steps):,}, in this order:")
    for step in steps:
        live = step.deleted.replaces
        remarks = "; ".join(
            ("it was deleted", *step.remarks) if step.deleted.ended else step.remarks
        )
        say(safe(f"  {layout.label_of(step.deleted.key)}" + (f"  ({remarks})" if remarks else "")))
        if live is not None:
            entry = entry_of(
                Transition(live, step.change),
                past,
                is_sum=True,
                shows_secrets=False,
                shows_status=False,
            )
            for line in entry_text(entry, layout).splitlines()[1:]:
                say(line)
    print_omissions(planned, "their controllers bring them in line")
    if planned.may_reach_too_far:
        say("\nThe revision of that time is not known: this one may be older than you asked for.")
    say("")


def _way_back(written: Sequence[Outcome], options: Mapping[str, Any]) -> str:
    words: list[str] = ["trine", "revert", *options["words"]]
    words += [f"--{name}" for name in ("prefix", "plain") if options[name]]
    words += [f"--key-in-use={name}" for name in options["keys_in_use"]]
    context = click.get_current_context()
    for name in _REPEATED:
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            words.append(f"--{name.replace('_', '-')}={options[name]}")
    revisions = [each.revision for each in written]
    words += [f"--to-revision={min(revisions) - 1}", f"--until-revision={max(revisions)}"]
    if options["delete_newer"] or any(each.step.deleted.ended for each in written):
        words.append("--delete-newer")
    return shlex.join(words)
