"""The states from which scenarios start: the search's steps, and changes of flags."""

from core.model.members import MemberRole
from core.model.operations import MemberIdentify, RoleAssign
from sim.search.calm import Calm, followers_of
from sim.search.cluster import Cluster
from sim.search.logs import DRAWN, Entry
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
    return _settled(cluster, unfounded(cluster, count))


def _settled(cluster: Cluster, world: World) -> World:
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
    world = cluster.restore(alone(cluster, count), (1,), frozenset({1}), 1, salt=1)
    world = _calm(cluster, world._replace(histories=frozenset(), excuses=frozenset()))
    return _joined(cluster, world, first=2)


def restored(cluster: Cluster, count: int) -> World:
    """Return founders that were all restored, with another token than that of their flags."""
    everyone = tuple(range(1, count + 1))
    world = cluster.restore(settled(cluster, count), everyone, frozenset(everyone), 1, token=1)
    return _settled(cluster, world._replace(histories=frozenset(), excuses=frozenset()))


def grown_and_listed(cluster: Cluster, count: int) -> World:
    """Return a cluster that grew from a, and whose flags now list all members as founders."""
    return _listing(grown(cluster, count)._replace(copies=frozenset()), first=1)


def recovered_and_listed(cluster: Cluster, count: int) -> World:
    """Return a recovered cluster whose flags list all members as founders."""
    return _listing(recovered(cluster, count), first=1)


def readdressed(cluster: Cluster, count: int) -> World:
    """Return a cluster that grew from a, which got its peer URL after its first start."""
    world = grown(cluster, count)._replace(copies=frozenset())
    return world.with_nodes(world.node(1)._replace(token=1))


def renewed(cluster: Cluster, count: int) -> World:
    """Return a cluster whose founders have all left: new members have their addresses and flags.

    Its log begins with those members, as after a snapshot. Only its id is still that of the flags.
    """
    world = unfounded(cluster, count)
    for node in world.nodes:
        disk = cluster.shell.emptied(node._replace(token=DRAWN), Flaw.NONE).disk
        disk = disk._replace(ids=node.disk.ids._replace(token=DRAWN), lives=())
        world = world.with_nodes(cluster.shell.started(node, disk))
    return _settled(cluster, world)


def unlisted(cluster: Cluster, count: int) -> World:
    """Return a cluster in which the flags of all but a list each other, and not a."""
    return _listing(settled(cluster, count), first=2)


def scaled(cluster: Cluster, count: int) -> World:
    """Return a cluster of one with a write, and empty machines whose flags list all as founders."""
    world = _listing(alone(cluster, count), first=1)
    for each in range(2, count + 1):
        world = cluster.lose_disk(world, each)
    return world


def copied_in_turn(cluster: Cluster, count: int) -> World:
    """Return members on copies that were made one after the other; the last accepts the others."""
    world = settled(cluster, count)
    for each in range(1, count + 1):
        world = cluster.copy(world, each)
        world = _calm(cluster, cluster.restart(world, each, world.node(each).disk.applied_index))
    for each, disk in world.copies:
        world = cluster.put_back(world, each, disk)
    newest = frozenset({world.node(count).disk.applied})
    world = world._replace(copies=frozenset(), histories=newest)
    return cluster.accept_copies(_calm(cluster, world), count)


def _listing(world: World, first: int) -> World:
    founders = frozenset(range(first, len(world.nodes) + 1))
    return world.with_nodes(*(world.node(each)._replace(founders=founders) for each in founders))


def _joined(cluster: Cluster, world: World, first: int) -> World:
    for each in range(first, len(world.nodes) + 1):
        world = _calm(cluster, cluster.add(world, 1, each))
    return world


def _written(cluster: Cluster, world: World) -> World:
    return _calm(cluster, cluster.write(world, 1, followers_of(world, 1)))


def _calm(cluster: Cluster, world: World) -> World:
    return Calm(cluster).run(world, tuple(each.id for each in world.nodes))
