"""Connections between members behave like TCP, each on its own."""

from net.peers.frames import framed
from net.peers.hello import PING
from sim.environment.network import Network
from sim.environment.wires import WireDialler, Wires
from sim.environment.world import World
from sim.tier_1.links import contacts_of

FRAMES = [framed(PING, bytes([number])) for number in range(40)]


class Machine:
    def __init__(self):
        self.has_power = self.listens = True
        self.accepted = []

    def is_off(self):
        return not self.has_power

    def is_listening(self):
        return self.listens

    def accept(self, end, info):
        self.accepted.append(end)


def two_machines():
    world = World(1)
    wires = Wires(Network(world, 2), lambda _: "message")
    wires.hosts.update({0: Machine(), 1: Machine()})
    return world, wires.network, wires


def dialled(world, wires, *, ms):
    results, dialler = [], WireDialler(wires, 0, lambda *_: None)
    dialler.start(dialler.deliver)
    dialler.dial(contacts_of([2])[2], results.append)
    world.run_until(world.now_us + ms * 1000)
    return results


def test_bytes_keep_their_order_through_packet_loss_and_a_partition():
    world, network, wires = two_machines()
    near, far = wires.pair(0, 1)
    network.drop(0, 1, 30, on=True)
    for place, frame in enumerate(FRAMES):
        near.send(frame)
        if place == 10:
            network.hold(0, 1, on=True)
    world.run_until(60_000_000)
    assert far.recv(1 << 20) is None
    network.hold(0, 1, on=False)
    world.run_until(120_000_000)
    assert far.recv(1 << 20) == b"".join(FRAMES)


def test_a_newer_connection_overtakes_an_older_one():
    world, network, wires = two_machines()
    (old, old_far), (new, new_far) = wires.pair(0, 1), wires.pair(0, 1)
    network.delay(0, 1, 10_000_000, on=True)
    old.send(FRAMES[0])
    network.delay(0, 1, 10_000_000, on=False)
    new.send(FRAMES[1])
    world.run_until(2_000)
    assert (old_far.recv(99), new_far.recv(99)) == (None, FRAMES[1])


def test_a_forgotten_connection_stays_open_and_silent_at_its_other_end():
    world, _, wires = two_machines()
    near, far = wires.pair(0, 1)
    assert wires.forget(0, 1)
    near.close()
    far.send(FRAMES[0])
    world.run_until(60_000_000)
    assert (near.error, far.is_readable()) == ("connection reset by peer", False)


def test_a_dial_is_accepted_or_refused_or_times_out():
    world, _, wires = two_machines()
    [opened] = dialled(world, wires, ms=10)
    assert (opened.info.names, len(wires.hosts[1].accepted)) == (("m2",), 1)
    wires.hosts[1].listens = False
    assert dialled(world, wires, ms=10) == ["connection refused"]
    wires.hosts[1].has_power = False
    results = dialled(world, wires, ms=4_999)
    assert results == []
    world.run_until(world.now_us + 1_000)
    assert results == ["timed out"]
