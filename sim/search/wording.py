"""A failed schedule in plain words: each step, and what it changed."""

from collections.abc import Iterable, Iterator

from core.cluster.conduct import Conduct
from core.model.members import MemberRole
from core.model.operations import MemberIdentify, RoleAssign
from sim.search.calm import Calm
from sim.search.checks import BrokenError
from sim.search.cluster import Act, Cluster
from sim.search.explore import Failure
from sim.search.states import Directory, Greeting, Node, World, letter


def failure_lines(cluster: Cluster, failure: Failure) -> list[str]:
    """Return the schedule of a failure, replayed, with the steps of each calm that do something."""
    lines: list[str] = []

    def perform(act: Act, world: World, mark: str = "      ") -> World:
        lines.append(f"{mark}{step_words(act, world)}")
        after = act(world)
        if after == world and not mark.strip():
            lines.pop()
        elif changes := "; ".join(_changes(cluster, world, after)):
            lines[-1] += f": {changes}"
        return after

    world = failure.start
    try:
        for number, act in enumerate(failure.acts, 1):
            if act.method.__name__ == "run":
                lines.append(f"{number:4}. calm for {_names(act.arguments[0])}")
                world = Calm(cluster, perform).run(world, *act.arguments)
            else:
                world = perform(act, world, f"{number:4}. ")
        lines.append("      faults stop")
        Calm(cluster, perform).check_healing(world)
    except BrokenError as error:
        return [*lines, f"      BROKEN: {error} ({error.guarantee.value})"]
    raise AssertionError(f"the schedule does not fail again: {failure.error}")


def step_words(act: Act, world: World) -> str:
    """Return what a step does in a world, as a sentence."""
    match act.method.__name__, act.arguments:
        case "greet", (int(one), int(other), *delayed):
            return f"{letter(one)} greets {letter(other)}{_until(delayed)}"
        case "resume", (Greeting(sent, sender, receiver), *delayed):
            between = f"from {letter(sender.id)} to {letter(receiver.id)}"
            return f"the delayed message {sent} {between} arrives{_until(delayed)}"
        case "disconnect", (int(one), int(other)):
            return f"the link of {letter(one)} and {letter(other)} breaks"
        case "elect", (int(one), voters, followers):
            return f"{letter(one)} is elected by {_names((one, *voters))}{_sent(followers)}"
        case "write", (int(one), followers):
            return f"{letter(one)} appends a client's write{_sent(followers)}"
        case "propose", (int(one), command, followers):
            return f"{letter(one)} proposes {_change(command)}{_sent(followers)}"
        case "add", (_, int(other)):
            return f"an operator adds {letter(other)}"
        case "send", (int(one), followers):
            return f"{letter(one)} sends its log to {_names(followers)}"
        case "replicate", (int(one), int(other), *count):
            return f"{letter(one)} sends {'one entry' if count else 'its log'} to {letter(other)}"
        case "time_out", (int(one), *terms):
            if terms:
                return f"{letter(one)} campaigns in vain"
            return f"{letter(one)} {'resigns' if world.node(one).leads else 'misses its leader'}"
        case "restart", (int(one), int(index), *times):
            if times:
                return f"{letter(one)} restarts more often than it can remember"
            is_behind = index < world.node(one).disk.applied_index
            return f"{letter(one)} restarts{f', applied up to {index} only' if is_behind else ''}"
        case "put_back", (int(one), Directory() as disk):
            voters = f"voters {_names(sorted(disk.log.voters))}"
            return f"{letter(one)} starts on a copy ({disk.log.last_index} entries, {voters})"
        case "restore", (members, founders, _, *salt):
            new = ", with a new cluster id" if salt else ""
            return f"a backup is restored on {_names(members)} for {_names(sorted(founders))}{new}"
        case name, arguments:
            return _SIMPLE[name].format(letter(arguments[0]))


_SIMPLE = {
    "stop_asking": "{} stops waiting for the others",
    "crash_leader": "{} restarts without its last entry, which it had not synced",
    "lose_disk": "{} starts in an empty directory",
    "copy": "the directory of {} is copied",
    "accept_copies": "an operator runs `trine rejoin --accept-copies` on {}",
    "keep": "an operator runs `trine rejoin --cancel` on {}",
    "give_up": "an operator runs `trine rejoin` on {}",
}


def _change(command: object) -> str:
    match command:
        case MemberIdentify(member, _, _, replaces):
            return f"to {'replace' if replaces else 'name'} the directory of {letter(member)}"
        case RoleAssign(member, MemberRole.STAND_BY):
            return f"to take the vote from {letter(member)}"
        case RoleAssign(member):
            return f"to give {letter(member)} a vote"
        case _:
            return "to publish a follower's URLs"


def _changes(cluster: Cluster, before: World, after: World) -> Iterator[str]:
    for old, new in zip(before.nodes, after.nodes, strict=True):
        if new != old:
            yield from (f"{letter(new.id)} {each}" for each in _own_changes(cluster, old, new))
        for other in range(new.id + 1, len(after.nodes) + 1):
            if after.are_linked(new.id, other) and not before.are_linked(new.id, other):
                yield f"{letter(new.id)} and {letter(other)} are linked"


def _own_changes(cluster: Cluster, old: Node, new: Node) -> Iterator[str]:
    if new.life != old.life:
        if new.disk.is_joining and new.disk.incarnation != old.disk.incarnation:
            yield "begins anew, to join"
        return
    if new.leads and not old.leads:
        yield f"leads term {new.disk.term}"
    if new.disk.applied_index > old.disk.applied_index:
        yield f"applies up to {new.disk.applied_index}"
    for peer, (knew, knows) in enumerate(zip(old.disk.known, new.disk.known, strict=True)):
        if knows.foreign_life and not knew.foreign_life:
            yield f"finds another history at {letter(peer)}"
    for peer, (was, now) in enumerate(zip(old.contacts, new.contacts, strict=True)):
        if now.doubt != was.doubt:
            yield f"has the doubt {now.doubt.name} from {letter(peer)}"
        if now.applicant and now.applicant != was.applicant:
            yield f"could replace {letter(peer)}"
    conduct = cluster.shell.conduct(new)
    if conduct is not cluster.shell.conduct(old) and conduct is not Conduct.SERVES:
        yield conduct.name.lower().replace("_", " ")


def _until(delayed: list[int]) -> str:
    return f", and message {delayed[0]} of the greeting is delayed" if delayed else ""


def _sent(followers: Iterable[int]) -> str:
    return f", and sends its log to {names}" if (names := _names(followers)) else ""


def _names(members: Iterable[int]) -> str:
    return ", ".join(map(letter, members))
