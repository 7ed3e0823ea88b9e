"""Datagrams between two namespaces are dropped, delayed and reordered as asked."""

import socket
import time
from collections.abc import Generator
from contextlib import closing
from pathlib import Path
from random import Random
from secrets import token_hex
from subprocess import run

import pytest

from jepsen.environment.cluster import ClusterError
from jepsen.environment.network import Namespaces, has_program, why_no_namespaces
from jepsen.environment.packet_filter import Impairment, PacketFilter
from jepsen.environment.registry import Registry
from jepsen.nemesis.admin_requests import wait_until

pytestmark = pytest.mark.full

QUEUE, PORT, SENT = 7, 9, 100


@pytest.fixture
def network(tmp_path: Path) -> Generator[Namespaces]:
    if why_not := why_no_namespaces() or ("" if has_program("iptables") else "no iptables"):
        pytest.skip(why_not)
    registry = Registry(token_hex(3), tmp_path)
    try:
        made = Namespaces(registry, 2)
        rule = ("-A", "INPUT", "-p", "udp", "-j", "NFQUEUE", "--queue-num", str(QUEUE))
        run([*made.entering(1), "iptables", "-w", *rule], check=True)
        yield made
    finally:
        assert registry.close() == []


def received(network: Namespaces, how: Impairment) -> list[int]:
    """Send numbered datagrams through a filter; return the numbers that arrive, in their order."""
    with network.within(0):
        sender = socket.socket(type=socket.SOCK_DGRAM)
    with network.within(1):
        receiver, packets = (
            socket.socket(type=socket.SOCK_DGRAM),
            PacketFilter(QUEUE, how, Random(1)),
        )
    with sender, receiver, closing(packets):
        receiver.bind((network.address(1), PORT))
        receiver.settimeout(60)
        for number in range(SENT):
            sender.sendto(bytes([number]), (network.address(1), PORT))
        assert wait_until(lambda: packets.passed + packets.dropped == SENT, 60)
        return [receiver.recv(1)[0] for _ in range(packets.passed)]


def test_a_share_of_the_packets_is_lost_and_the_others_stay_in_order(network: Namespaces) -> None:
    numbers = received(network, Impairment(20))
    assert 70 <= len(numbers) <= 90
    assert numbers == sorted(numbers)


def test_late_packets_overtake_each_other(network: Namespaces) -> None:
    began_s = time.monotonic()
    numbers = received(network, Impairment(0, delay_ms_max=300))
    assert time.monotonic() - began_s > 0.25
    assert numbers != sorted(numbers) == list(range(SENT))


def test_no_packet_passes_during_an_outage(network: Namespaces) -> None:
    assert received(network, Impairment(0, outage_ms=600_000)) == []


def test_a_queue_has_one_filter(network: Namespaces) -> None:
    with (
        network.within(1),
        closing(PacketFilter(QUEUE, Impairment(0), Random(1))),
        pytest.raises(ClusterError, match="netfilter queue 7: E"),
    ):
        PacketFilter(QUEUE, Impairment(0), Random(1))
