"""The states of the search: immutable values, equal if nothing that follows can tell them apart.

Random numbers are canonical by construction: each machine counts its starts, and that count is the
number of the start, and of the incarnation that it draws. The rules compare such numbers only
within one member id. Fields marked *ghost* are read by the checks alone.

The number of a machine is its address. A member id is that address with a token, and a cluster id
the founders' addresses with a salt, as the real ones are hashes of those.
"""

from enum import IntEnum, auto
from typing import NamedTuple, TypeVar

from core.cluster.conduct import Doubt
from core.cluster.incarnations import Claim, LastSeen, Verdict
from sim.search.logs import NO_LOG, Log, Renaming

SUCCESSOR = 1000
"""The successor that a start draws is the number of the start plus this."""

T = TypeVar("T")


class Flaw(IntEnum):
    """How a fault has touched a directory."""

    NONE = 0
    COPY = auto()
    """It was put back from a copy."""
    FOUNDS_AGAIN = auto()
    """A founder made it after it had lost its disk."""


class Excuse(IntEnum):
    """The cases in which no rule can prevent a second history; docs/SIMULATOR.md states them."""

    UNSEEN_COPY = auto()
    UNSEEN_FOUNDER = auto()
    UNREACHED_BY_SOLE_VOTER = auto()
    UNREACHED_BY_FOUNDER = auto()
    OPERATOR = auto()


class Known(NamedTuple):
    """What a directory durably holds about another member."""

    met: LastSeen | None = None
    foreign_life: int = 0
    pins: frozenset[int] = frozenset()


class Ids(NamedTuple):
    """The cluster id and the member id in a directory."""

    founders: frozenset[int] = frozenset()
    salt: int = 0
    token: int = 0

    @property
    def cluster(self) -> tuple[frozenset[int], int]:
        """The cluster id."""
        return self.founders, self.salt


class Directory(NamedTuple):
    """The durable state of a member."""

    incarnation: int
    known: tuple[Known, ...]
    """By member id."""
    lives: tuple[int, ...] = ()
    log: Log = NO_LOG
    applied_index: int = 0
    base: int = 0
    """The index of its snapshot: it cannot send earlier entries, nor fall back behind it."""
    term: int = 0
    began_alone: bool = False
    is_joining: bool = False
    """Whether it began empty, and has not applied the entry that names it."""
    admitted_at: int = 0
    """The entry that names it, if a peer showed it that index while it was empty."""
    is_given_up: bool = False
    flaw: Flaw = Flaw.NONE
    """Ghost."""
    ids: Ids = Ids()
    accepts_copies: bool = False

    @property
    def applied(self) -> Log:
        """The entries that it has applied, which are all that it knows to be committed."""
        return self.log.prefixes[self.applied_index]


class Contact(NamedTuple):
    """What a running member holds in memory about another."""

    link: Claim | None = None
    """Incarnation and `named_at` of the directory to which its end of a connection is open."""
    doubt: Doubt = Doubt.NONE
    match: int = 0
    applicant: int = 0
    has_answered: bool = False
    was_asked: bool = False
    """Ghost: whether it has greeted that member with a log, or waited for it in vain."""
    has_warned: bool = False
    """Ghost: whether that member knew of this one's flaw when it last greeted with a log."""


class Node(NamedTuple):
    """A running member. One that is down is one that has restarted and takes no step."""

    id: int
    founders: frozenset[int]
    """The cluster that its flags found in an empty directory; none if they join one."""
    life: int
    disk: Directory
    contacts: tuple[Contact, ...]
    """By member id."""
    leader: int = 0
    asks: bool = False
    founding_index: int = 0
    seen_applied: tuple[tuple[int, int], ...] = ()
    """While it is empty: lineages, each with the highest applied index in any claim."""
    token: int = 0
    """What its flags make ids of, beside the founders: the token, and how URLs are spelt."""

    @property
    def leads(self) -> bool:
        """Whether it takes itself for the leader."""
        return self.leader == self.id

    def with_disk(self, disk: Directory) -> "Node":
        """Return this member after a write to its directory."""
        return self if disk == self.disk else self._replace(disk=disk)

    def with_contact(self, peer: int, contact: Contact) -> "Node":
        """Return this member with other facts about a peer in memory."""
        if contact == self.contacts[peer]:
            return self
        return Node._make((*self[:4], replaced(self.contacts, peer, contact), *self[5:]))

    def with_known(self, peer: int, known: Known) -> "Node":
        """Return this member with other durable facts about a peer."""
        if known == self.disk.known[peer]:
            return self
        return self._replace(disk=self.disk._replace(known=replaced(self.disk.known, peer, known)))

    def without_link(self, peer: int) -> "Node":
        """Return this member after its end of a connection has closed."""
        contact = self.contacts[peer]
        if contact.link is None:
            return self
        return self.with_contact(peer, contact._replace(link=None, applicant=0))


class Before(NamedTuple):
    """What a member knew when it sent its challenge."""

    acknowledged: int
    term: int
    applied_index: int
    seen_applied: tuple[tuple[int, int], ...]
    met: LastSeen | None
    standing: int


class End(NamedTuple):
    """One end of a greeting: its process, and what it has noted and sent so far."""

    id: int
    life: int = 0
    """0 until the connection has reached a process."""
    before: Before | None = None
    claim: Claim | None = None
    verdict: Verdict | None = None
    knows_better: bool = False
    """Ghost: whether it knew of a flaw of the other directory when the greeting began."""


class Greeting(NamedTuple):
    """A connection that is not open yet, with one message on its way."""

    sent: int
    """How many messages were sent, with this one."""
    sender: End
    receiver: End


class World(NamedTuple):
    """All members, and what lies between and beside them."""

    nodes: tuple[Node, ...]
    """The member with id 1 first."""
    greetings: frozenset[Greeting] = frozenset()
    copies: frozenset[tuple[int, Directory]] = frozenset()
    """Copies that can be put back, each with its member."""
    histories: frozenset[Log] = frozenset()
    """Ghost: the longest committed logs; several after a fork."""
    excuses: frozenset[Excuse] = frozenset()
    """Ghost."""

    def node(self, member: int) -> Node:
        """Return a member by its id."""
        return self.nodes[member - 1]

    def are_linked(self, one: int, other: int) -> bool:
        """Whether both ends of a connection between two members are open."""
        nodes = self.nodes
        return bool(nodes[one - 1].contacts[other].link and nodes[other - 1].contacts[one].link)

    def linked_to(self, member: int) -> list[int]:
        """Return the members with which one can exchange Raft's messages."""
        return [each.id for each in self.nodes if self.are_linked(member, each.id)]

    def ordered_greetings(self) -> list[Greeting]:
        """Return the delayed greetings in an order that does not depend on hashes."""
        return sorted(self.greetings, key=repr) if len(self.greetings) > 1 else [*self.greetings]

    def with_nodes(self, *changed: Node) -> "World":
        """Return the state with these members; an end that they closed closes the other end."""
        nodes = list(self.nodes)
        for node in changed:
            nodes[node.id - 1] = node
        for node in changed:
            before = self.nodes[node.id - 1].contacts
            if before is node.contacts:
                continue
            for peer, contact in enumerate(node.contacts):
                if contact.link is None and before[peer].link is not None:
                    nodes[peer - 1] = nodes[peer - 1].without_link(node.id)
        return World(tuple(nodes), *self[1:])


def replaced(values: tuple[T, ...], index: int, value: T) -> tuple[T, ...]:
    """Return a tuple with another value at one index."""
    return (*values[:index], value, *values[index + 1 :])


def letter(member: int) -> str:
    """Return the name of a member in schedules."""
    return chr(ord("a") + member - 1)


class Mirror:
    """Renames the members of states: the result behaves as the original does."""

    def __init__(self, names: Renaming) -> None:
        self._names = names
        self._sources = [names.index(each) for each in range(len(names))]
        self._nodes: dict[Node, Node] = {}

    def __call__(self, world: World) -> World:
        """Return a state with the other names."""
        names = self._names
        return World(
            tuple([self._node(world.node(each)) for each in self._sources[1:]]),
            frozenset(
                Greeting(sent, self._end(sender), self._end(receiver))
                for sent, sender, receiver in world.greetings
            ),
            frozenset((names[member], self._disk(disk)) for member, disk in world.copies),
            frozenset(each.renamed(names) for each in world.histories),
            world.excuses,
        )

    def _node(self, node: Node) -> Node:
        found, names = self._nodes.get(node), self._names
        if found is None:
            found = self._nodes[node] = node._replace(
                id=names[node.id],
                founders=frozenset(names[each] for each in node.founders),
                disk=self._disk(node.disk),
                contacts=tuple(node.contacts[each] for each in self._sources),
                leader=names[node.leader],
            )
        return found

    def _disk(self, disk: Directory) -> Directory:
        known = tuple(disk.known[each] for each in self._sources)
        ids = disk.ids._replace(founders=frozenset(self._names[each] for each in disk.ids.founders))
        return disk._replace(ids=ids, known=known, log=disk.log.renamed(self._names))

    def _end(self, end: End) -> End:
        claim = end.claim and end.claim._replace(leader=self._names[end.claim.leader])
        return end._replace(id=self._names[end.id], claim=claim)
