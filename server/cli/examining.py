"""Asks members for the facts of their cluster, for `trine doctor` and `trine compact`."""

import json
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Final, NamedTuple

import attrs
from rich.console import Console
from rich.status import Status

from core.cluster.disputes import Matter
from net.pb import doctor_pb2 as pb
from server.client.calls import Access, CallError, call
from server.doctor.facts import VOTER, Facts, Member, from_json

EXAMINING_S: Final = 5
"""Added to the timeout: a member waits about this long for the others, and for its count."""


class Answers(NamedTuple):
    """What the endpoints said."""

    facts: dict[str, Facts]
    faults: list[str]

    @property
    def best(self) -> str:
        """The endpoint that sees most: in a partition, a voter on the leader's side."""

        def sight(endpoint: str) -> tuple[bool, bool, bool, int]:
            facts = self.facts[endpoint]
            own = [each for each in facts.reports if each.id == facts.examiner]
            has_leader = any(each.leader for each in own)
            # An empty member may not know all members.
            has_data = any(each.applied_index for each in own)
            votes = any(each.role == VOTER for each in facts.members if each.id == facts.examiner)
            return has_leader, has_data, votes, len(facts.reports)

        return max(self.facts, key=sight)

    @property
    def outsiders(self) -> tuple[Member, ...]:
        """The members at the endpoints that `best` does not list."""
        listed = {each.id for each in self.facts[self.best].members}
        asked = (e for seen in self.facts.values() for e in seen.members if e.id == seen.examiner)
        return tuple(each for each in asked if each.id not in listed)

    @property
    def clusters(self) -> set[str]:
        """The ids of the endpoints' clusters. An empty member that waits to be added has none."""
        reports = self.facts[self.best].reports if self.facts else ()
        refused = (one for each in reports for one in each.refused)
        waiting_ids = {each.member for each in refused if each.matter == Matter.OTHER_NOT_ADDED}
        return {each.cluster for each in self.facts.values() if each.examiner not in waiting_ids}


def examine(access: Access, endpoint: str, *, usage: bool = False) -> Facts:
    """Ask one member; only `usage` needs a login. Raises CallError."""
    login = access.login if usage else None
    patient = attrs.evolve(access, timeout_s=access.timeout_s + EXAMINING_S, login=login)
    request = pb.ExamineRequest(usage=usage).SerializeToString()
    try:
        answer = call(
            patient, endpoint, "/trinepb.Doctor/Examine", request, pb.ExamineResponse.FromString
        )
    except CallError as fault:
        if fault.is_unimplemented:
            text = "this is etcd, or an older release of Trine; use trine status and etcdctl there"
            raise CallError(f"{endpoint}: {text}") from fault
        raise
    try:
        return from_json(Facts, json.loads(answer.facts))
    except (TypeError, ValueError) as fault:
        raise CallError(f"{endpoint}: cannot read its answer: {fault}") from fault


def examine_all(access: Access) -> Answers:
    """Ask all endpoints at once."""
    answers = Answers({}, [])
    with ThreadPoolExecutor() as pool:
        asked = {each: pool.submit(examine, access, each) for each in access.endpoints}
    for endpoint, answer in asked.items():
        try:
            answers.facts[endpoint] = answer.result()
        except CallError as fault:
            answers.faults.append(str(fault))
    return answers


@contextmanager
def waiting(text: str) -> Generator[Status]:
    """Show what is going on, on standard error, if that is a terminal."""
    with Console(stderr=True).status(text) as status:
        yield status
