"""A model of the member table, and the requests that change it."""

from collections.abc import Iterator

from core.model import errors, operations as ops
from core.model.errors import Failure
from core.model.members import Member, MemberRole
from sim.fuzzers.fuzzer import Fuzzer


def drawn_change(fuzzer: Fuzzer) -> ops.MembersChange:
    """Return an operator's request about one of seven ids, valid or not."""
    pick = fuzzer.pick
    number, role = pick(*range(1, 8)), pick(*map(int, MemberRole))
    urls = (f"u{number}", f"u{pick(*range(1, 12))}")[: pick(1, 1, 2)]
    if fuzzer.flag("removal", 0.08):
        return ops.MemberRemove(number)
    changes: tuple[ops.MembersChange, ...] = (
        ops.MemberAdd(number, urls, role, 2), ops.MemberUpdate(number, urls),
        ops.MemberPromote(number), ops.RoleAssign(number, role, pick(0, 0, 1, 2, 3)),
    )  # fmt: skip
    return fuzzer.vary("change", *changes)


class MemberTable:
    """The members, and the ids that were removed."""

    def __init__(self) -> None:
        self.members: dict[int, Member] = {}
        self.removed: set[int] = set()

    def refusal(self, command: ops.MembersChange) -> Failure | None:
        """Return why a change does not fit the table."""
        return next((failure for is_so, failure in self._obstacles(command) if is_so), None)

    def enter(self, command: ops.Command, index: int) -> None:
        """Make a change that fits."""
        members = self.members
        match command:
            case ops.MemberAdd(at, urls, role, _, name, client_urls):
                members[at] = Member(at, name, urls, client_urls, role)
            case ops.MemberRemove(at):
                self.removed.add(members.pop(at).id)
            case ops.MemberUpdate(at, urls):
                members[at] = members[at]._replace(peer_urls=urls)
            case ops.MemberPromote(at) | ops.RoleAssign(at):
                members[at] = members[at]._replace(role=getattr(command, "role", MemberRole.VOTER))
            case ops.MemberIdentify(at, incarnation, _, replaces):
                members[at] = members[at]._replace(incarnation=incarnation, named_at=index)
                if replaces and members[at].votes:
                    members[at] = members[at]._replace(role=MemberRole.JOINING)
            case ops.MemberPublish(at, name, urls, zone) if at in members:
                members[at] = members[at]._replace(name=name, client_urls=urls, failure_domain=zone)
            case _:
                pass

    def _obstacles(self, command: ops.MembersChange) -> Iterator[tuple[bool, Failure]]:
        is_new = isinstance(command, ops.MemberAdd)
        yield command.id in self.removed, errors.MEMBER_NOT_FOUND
        yield is_new and command.id in self.members, errors.MEMBER_EXISTS
        yield not is_new and command.id not in self.members, errors.MEMBER_NOT_FOUND
        match command:
            case ops.MemberPromote(at):
                yield not self.members[at].is_learner, errors.MEMBER_NOT_LEARNER
            case ops.RoleAssign(at, was=was):
                yield self.members[at].role != was, errors.UNHEALTHY
            case ops.MemberIdentify(at, was=was):
                yield self.members[at].incarnation != was, errors.UNHEALTHY
            case _:
                pass
        after = MemberTable()
        after.members = dict(self.members)
        after.enter(command, 0)
        members = after.members.values()
        urls = [url for each in members for url in set(each.peer_urls)]
        yield len(set(urls)) < len(urls), errors.PEER_URL_EXISTS
        yield not any(each.votes for each in members), errors.NOT_ENOUGH_STARTED
        if isinstance(command, ops.MemberAdd) and after.members[command.id].is_learner:
            learners = sum(each.is_learner for each in members)
            yield learners > command.learners_max, errors.TOO_MANY_LEARNERS
