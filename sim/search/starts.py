"""The states from which scenarios start. All but `settled` are reached by the search's steps."""

from core.model.members import MemberRole
from core.model.operations import MemberIdentify, RoleAssign
from sim.search.calm import Calm, followers_of
from sim.search.cluster import Cluster
from sim.search.logs import Entry
from sim.search.states import Contact, Directory, Flaw, Node, World


def unfounded(cluster: Cluster, count: int, founders: int = 0) -> World:
    """Return members that have just started for the first time; `founders`: not all of them."""
    founding = frozenset(range(1, (founders or count) + 1))
    contacts = (Contact(),) * (count + 1)
    machines = (
        Node(each, founding if each in founding else frozenset(), 0, Directory(0, ()), contacts)
        for each in range(1, count + 1)
    )
    return World(tuple(cluster.shell.emptied(each, Flaw.NONE) for each in machines))


def settled(cluster: Cluster, count: int) -> World:
    """Return founders that follow a, and have a write.

    One entry names all of them, so that the followers are symmetric.
    """
    world = unfounded(cluster, count)
    everyone = tuple(each.id for each in world.nodes)
    for _ in range(2):
        for one in everyone:
            for other in everyone[one:]:
                world = cluster.greet(world, one, other)
        for each in everyone:
            world = cluster.stop_asking(world, each)
    world = cluster.elect(world, 1, everyone[1:], everyone[1:])
    names = frozenset(MemberIdentify(each.id, each.disk.incarnation) for each in world.nodes)
    world = cluster.raft.append(world, 1, Entry(0, names))
    return _written(cluster, world)


def alone(cluster: Cluster, count: int) -> World:
    """Return a cluster of one with a write, and machines that can join it."""
    return _written(cluster, _calm(cluster, unfounded(cluster, count, founders=1)))


def grown(cluster: Cluster, count: int) -> World:
    """Return a cluster that grew from a, as in k8s-dqlite's way, with copies of a.

    The copies are from when a was alone, and from when b had joined without a vote.
    """
    world = cluster.copy(alone(cluster, count), 1)
    world = cluster.copy(_calm(cluster, cluster.add(world, 1, 2, MemberRole.STAND_BY)), 1)
    vote = RoleAssign(2, MemberRole.VOTER, MemberRole.STAND_BY)
    world = _calm(cluster, cluster.propose(world, 1, vote, (2,)))
    return _written(cluster, _joined(cluster, world, first=3))


def recovered(cluster: Cluster, count: int) -> World:
    """Return a cluster of one that was restored, recovered or moved, and that others joined."""
    world = cluster.restore(alone(cluster, count), (1,), frozenset({1}), 1)
    world = _calm(cluster, world._replace(histories=frozenset(), excuses=frozenset()))
    return _joined(cluster, world, first=2)


def _joined(cluster: Cluster, world: World, first: int) -> World:
    for each in range(first, len(world.nodes) + 1):
        world = _calm(cluster, cluster.add(world, 1, each))
    return world


def _written(cluster: Cluster, world: World) -> World:
    return _calm(cluster, cluster.write(world, 1, followers_of(world, 1)))


def _calm(cluster: Cluster, world: World) -> World:
    return Calm(cluster).run(world, tuple(each.id for each in world.nodes))
