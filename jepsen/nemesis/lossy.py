"""Nemesis "lossy": an outage of some members' links, then packets that are lost and late.

After an outage both ends of each link dial, and their greetings cross, repeat and overtake each
other. Clients still reach all members. The rules lie in the table mangle of the affected members,
so they do not meet those of other nemeses.
"""

from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from random import Random
from typing import ClassVar

from jepsen.environment.cluster import Cluster, Need
from jepsen.environment.packet_filter import Impairment, PacketFilter
from jepsen.nemesis.fault import Arguments, InjectedFault, Options, PlannedFault
from jepsen.nemesis.partition import IPTABLES
from jepsen.nemesis.targets import choose_members

MANGLE = (*IPTABLES, "-t", "mangle")
QUEUES = 1 << 16


class Lossy:
    """Drops and delays what some members send to others, and what they get from them.

    The outage takes a share of the fault's time; it may be none.
    """

    name: ClassVar[str] = "lossy"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.NAMESPACES, Need.PACKET_QUEUES})
    is_alone: ClassVar[bool] = False

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the members, the share of the outage, the loss and the delay."""
        return "lossy", {
            "who": chance.choice(("leader", "followers", "followers", "all")),
            "outage_percent": chance.choice((0, 50, 50)),
            "loss_percent": chance.choice((5, 20, 20, 40)),
            "delay_ms_max": chance.choice((10, 100, 500)),
        }

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Send the packets through a filter; remove it at the end."""
        targets = choose_members(fault.word("who"), cluster, fault.chance)
        outage_ms = (fault.until_ms - fault.at_ms) * fault.number("outage_percent") // 100
        how = Impairment(fault.number("loss_percent"), fault.number("delay_ms_max"), outage_ms)
        queue = fault.seed % QUEUES
        filters: list[PacketFilter] = []
        with ExitStack() as undo:
            for number in targets:
                with cluster.within(number):
                    filters.append(PacketFilter(queue, how, Random(f"{fault.seed}/{number}")))
                undo.callback(filters[-1].close)
                for rule in _rules(cluster, number, targets, queue):
                    cluster.run_in(number, (*MANGLE, "-A", *rule))
                    undo.callback(cluster.run_in, number, (*MANGLE, "-D", *rule))
            release = partial(_release, undo.pop_all(), filters)
        detail = (
            f"{fault.word('who')}: outage of {outage_ms} ms, then {how.loss_percent} % lost, "
            f"the others up to {how.delay_ms_max} ms late"
        )
        return InjectedFault(targets, detail, release)

    def heal(self, cluster: Cluster) -> None:
        """Remove all rules."""
        for number in range(cluster.slots):
            cluster.run_in(number, (*MANGLE, "-F"))


def _rules(
    cluster: Cluster, number: int, targets: Sequence[int], queue: int
) -> list[tuple[str, ...]]:
    """Return a member's rules. A packet between two targets passes the receiver's filter only."""
    senders = [each for each in range(cluster.slots) if each != number]
    receivers = [each for each in senders if each not in targets]
    to_queue = ("-j", "NFQUEUE", "--queue-num", str(queue), "--queue-bypass")
    return [
        (chain, flag, ",".join(map(cluster.address, others)), *to_queue)
        for chain, flag, others in (("INPUT", "-s", senders), ("OUTPUT", "-d", receivers))
        if others
    ]


def _release(undo: ExitStack, filters: Sequence[PacketFilter]) -> str:
    undo.close()
    dropped, passed = sum(each.dropped for each in filters), sum(each.passed for each in filters)
    return f"{dropped} packets dropped, {passed} passed"
