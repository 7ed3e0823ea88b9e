"""What an operator can do about a finding or a refusal, as data from which the text is made.

    Remedy    ways, the safest first: an operator takes the first whose condition holds
    Way       a condition, and steps in their order
    Step      one action, the members that it is done on, its arguments, and what it gives up

A member that has refused to start is started again after the steps of a way.

Rule: pure. Each action has one wording, so text and data cannot disagree. A step that may lose
acknowledged writes always says so in both. `to_json` is a format: names are added, never changed.
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from shlex import join
from typing import Any, Final, NamedTuple

from attrs import Factory, evolve, field, frozen

from net.file_names import CERTS


class Action(StrEnum):
    """What a step does. `_WORDING` and `_COMMANDS` have the text of each."""

    WAIT = "wait"
    INSPECT = "inspect"
    """Advice that only a person can follow; `Step.detail` has all of it."""
    START = "start"
    STOP = "stop"
    RESTART = "restart"
    MEND_NETWORK = "mend-network"
    MOUNT = "mount"
    """Give a stopped member its own directory again: mount its volume, or undo an exchange."""
    FREE_SPACE = "free-space"
    CORRECT_SETTING = "correct-setting"
    """The problem names the setting, and what is valid."""
    SET_FLAG = "set-flag"
    """Without a `Step.value` the flag is a switch, or `Step.detail` says how to choose one.

    After any change of flags or keys, members that run are restarted, one at a time.
    """
    PUT_FLAGS_BACK = "put-flags-back"
    """Give flags the values with which the member ran before."""
    REMOVE_FLAG = "remove-flag"
    SUPPLY_KEY = "supply-key"
    SUPPLY_CERTIFICATE = "supply-certificate"
    RENEW_CERTIFICATE = "renew-certificate"
    UPGRADE = "upgrade"
    """Restart members with the newest release that has run in the cluster, one at a time."""
    EMPTY_DIRECTORY = "empty-directory"
    MOVE_AWAY = "move-away"
    DELETE = "delete"
    MEMBER_ADD = "member-add"
    """One member at a time: add it, and start it with the settings that the command prints."""
    MEMBER_REMOVE = "member-remove"
    MEMBER_PROMOTE = "member-promote"
    MEMBER_UPDATE = "member-update"
    REJOIN = "rejoin"
    ACCEPT_COPIES = "accept-copies"
    RECOVER = "recover"
    RESTORE = "restore"
    """Of the newest backup, or of `Step.path`."""
    REPEAT = "repeat"
    """Run the command that was interrupted once more."""
    ABORT_MOVE = "abort-move"
    ACKNOWLEDGE = "acknowledge"
    BACK_UP = "back-up"
    COMPACT = "compact"
    DISARM = "disarm"


class Who(StrEnum):
    """Members that a step does not name one by one. The values' texts are in `_WHO`."""

    THIS = "this"
    """The member that printed the remedy. Also for a command that goes to the whole cluster."""
    ALL = "all"
    NEWEST = "newest"
    """The one for which `trine recover` without `--yes` shows the highest term, then index."""
    OTHERS = "others"
    """All but the member that an earlier step of the way has singled out, else all but `THIS`."""


class Named(NamedTuple):
    """A member by its hexadecimal id and its name; either may be unknown, and then is empty."""

    id: str
    name: str = ""


class Joining(StrEnum):
    """How members join a cluster. Remedies are written for `FLAGS`: see `Remedy.fitted`."""

    FLAGS = "flags"
    TOKENS = "tokens"
    DQLITE = "dqlite"


class Loss(StrEnum):
    """Which acknowledged writes a step may give up."""

    NONE = "none"
    ONLY_THERE = "only-there"
    """Those that only the directory or file has. It is kept, but no longer served."""
    NOT_THERE = "not-there"
    """Those that the chosen member lacks."""
    AFTER_BACKUP = "after-backup"


class When(StrEnum):
    """The condition of a way. An operator knows these of its own machines; the product cannot."""

    ALWAYS = "always"
    OTHERWISE = "otherwise"
    """As good as the way before, for one who cannot take that."""
    LASTS = "lasts"
    VOLUME_EXISTS = "volume-exists"
    """The member's own directory still exists, and is not the one that it was started on."""
    LOST_FOR_GOOD = "lost-for-good"
    """The member that the problem is about will not come back."""
    ADDRESS_CHANGED = "address-changed"
    QUORUM_RUNS = "quorum-runs"
    MAJORITY_LOST = "majority-lost"
    ALL_LOST = "all-lost"
    COPIES_PUT_BACK = "copies-put-back"
    RESTORE_INCOMPLETE = "restore-incomplete"
    """A restore left a member out, or was not the same on all."""
    CASE = "case"
    """A condition that only a person can judge; `Way.case` states it."""
    CHOICE = "choice"
    """The operator wants what `Way.case` states."""


_LOSS_OF: Final = {
    Action.EMPTY_DIRECTORY: Loss.ONLY_THERE,
    Action.MOVE_AWAY: Loss.ONLY_THERE,
    Action.REJOIN: Loss.ONLY_THERE,
    Action.ACCEPT_COPIES: Loss.NOT_THERE,
    Action.RECOVER: Loss.NOT_THERE,
    Action.RESTORE: Loss.AFTER_BACKUP,
}


def _usual_loss(step: "Step") -> Loss:
    return _LOSS_OF.get(step.action, Loss.NONE)


@frozen
class Step:
    """One thing to do. Raises ValueError if it hides a loss that its action always risks."""

    action: Action
    on: Who | tuple[Named, ...] = Who.THIS
    flags: tuple[str, ...] = field(default=(), kw_only=True)
    """Names of flags of `trine serve`, without dashes."""
    value: str = field(default="", kw_only=True)
    """The value of the flag, or the peer URLs of a member that is added or updated."""
    path: str = field(default="", kw_only=True)
    """The file or directory; for a command without one, the member's data directory."""
    detail: str = field(default="", kw_only=True)
    """Words that follow the action's own. They never name another action."""
    loses: Loss = field(default=Factory(_usual_loss, takes_self=True), kw_only=True)
    keeps: tuple[str, ...] = field(default=(), kw_only=True)
    """The entries that stay in a directory which is emptied."""
    joining: Joining = field(default=Joining.FLAGS, kw_only=True)
    """How a member is added."""

    def __attrs_post_init__(self) -> None:
        if self.loses is Loss.NONE and self.action in _LOSS_OF:
            raise ValueError(f"{self.action} may lose writes")

    @property
    def command(self) -> tuple[str, ...]:
        """The words of its command, with capitals for what is not known; () if it has none."""
        one = self.on[0] if isinstance(self.on, tuple) and len(self.on) == 1 else Named("")
        known = {"DIR": self.path, "SOURCE": self.path, "URL": self.value, "ID": one.id}
        # A name that another member reports is never pasted into a shell.
        known["NAME"] = "" if one.id else one.name
        words = _ADDING.get(self.joining, ("", _COMMANDS.get(self.action, "")))[1].split()
        return tuple(known.get(each) or each for each in words if each != "SOURCE" or self.path)


@frozen
class Way:
    """Steps that mend a problem if a condition holds."""

    steps: tuple[Step, ...]
    when: When = When.ALWAYS
    case: str = ""
    """The words behind "If" for `When.CASE`, and behind "To" for `When.CHOICE`."""
    note: str = ""
    """Sentences that explain; they ask for no action."""

    @property
    def losses(self) -> tuple[Loss, ...]:
        """What its steps may give up; () if it keeps every acknowledged write."""
        return tuple(dict.fromkeys(e.loses for e in self.steps if e.loses is not Loss.NONE))


@frozen
class Remedy:
    """What to do about one problem. `a | b` has the ways of both."""

    ways: tuple[Way, ...]

    def __or__(self, other: "Remedy") -> "Remedy":
        return Remedy((*self.ways, *other.ways))

    def fitted(self, joining: Joining) -> "Remedy":
        """Return it for a cluster whose members join in this way."""
        if joining is Joining.FLAGS:
            return self
        return Remedy(tuple(_fitted(each, joining) for each in self.ways))

    @property
    def text(self) -> str:
        """Whole sentences, with commands and flags in backticks."""
        return " ".join(map(_sentences, self.ways))

    def after(self, problem: str) -> str:
        """Return a problem with this remedy, for a log line: no backticks, no last full stop."""
        text = self.text.replace("`", "").removesuffix(".")
        if self.ways[0].when is When.ALWAYS:
            return f"{problem}: {text[0].lower()}{text[1:]}"
        return f"{problem}. {text}"

    def to_json(self) -> list[dict[str, object]]:
        """Return the ways as docs/MONITORING.md describes them; empty fields are left out."""
        return [
            _filled(when=way.when.value, case=way.case, note=way.note)
            | {"steps": [_step_to_json(each) for each in way.steps]}
            for way in self.ways
        ]


@frozen
class Refusal:
    """Why something is refused, and what to do. `str` gives both."""

    problem: str
    remedy: Remedy

    def __str__(self) -> str:
        return self.remedy.after(self.problem)


class RemediedError(Exception):
    """An error whose text ends with its remedy. Only callers outside Trine leave that out."""

    def __init__(self, problem: str = "", remedy: Remedy | None = None) -> None:
        super().__init__(problem if remedy is None else remedy.after(problem))
        self.problem = problem
        self.remedy = remedy


def do(*steps: Step, when: When = When.ALWAYS, case: str = "", note: str = "") -> Remedy:
    """Return a remedy with one way."""
    return Remedy((Way(steps, when, case, note),))


def by_hand(advice: str) -> Step:
    """Return advice for a person: an imperative clause, in lower case and without a full stop."""
    return Step(Action.INSPECT, detail=advice)


def from_json(ways: Sequence[Mapping[str, Any]]) -> Remedy:
    """Return the remedy whose `to_json` this is. Raises KeyError, TypeError and ValueError."""
    return Remedy(
        tuple(
            Way(
                tuple(map(_step_from_json, each["steps"])),
                When(each["when"]),
                each.get("case", ""),
                each.get("note", ""),
            )
            for each in ways
        )
    )


def mounting(on: Who | tuple[Named, ...] = Who.THIS, loses: Loss = Loss.NONE) -> Remedy:
    """Return the way back to a member's own directory. One that printed a refusal has stopped."""
    stop = () if on is Who.THIS else (Step(Action.STOP, on),)
    start = () if on is Who.THIS else (Step(Action.START, on),)
    return do(*stop, Step(Action.MOUNT, on, loses=loses), *start, when=When.VOLUME_EXISTS)


def recovery_from(survivor: Who | tuple[Named, ...]) -> tuple[Step, ...]:
    """Return the steps that make a new cluster of one member's data."""
    return (
        Step(Action.STOP, Who.ALL),
        Step(Action.RECOVER, survivor),
        Step(Action.START, survivor),
        Step(Action.EMPTY_DIRECTORY, Who.OTHERS),
        Step(Action.MEMBER_ADD, Who.OTHERS),
    )


CORRECT_SETTING: Final = do(Step(Action.CORRECT_SETTING))
"""For a setting that is wrong in itself."""
RECOVER: Final = do(*recovery_from(Who.NEWEST), when=When.MAJORITY_LOST)
RESTORE_STEPS: Final = (
    Step(Action.STOP, Who.ALL),
    Step(Action.RESTORE, Who.ALL),
    Step(Action.START, Who.ALL),
)
RESTORE: Final = do(*RESTORE_STEPS, when=When.ALL_LOST)
START_EMPTY: Final = do(
    Step(Action.EMPTY_DIRECTORY, detail=", so that it gets the data from them"),
    when=When.QUORUM_RUNS,
)
AFTER_DAMAGE: Final = START_EMPTY | RESTORE
"""For a member whose files cannot be used."""


# Clusters with tokens, and in k8s-dqlite's way.

_CREDENTIALS: Final = {
    Joining.TOKENS: (CERTS,),
    Joining.DQLITE: ("cluster.crt", "cluster.key"),
}
_INIT_FILE: Final = (
    "An empty member needs the cluster's pair, and an `init.yaml` with its own `Address` and the "
    "other members in `Cluster`."
)


def _fitted(way: Way, joining: Joining) -> Way:
    """Without its credentials an empty member cannot hear its cluster, and may found another."""
    actions = {each.action for each in way.steps}
    # A token is only accepted by a directory without certificates.
    gets_new = joining is Joining.TOKENS and Action.MEMBER_ADD in actions
    steps: list[Step] = []
    for step in way.steps:
        if step.action is Action.MEMBER_ADD:
            steps.append(Step(step.action, step.on, joining=joining))
        elif step.action is Action.EMPTY_DIRECTORY and not gets_new:
            steps.append(evolve(step, keeps=_CREDENTIALS[joining]))
        else:
            steps.append(step)
    joins = actions & {Action.EMPTY_DIRECTORY, Action.MEMBER_ADD} and Action.RESTORE not in actions
    note = f"{way.note} {_INIT_FILE}".strip() if joins and joining is Joining.DQLITE else way.note
    return evolve(way, steps=tuple(steps), note=note)


# The text.

_COMMANDS: Final = {
    Action.RENEW_CERTIFICATE: "trine certs renew",
    Action.MEMBER_ADD: "trine member add NAME --peer-urls URL",
    Action.MEMBER_REMOVE: "trine member remove ID",
    Action.MEMBER_PROMOTE: "trine member promote ID",
    Action.MEMBER_UPDATE: "trine member update ID --peer-urls URL",
    Action.REJOIN: "trine rejoin DIR",
    Action.ACCEPT_COPIES: "trine rejoin --accept-copies DIR",
    Action.RECOVER: "trine recover DIR",
    Action.RESTORE: "trine restore SOURCE",
    Action.ABORT_MOVE: "trine move --abort",
    Action.ACKNOWLEDGE: "trine acknowledge DIR",
    Action.BACK_UP: "trine snapshot save FILE",
    Action.COMPACT: "trine compact",
    Action.DISARM: "etcdctl alarm disarm",
}
_WORDING: Final = {
    Action.WAIT: "wait",
    Action.INSPECT: "",
    Action.START: "start {who}",
    Action.STOP: "stop {who}",
    Action.RESTART: "restart {who}",
    Action.MEND_NETWORK: "mend the network",
    Action.MOUNT: "give {who} the right volume or data directory",
    Action.FREE_SPACE: "free disk space{on}",
    Action.CORRECT_SETTING: "correct the setting",
    Action.SET_FLAG: "set {flags}",
    Action.PUT_FLAGS_BACK: "give {flags} as before{on}",
    Action.REMOVE_FLAG: "remove {flags}{on}",
    Action.SUPPLY_KEY: "give {who} the key (`--encryption-key-file`, `--encryption-key-command`)",
    Action.SUPPLY_CERTIFICATE: "put a valid certificate in place{on}",
    Action.UPGRADE: "upgrade {who}",
    Action.EMPTY_DIRECTORY: "move aside {but}the data directory of {who}",
    Action.MOVE_AWAY: "move {path} away",
    Action.DELETE: "delete {path}",
    Action.MEMBER_ADD: "add {who} with {command}",
    Action.MEMBER_REMOVE: "run {command}",
    Action.MEMBER_PROMOTE: "run {command}",
    Action.MEMBER_UPDATE: "run {command}",
    Action.REPEAT: "run the same command again",
}
"""An action that is missing here runs its command on the machine of a member."""
_ADDING: Final = {
    Joining.TOKENS: (
        "start {who} with `--join` and a new token, which {command} prints on a running member",
        "trine token create NAME --data-dir DIR",
    ),
    Joining.DQLITE: ("let {who} join", ""),
}
"""Wording and command of `Action.MEMBER_ADD` where `trine member add` is not the way."""
_WHO: Final = {
    Who.THIS: "this member",
    Who.ALL: "all members",
    Who.NEWEST: "the member with the newest data",
    Who.OTHERS: "the other members",
}
_CONDITIONS: Final = {
    When.ALWAYS: "",
    When.OTHERWISE: "or ",
    When.LASTS: "if this lasts, ",
    When.VOLUME_EXISTS: "if a volume is not mounted or was exchanged, ",
    When.LOST_FOR_GOOD: "if it is lost for good, ",
    When.ADDRESS_CHANGED: "if it has a new address, ",
    When.QUORUM_RUNS: "if other members have a quorum, ",
    When.MAJORITY_LOST: "only if a majority has lost its data for good, ",
    When.ALL_LOST: "only if no member has the data any more, ",
    When.COPIES_PUT_BACK: "if you have put copies back on purpose, ",
    When.RESTORE_INCOMPLETE: "if a restore left a member out or was not the same on all, ",
    When.CASE: "if {case}, ",
    When.CHOICE: "to {case}, ",
}
_LOSSES: Final = {
    Loss.ONLY_THERE: "writes that only the old files have",
    Loss.NOT_THERE: "writes that the chosen member lacks",
    Loss.AFTER_BACKUP: "writes after the backup",
}


def _sentences(way: Way) -> str:
    # A command that has only the id of a member has not introduced it.
    before = (None, *(None if "ID" in _COMMANDS.get(e.action, "") else e.on for e in way.steps))
    clauses = [_clause(step, last) for step, last in zip(way.steps, before, strict=False)]
    text = _CONDITIONS[way.when].format(case=way.case) + _listed(clauses, ", and ")
    parts = [f"{text[0].upper()}{text[1:]}.", way.note]
    if way.losses:
        parts.append(f"This loses {_listed([_LOSSES[each] for each in way.losses])}.")
    return " ".join(filter(None, parts))


def _clause(step: Step, last: Who | tuple[Named, ...] | None) -> str:
    """Return a step in words; `last` is whom the step before was done on."""
    if isinstance(step.on, Who):
        who, is_one = _WHO[step.on], step.on in (Who.THIS, Who.NEWEST)
    else:
        who, is_one = _listed([each.name or each.id for each in step.on]), len(step.on) == 1
    on = "" if step.on is Who.THIS else f" on {who}"
    if step.on == last and step.on is not Who.THIS:
        who, on = ("it", " there") if is_one else ("them", " on each")
    flags = _listed([f"`--{each}{'=' if step.value else ''}{step.value}`" for each in step.flags])
    but = f"all but {_listed([f'`{each}`' for each in step.keeps])} in " if step.keeps else ""
    wording, _ = _ADDING.get(step.joining, (_WORDING.get(step.action, "run {command}{on}"), ""))
    words = wording.format(
        who=who, on=on, flags=flags, path=step.path, but=but, command=f"`{join(step.command)}`"
    )
    gap = " " if words and step.detail[:1] not in ("", ",", ":") else ""
    # Where a flag is set comes last: the detail says to what.
    return f"{words}{gap}{step.detail}{on if step.action is Action.SET_FLAG else ''}"


def _listed(parts: Sequence[str], last: str = " and ") -> str:
    return last.join(filter(None, (", ".join(parts[:-1]), *parts[-1:])))


# The JSON.


def _filled(**fields: object) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value}


def _step_to_json(step: Step) -> dict[str, object]:
    return _filled(
        action=step.action.value,
        on=step.on.value if isinstance(step.on, Who) else [each._asdict() for each in step.on],
        flags=list(step.flags),
        value=step.value,
        path=step.path,
        detail=step.detail,
        command=list(step.command),
        loses=step.loses.value,
        keeps=list(step.keeps),
        joining="" if step.joining is Joining.FLAGS else step.joining.value,
    )


def _step_from_json(fields: Mapping[str, Any]) -> Step:
    on = fields["on"]
    return Step(
        Action(fields["action"]),
        Who(on) if isinstance(on, str) else tuple(Named(each["id"], each["name"]) for each in on),
        flags=tuple(fields.get("flags", ())),
        value=fields.get("value", ""),
        path=fields.get("path", ""),
        detail=fields.get("detail", ""),
        loses=Loss(fields["loses"]),
        keeps=tuple(fields.get("keeps", ())),
        joining=Joining(fields.get("joining", Joining.FLAGS)),
    )
