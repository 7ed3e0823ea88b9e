"""What `trine undo` and `trine revert` do with a plan: warn, ask, write, and check.

Rule: exit code 0 means that all which the plan promised is there, and that no known danger remains.
"""

import json
import signal
import sys
import threading
import time
from collections.abc import Callable, Generator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any, Final, NoReturn, TypeVar

import click

from core.model import errors
from net.observe import duration
from net.pb import history_pb2
from server.cli.examining import waiting
from server.cli.history.session import Session, fail
from server.cli.history.wording import safe
from server.client.calls import CallError
from server.doctor.wording import counted
from server.history import collector, volumes
from server.history.batches import TooLargeError, batch_of, split
from server.history.changes import Past
from server.history.choosing import Choice, parse_selector
from server.history.deletions import Deleted
from server.history.planning import Fate
from server.history.restoring import Means, Outcome, broken_promises, restore
from server.history.undoing import Undo, carry_out, extended, later_victims, may_go_on
from server.output import say, tell

CHECK_S: Final = 30
"""The garbage collector looks for new resources at this interval."""
_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])


def plan_options(command: _COMMAND) -> _COMMAND:
    """Add the options that `choice_of` and `Execution` read."""
    option = click.option
    options = (
        option("-y", "--yes", is_flag=True, help="Carry out the plan without asking."),
        option("--dry-run", is_flag=True, help="Only print the plan."),
        option("-l", "--selector", metavar="LABELS", help="Only objects with these labels."),
        option("--release", metavar="NAME", help="In place of WHAT: the Helm release in -n."),
        option("--exclude", multiple=True, metavar="WHAT", help="Such as jobs, or 'cm/test-*'."),
        option(
            "--restart-controllers",
            is_flag=True,
            help="If the plan needs it, make kube-controller-manager end by taking its Lease.",
        ),
        option(
            "--controllers-restarted",
            is_flag=True,
            help="You have restarted kube-controller-manager since the deletion.",
        ),
        option("--key-by-key", is_flag=True, help="Write as on etcd, not as one step."),
        option(
            "--key-in-use",
            "keys_in_use",
            multiple=True,
            metavar="NAME",
            help="kube-apiserver still has this encryption key, though no stored "
            "object shows that.",
        ),
        option(
            "--wait",
            type=_seconds,
            default="2m",
            show_default=True,
            metavar="DURATION",
            help="How long to wait for the servers of webhooks, restarted controllers and volumes.",
        ),
        option(
            "--check-after",
            type=_seconds,
            metavar="DURATION",
            help=f"When to check that all has stayed.  [default: {CHECK_S}s; for plain keys 0]",
        ),
    )
    for each in reversed(options):
        command = each(command)
    return command


def choice_of(options: Mapping[str, Any]) -> Choice:
    """Return what the options choose. Raises NamingError."""
    selector, release = options["selector"], options["release"]
    return Choice(
        () if selector is None else parse_selector(selector),
        None if release is None else (options["namespace"] or "default", release),
        tuple(options["exclude"]),
    )


def require_root(command: str, current: Session) -> None:
    """End the command if users are enabled and this one is not root."""
    try:
        current.cluster.require_root()
    except CallError as fault:
        if fault.details not in (errors.PERMISSION_REFUSED.text, errors.USER_EMPTY.text):
            raise
        fail(
            command, f"only root may {command}: give --user, or a client certificate of such a user"
        )


def print_omissions(planned: Undo, of_controlled: str) -> None:
    """Print what a plan does not write; `of_controlled` is the reason for derived objects."""
    if back := planned.having(Fate.BACK):
        say(f"\nAlready back: {len(back):,}.")
    counts = (
        (planned.deletions.controlled, of_controlled),
        (planned.deletions.fleeting, "they describe a moment that has passed"),
    )
    summed = [
        f"  {resource} ({count:,}): {reason}"
        for counter, reason in counts
        for resource, count in sorted(counter.items())
    ]
    label_of = planned.scope.layout.label_of
    for title, fate in (("Leave out", Fate.LEFT_OUT), ("Refuse", Fate.REFUSED)):
        named = [
            f"  {label_of(s.deleted.key)}: {'; '.join(s.remarks)}" for s in planned.having(fate)
        ]
        if lines := summed + named if fate is Fate.LEFT_OUT else named:
            say("\n".join(["", f"{title}:", *map(safe, lines)]))


class Execution:
    """One printed plan of the command `undo` or `revert`."""

    def __init__(
        self, command: str, planned: Undo, current: Session, options: Mapping[str, Any]
    ) -> None:
        self.outcomes: list[Outcome] = []
        self._command = command
        self._verb, self._done = (
            ("Restore", "restored") if command == "undo" else ("Revert", "reverted")
        )
        self._planned = planned
        self._steps = planned.having(Fate.RESTORE)
        self._layout = planned.scope.layout
        self._current = current
        self._cluster = current.cluster
        self._options = options
        self._follows_cascade = False

    def run(self, past: Past, doubt: str) -> None:
        """Carry it out; exit with 1 unless all is well. A `doubt` says why --yes is not enough."""
        is_batched = bool(self._steps) and self._announce_steps()
        is_in_danger = self._announce_danger(past)
        is_open = self._options["until"] is None and self._options["until_revision"] is None
        self._follows_cascade = (
            self._command == "undo" and is_open and may_go_on(self._planned, past)
        )
        self._announce_volumes()
        is_well = True
        if self._options["dry_run"]:
            say("Nothing was written.")
        elif self._steps or is_in_danger:
            if self._steps:
                self._confirm(doubt)
            holder = self._holder_to_end() if is_in_danger else ""
            with self._volumes_retained() as retained:
                is_well = self._carry_out(holder, is_batched=is_batched, is_in_danger=is_in_danger)
                is_well = is_well and self._give_back(retained)
        if refused := self._planned.having(Fate.REFUSED):
            fail(self._command, f"refused {counted(len(refused), 'key')}: see the plan")
        if not is_well:
            sys.exit(1)

    def _carry_out(self, holder: str, *, is_batched: bool, is_in_danger: bool) -> bool:
        """Write, and make the `holder` of the Lease end; return whether all is there and safe."""
        self._catch_up()
        # While nothing is gone yet, each second before the write may end a Pod.
        is_urgent = not any(step.deleted.ended for step in self._steps)
        self._write(is_batched=is_batched, takes_lease=bool(holder) and not is_urgent)
        if holder and is_urgent:
            with self._lease_taken("going on") as is_taken:
                holder = holder if is_taken else ""
        is_safe = self._await_successor(holder) if holder else not is_in_danger
        is_well = self._check() and is_safe
        if not is_safe:
            tell(
                self._command,
                "the result is not safe: restart kube-controller-manager "
                "now, then run this again with --controllers-restarted.",
            )
        return is_well

    def _volumes_at_stake(self) -> list[volumes.Volume]:
        return volumes.at_stake(self._planned, self._cluster) if self._command == "undo" else []

    def _announce_volumes(self) -> None:
        if found := self._volumes_at_stake():
            say(
                f"Do not wait: this deletion can still destroy {counted(len(found), 'volume')}, "
                f"such as {safe(self._layout.label_of(found[0].key))}. Undo first sets the reclaim "
                "policy to Retain, and sets it back once all is well."
            )

    @contextmanager
    def _volumes_retained(self) -> Generator[list[volumes.Volume]]:
        """Yield the volumes that were set to Retain; in the end name those still in that list."""
        retained: list[volumes.Volume] = []
        try:
            for each in self._volumes_at_stake():
                label = safe(self._layout.label_of(each.key))
                if volumes.retain(each, self._cluster, self._layout):
                    retained.append(each)
                    late = "" if each.is_bound else ": its data may be gone already"
                    say(f"set {label} from {safe(each.policy)} to Retain{late}")
                else:
                    self._current.warn(f"{label} is gone or keeps changing: it is not retained.")
            yield retained
        finally:
            for each in retained:
                label = self._layout.label_of(each.key)
                patch = json.dumps({"spec": {volumes.POLICY: each.policy}})
                tell(
                    self._command,
                    f"{safe(label)} keeps the policy Retain. Once the undo has succeeded and the "
                    f"volume is Bound, run: kubectl patch {safe(label)} -p '{patch}'",
                )

    def _give_back(self, retained: list[volumes.Volume]) -> bool:
        """Take each volume that has its old policy again off the list; return whether all have."""
        ticks = _ticks(self._options["wait"])
        while True:
            for each in tuple(retained):
                if volumes.give_back(each, self._cluster, self._layout):
                    retained.remove(each)
                    say(safe(f"set {self._layout.label_of(each.key)} back to {each.policy}"))
            if not retained or next(ticks, None) is None:
                return not retained

    def _refuse(self, reason: str) -> NoReturn:
        fail(self._command, f"nothing was written, since {reason}")

    def _announce_steps(self) -> bool:
        """Check the whole plan against rights, quota and limits; return whether batches work."""
        try:
            self._cluster.check_room(batch_of(self._steps).writes)
            cause = "As you asked" if self._options["key_by_key"] else ""
        except CallError as fault:
            if not fault.is_unimplemented:
                self._refuse(f"the store refuses the plan: {fault.details or fault}")
            cause = "Since a member is etcd, runs an older release, or has not been reached"
        if cause and any(step.change.value is None for step in self._steps):
            self._refuse(
                "only a plan that is written as one step deletes: leave out --delete-newer"
            )
        if cause:
            say(
                f"{cause}, the plan is written key by key. A controller may be "
                "quicker, and make a new "
                "password or an empty claim: stop kube-controller-manager and operators meanwhile."
            )
            return False
        try:
            count = len(split(self._steps, self._layout))
        except TooLargeError as fault:
            self._refuse(f"{fault}. Use --exclude, or stop the controllers and give --key-by-key")
        if count > 1:
            say(f"The plan is too large for one step: it takes {count}, each with whole owners.")
        return True

    def _announce_danger(self, past: Past) -> bool:
        if self._options["controllers_restarted"]:
            return False
        steps = self._steps + self._planned.having(Fate.BACK)
        keys = collector.endangered(steps, self._cluster, past, self._layout)
        if keys:
            remedy = (
                "--restart-controllers makes it end; under k3s and MicroK8s the "
                "whole control plane restarts"
                if collector.holder_of_lease(self._cluster, self._layout)
                else "It has no Lease to take: restart it first, and give --controllers-restarted"
            )
            say(
                "kube-controller-manager remembers this deletion. Until it restarts, its garbage "
                f"collector may delete {counted(len(keys), 'object')} again, such as "
                f"{safe(self._layout.label_of(keys[0]))}.\n{remedy}."
            )
        return bool(keys)

    def _confirm(self, doubt: str) -> None:
        if self._options["yes"] and doubt:
            self._refuse(doubt)
        if not self._options["yes"] and not self._ask(
            f"{self._verb} {counted(len(self._steps), 'key')}?"
        ):
            fail(
                self._command, "nothing was written. To carry out the plan, answer y or give --yes"
            )

    def _ask(self, question: str) -> bool:
        try:
            return click.confirm(question, err=True)
        except click.Abort:
            click.echo(err=True)
            fail(
                self._command, "nothing was written. To carry out the plan, answer y or give --yes"
            )

    def _holder_to_end(self) -> str:
        """Return the holder of the Lease, if the user agrees to its restart."""
        holder = collector.holder_of_lease(self._cluster, self._layout)
        if self._options["restart_controllers"]:
            return holder or self._refuse("kube-controller-manager has no Lease that can be taken")
        may_ask = holder and not self._options["yes"]
        return holder if may_ask and self._ask("Restart kube-controller-manager first?") else ""

    def _write(self, *, is_batched: bool, takes_lease: bool) -> None:
        """Write, with a line for each key, and two in the log of a member."""
        planned, cluster, keys_in_use = self._planned, self._cluster, self._options["keys_in_use"]
        is_undo = self._command == "undo"
        told = history_pb2.LogUndoRequest(
            scope=safe(planned.scope.label if is_undo else f"revert of {planned.scope.label}"),
            since_revision=planned.window.after,
            planned=len(self._steps),
        )
        self._log(told)
        try:
            with ExitStack() as lease:
                if takes_lease:
                    if not lease.enter_context(self._lease_taken("writing")):
                        self._refuse("the Lease of kube-controller-manager could not be taken")
                    planned = self._catch_up()
                    told.planned = len(self._steps)
                patience = self._patience(lease)
                means = Means(
                    cluster.write_batch if is_batched else None, lambda: next(patience, False)
                )
                for outcome in (
                    carry_out(planned, cluster, keys_in_use, means)
                    if is_undo
                    else restore(planned.steps, cluster, self._layout, keys_in_use, means)
                ):
                    self.outcomes.append(outcome)
                    say(safe(self._line(outcome)))
        except (CallError, KeyboardInterrupt):
            tell(
                self._command,
                f"interrupted after {len(self.outcomes):,} of {told.planned:,}: run it again.",
            )
            raise
        revisions = [each.revision for each in self.outcomes if each.revision]
        told.has_ended, told.restored = True, sum(each.is_done for each in self.outcomes)
        told.first_revision, told.last_revision = (
            min(revisions, default=0),
            max(revisions, default=0),
        )
        self._log(told)

    def _later_victims(self, last: int | None = None) -> list[Deleted]:
        if not self._follows_cascade:
            return []
        planned, choice = self._planned, choice_of(self._options)
        return self._current.read(
            planned.scope, lambda past: later_victims(planned, past, last or past.last, choice)
        )[1]

    def _catch_up(self) -> Undo:
        """Return the plan with what the same deletion has taken since it was printed."""
        if more := self._later_victims():
            say(f"The deletion went on after the plan: adding {counted(len(more), 'key')}.")
            self._planned = extended(
                self._planned, more, self._cluster, self._options["keys_in_use"]
            )
            self._steps = self._planned.having(Fate.RESTORE)
            added = {each.key for each in more}
            for step in (one for one in self._steps if one.remarks and one.deleted.key in added):
                label = self._layout.label_of(step.deleted.key)
                say(safe(f"  {label}  ({'; '.join(step.remarks)})"))
            print_omissions(self._planned, "their controllers make new ones")
        return self._planned

    @contextmanager
    def _lease_taken(self, next_action: str) -> Generator[bool]:
        """Hold the Lease, and wait for its holder to end; yield whether it could be taken."""
        with ExitStack() as stack:
            if threading.current_thread() is threading.main_thread():
                for number in (signal.SIGTERM, signal.SIGHUP):
                    if signal.getsignal(number) != signal.SIG_IGN:
                        stack.callback(
                            signal.signal, number, signal.signal(number, signal.default_int_handler)
                        )
            stack.callback(collector.free_lease, self._cluster, self._layout)
            ends_s = collector.take_lease(self._cluster, self._layout)
            if ends_s is not None:
                say(f"Took the Lease of kube-controller-manager, which ends within {ends_s} s.")
                _count_down(next_action, ends_s)
            yield ends_s is not None

    def _patience(self, lease: ExitStack) -> Generator[bool]:
        lease.close()  # The servers get their Pods from the controllers.
        say(
            f"Waiting up to {self._options['wait']:g} s for the servers of "
            "webhooks and API services."
        )
        yield from (True for _ in _ticks(self._options["wait"]))

    def _line(self, outcome: Outcome) -> str:
        step, label = outcome.step, self._layout.label_of(outcome.step.deleted.key)
        if not outcome.is_done:
            return f"{step.fate.value} {label}: {'; '.join(step.remarks)}"
        at = f" at revision {outcome.revision}" if outcome.revision else ""
        return f"{'deleted' if step.change.value is None else self._done} {label}{at}"

    def _log(self, told: history_pb2.LogUndoRequest) -> None:
        try:
            self._cluster.log_undo(told)
        except CallError as fault:
            if not fault.is_unimplemented:
                raise
            self._current.warn(f"the member does not log this {self._command}: keep this output.")

    def _await_successor(self, holder: str) -> bool:
        """Return whether another process has taken the freed Lease."""
        ticks = _ticks(self._options["wait"])
        with waiting("waiting for kube-controller-manager"):
            while not (successor := collector.holder_of_lease(self._cluster, self._layout)):
                if next(ticks, None) is None:
                    break
        is_new = successor not in ("", holder, collector.HOLDER)
        say(f"{'A' if is_new else 'No'} new kube-controller-manager has the Lease.")
        return is_new

    def _check(self) -> bool:
        """Wait, and return whether all is as the plan promised."""
        after_s: float | None = self._options["check_after"]
        done, count = (
            [one.step.deleted.key for one in self.outcomes if one.is_done],
            len(self._steps),
        )
        if after_s is None:
            after_s = CHECK_S if any(map(self._layout.name_of, done)) else 0
        if after_s and done:
            say(
                f"{self._done.title()} {len(done):,}. Checking in {after_s:g} s "
                "that the controllers keep them."
            )
            _count_down("checking", after_s)
        broken = broken_promises(self.outcomes, self._cluster, self._layout)
        # A controller that has begun a cascade finishes it, though the deletion is cancelled.
        was_gone = all(step.deleted.ended for step in self._steps)
        written = min((each.revision for each in self.outcomes if each.revision), default=None)
        missed = self._later_victims(written if was_gone else None)
        broken |= {each.key: "deleted after the plan" for each in missed}
        count += len(missed)
        for key, what in broken.items():
            say(safe(f"{what}: {self._layout.label_of(key)}"))
        say(f"Checked: {count - len(broken):,} of {count:,} {self._done} are there.")
        if broken:
            flag = "--since-revision" if self._command == "undo" else "--to-revision"
            tell(
                self._command,
                f"not as the plan promised: {counted(len(broken), 'key')}. trine history shows who "
                f"wrote them; to plan from the same moment again, give {flag} "
                f"{self._planned.window.after}.",
            )
        return not broken


def _seconds(text: str) -> float:
    """Parse a duration that may be 0, for click. Raises ValueError."""
    ns = duration.parse(text)
    if ns is None or ns < 0:
        raise ValueError("give a duration such as 30s, or 0.")
    return ns / duration.SECOND_NS


def _ticks(duration_s: float) -> Generator[float]:
    """Sleep for a duration in short steps; after each yield the seconds that are left."""
    ends_s = time.monotonic() + duration_s
    while (left_s := ends_s - time.monotonic()) > 0:
        time.sleep(min(left_s, 0.5))
        yield max(left_s - 0.5, 0)


def _count_down(action: str, duration_s: float) -> None:
    with waiting(action) as status:
        for left_s in _ticks(duration_s):
            status.update(f"{action} in {left_s:.0f} s")
