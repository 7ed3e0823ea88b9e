"""The rules of release 0.1.1 and their shell, planted: the search must refute them.

A greeting is one claim in each direction, judged once, and a refusal can make a member move its
data aside. A directory keeps its newest starts, and the lineage that it had at its start.
"""

from core.cluster.incarnations import (
    Claim,
    LastSeen,
    LocalView,
    Standing,
    Verdict,
    tells_another_history,
)
from core.model.members import Member
from sim.search.shell import Received, Shell, is_member, noted, opened
from sim.search.states import Directory, End, Greeting, Node


class FirstShell(Shell):
    """A member of release 0.1.1. A refusal by the dialler, the third message, is never delayed."""

    messages = 2

    def _kept(self, disk: Directory, life: int) -> tuple[int, ...]:
        return (*disk.lives, life)[-self.lives_max :]

    def _own(self, node: Node) -> Claim:
        own = super()._own(node)
        began_empty = own.lives == (node.life,) and not node.founding_index
        return own._replace(lineage=0) if began_empty else own

    def _must_ask(self, node: Node) -> bool:
        return self.own(node).began_alone and self.own(node).is_blank

    def _allows(self, node: Node, peer: int, link: Claim) -> bool:
        return True

    def meet(self, node: Node, other: Node, *, is_answer: bool, is_bound: bool) -> Node:
        """Return the member as it was: it only refuses a stranger."""
        return node

    def dial(self, node: Node, dialler: End, acceptor: End) -> Greeting:
        """Return the greeting that a member begins: it has the claim."""
        return Greeting(1, dialler._replace(claim=self.claim(node, acceptor.id)), acceptor)

    def receive(self, node: Node, greeting: Greeting) -> Received:
        """Return what a member does with the next message of a greeting."""
        sent, theirs, mine = greeting
        peer, claim = theirs.id, theirs.claim
        if theirs.verdict is Verdict.IS_FORGOTTEN:
            return Received(self.joining(node, node.life + 1))
        assert claim is not None
        node = noted(node, theirs)
        view = self._outlook(node, peer, self._before(node, peer), claim)
        verdict = _judge(view, peer, claim, node.disk.known[peer].met)
        if verdict is Verdict.SELF_OUTDATED:
            return Received(self.joining(node, node.life + 1))
        answer = Greeting(sent + 1, mine._replace(verdict=verdict), theirs)
        if verdict is Verdict.IS_FORGOTTEN:
            return Received(node, answer)
        if verdict is Verdict.COUNTS and is_member(node, peer, claim):
            answer = answer._replace(sender=mine._replace(claim=self.claim(node, peer)))
            return Received(opened(node, peer, claim), answer if sent == 1 else None, opens=True)
        if verdict is Verdict.WAITS and claim.standing == Standing.EMPTY and node.leads:
            contact = node.contacts[peer]._replace(applicant=claim.incarnation)
            node = node.with_contact(peer, contact)
        return Received(node)


def _judge(view: LocalView, peer: int, claim: Claim, met: LastSeen | None) -> Verdict:
    own = view.own
    member = view.members.get(peer)
    named = 0 if member is None else member.incarnation
    is_known = met is not None and met.incarnation == claim.incarnation
    if claim.standing >= Standing.UNNAMED:
        is_unused = own.standing == Standing.FOUNDING
        if claim.has_leader and is_unused and not is_known:
            return Verdict.SELF_OUTDATED
        if view.begins_alone and member is None and (claim.has_leader or is_unused):
            return Verdict.SELF_OUTDATED
    if own.standing == Standing.EMPTY:
        return Verdict.WAITS if claim.standing == Standing.EMPTY else Verdict.COUNTS
    if claim.standing == Standing.EMPTY:
        return _judge_newcomer(member, claim, met)
    if claim.lineage != own.lineage:
        is_new = claim.standing == Standing.FOUNDING and own.has_leader
        return Verdict.IS_FORGOTTEN if is_new else Verdict.OTHER_LINEAGE
    if tells_another_history(view, claim):
        if claim.has_leader and not own.has_leader:
            return Verdict.SELF_OUTDATED
        return Verdict.IS_FORGOTTEN if own.has_leader else Verdict.WAITS
    if _counts(view, claim, named, met):
        return Verdict.COUNTS
    if view.replaced_at > view.applied_index:
        return Verdict.WAITS
    is_certain = named or met is not None or claim.standing == Standing.FOUNDING
    if own.has_leader and (is_certain or view.leads):
        return Verdict.IS_FORGOTTEN
    return Verdict.WAITS


def _judge_newcomer(member: Member | None, claim: Claim, met: LastSeen | None) -> Verdict:
    if member is None:
        return Verdict.WAITS
    if member.incarnation:
        return Verdict.COUNTS if member.incarnation == claim.incarnation else Verdict.WAITS
    is_same = met is None or met.incarnation == claim.incarnation
    return Verdict.COUNTS if is_same and not member.votes else Verdict.WAITS


def _counts(view: LocalView, claim: Claim, named: int, met: LastSeen | None) -> bool:
    if claim.last_index < view.acknowledged:
        return False
    if met is not None and met.incarnation == claim.incarnation and met.life not in claim.lives:
        return False
    if view.replaced_at <= view.applied_index and named == claim.incarnation != 0:
        return True
    if max(claim.named_at, claim.applied_index) < view.replaced_at:
        return False
    if claim.named_at > view.applied_index:
        return True
    if named:
        return named == claim.incarnation
    if met is not None:
        return met.incarnation == claim.incarnation
    return view.own.standing == claim.standing != Standing.SETTLED
