"""Creates the connections to other members and the Raft engine from the configuration.

Rule: composition only. The log determines who the members are; the list of `--initial-cluster`, or
the answer of the cluster that was joined, only counts for members without an applied entry.
"""

from collections.abc import Callable, Mapping, Sequence, Set
from random import Random

from attrs import frozen

from core.cluster.timeouts import stretched_ms
from core.model.ids import Index
from core.model.members import Member
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import Driver
from net.event_loop.forwarding import may_be_forwarded
from net.journal import Journal
from net.observe.telemetry import SILENT, Logger
from net.peers.dial import Adopt, SocketDialler
from net.peers.hello import Contact
from net.peers.identity import hosts, is_loopback
from net.peers.limits import CALL_MS, DIAL_S_MAX
from net.peers.mesh import Dialler, Mesh, Self
from net.peers.peers import MemberPeers
from net.peers.snapshots import Snapshots
from net.peers.staging import Stager
from net.raft import pysyncobj
from net.raft.backlog import BACKLOG_BYTES_MIN
from net.raft.engine import RaftEngine
from net.raft.membership import Membership
from net.raft.replica import RaftConfig, Timing
from net.raft.replicator import Entry, LogBounds, Replicator
from net.store.batch import Identity
from net.store.meta import PROTECTION_NOTE
from net.transport.tls import CertificateNames, DiallingTls, ServerTls, TlsOptions
from server.cluster.peer_port import peer_tls as peer_tls
from server.configuration.clustering import is_local
from server.configuration.config import Config
from server.directory.identity import cluster_id, member_id
from server.directory.opening import (
    Directory,
    Engine,
    Opened,
    RefusedToStartError,
    engine_without_peers,
    load_received,
    restored_for,
)
from server.directory.owner import require_owner
from server.remedies import (
    Action,
    Step,
    do,
)


def has_peers(config: Config) -> bool:
    """Whether the cluster has, or can get, other members. Without a peer URL none can connect."""
    is_joining = config.initial_cluster_existing or config.joined is not None
    return is_joining or len(config.initial_cluster) > 1 or config.listen_peer_given


def identity_of(config: Config) -> Identity:
    """Return the IDs of a member that starts for the first time."""
    if config.joined is not None:
        return Identity(config.joined.cluster_id, config.joined.member_id)
    founders = founding(config)
    own = member_id(_own_urls(config), config.initial_cluster_token)
    return Identity(cluster_id([each.id for each in founders]), own)


def founding(config: Config) -> Sequence[Member]:
    """Return the first members of a new cluster, sorted by ID; none when joining a cluster."""
    if config.joined is not None or config.initial_cluster_existing:
        return ()
    token, listed = config.initial_cluster_token, config.initial_cluster
    founders = [Member(member_id(one.peer_urls, token), one.name, one.peer_urls) for one in listed]
    if len(founders) == 1:
        # Only a single member can include its client URLs: several must write identical entries.
        founders = [founders[0]._replace(client_urls=config.advertise_client)]
    return sorted(founders)


def raft_engine(config: Config, bits: Callable[[int], int]) -> Engine:
    """Return the factory of the Raft engine."""

    def create(member: int, bounds: LogBounds, journal: Journal) -> Replicator:
        before = Index(journal.first_index - 1)
        entries = journal.read(journal.first_index, journal.last_index)
        delay_ms = config.election_ms if config.avoids_leading else 0
        timing = Timing(config.heartbeat_ms, config.election_ms, campaign_delay_ms=delay_ms)
        alone_ms = 0 if journal.last_index > 1 or bounds.applied_index else _call_ms(config)
        return RaftEngine(
            RaftConfig(
                member,
                timing,
                kept_entries=config.catchup_entries,
                is_pack=may_be_forwarded,
                alone_ms=alone_ms,
                backlog_bytes=max(config.quota_bytes, BACKLOG_BYTES_MIN),
            ),
            bounds,
            base=(before, journal.term_at(before)),
            entries=(Entry(*each) for each in entries),
            chance=Random(bits(64)),
            make=pysyncobj.decisions if config.has_library_decide else None,
            stored=journal,
        )

    return create


def _call_ms(config: Config) -> int:
    """Return how long a new single-member cluster waits for connections from an older cluster.

    The manifest of a first member names it alone. If it lost its disk, the members of its old
    cluster connect to its address. On a loopback address, as in tests, it starts at once.
    """
    return CALL_MS if _is_remote(config) else 0


def _is_remote(config: Config) -> bool:
    """Whether other machines can dial this member. `member update` changes none of its flags."""
    is_advertised = not all(map(is_loopback, hosts(config.advertise_peer)))
    return is_advertised or not all(map(is_local, config.listen_peer))


def lone_engine(config: Config) -> Engine:
    """Return the factory of the engine of a member without a peer URL.

    It refuses a log that names other members: entries in it may not be committed, and committed
    entries may be missing from it.
    """

    def create(member: int, bounds: LogBounds, journal: Journal) -> Replicator:
        tail = journal.read(Index(bounds.applied_index + 1), journal.last_index)
        known = Membership(bounds.members, (Entry(*each) for each in tail)).members
        if any(each != member for each in known):
            raise RefusedToStartError(
                f"{config.data_dir} belongs to a cluster of {len(known)} members",
                do(
                    Step(
                        Action.PUT_FLAGS_BACK,
                        flags=("listen-peer-urls", "initial-advertise-peer-urls"),
                    )
                ),
            )
        make = pysyncobj.decisions if config.has_library_decide else None
        return engine_without_peers(member, bounds, journal, make)

    return create


def require_own_directory(config: Config, opened: Opened) -> None:
    """Raise RefusedToStartError if the flags are those of another member than the directory's.

    On each other's directories two members would both reach a third, and never each other.
    """
    members, own = opened.driver.node.state.members.values(), opened.identity.member_id
    require_owner(config.data_dir, members, own, name=config.name, urls=config.advertise_peer)


def _own_urls(config: Config) -> tuple[str, ...]:
    for one in config.initial_cluster:
        if one.name == config.name:
            return one.peer_urls
    return config.advertise_peer


def first_contacts(config: Config, restored: Sequence[Member] = ()) -> Mapping[int, Contact]:
    """Return the members that the configuration names, or those that a snapshot was restored for.

    A member that was restored alone uses the configuration, which may have newer URLs.
    """
    if len(restored) > 1:
        return {each.id: Contact(each.id, each.name, each.peer_urls) for each in restored}
    if config.joined is not None:
        return {
            each.id: Contact(each.id, each.name, each.peer_urls) for each in config.joined.members
        }
    contacts: dict[int, Contact] = {}
    for member in config.initial_cluster:
        number = member_id(member.peer_urls, config.initial_cluster_token)
        contacts[number] = Contact(number, member.name, member.peer_urls)
    return contacts


@frozen
class LogRoster:
    """Implements `net.peers.mesh.Roster`. Applied members override those of the configuration."""

    driver: Driver
    first: Mapping[int, Contact]

    @property
    def contacts(self) -> Mapping[int, Contact]:
        """Names and peer URLs: applied members, and founders that the log still names."""
        applied = self.driver.node.state.members
        named = self.driver.engine.members
        contacts = {
            each: contact
            for each, contact in self.first.items()
            if each not in self.removed and (each in named or not applied)
        }
        for each, member in applied.items():
            contacts[each] = Contact(each, member.name, tuple(member.peer_urls))
        return contacts

    @property
    def known(self) -> Set[int]:
        """Ids of all members, also of those whose log entry is not applied yet."""
        return (self.contacts.keys() | self.driver.engine.members.keys()) - self.removed

    @property
    def removed(self) -> Set[int]:
        """Ids of removed members, which are never used again."""
        return self.driver.node.state.removed


def dialling_tls(config: Config, log: Logger) -> DiallingTls | None:
    """Return the TLS of connections that this member opens, if any. Raises TlsConfigError."""
    options = peer_tls(config)
    return None if options is None else DiallingTls(options, config.peer_dial_pair, log)


def socket_dialler(
    config: Config, adopt: Adopt, wake: Callable[[], None], tls: DiallingTls | None = None
) -> SocketDialler:
    """Return the dialler with this member's certificates. Raises TlsConfigError."""
    tls = tls or dialling_tls(config, SILENT)
    return SocketDialler(
        None if tls is None else tls.context,
        _judge(peer_tls(config)),
        adopt,
        config.peer_plaintext,
        wake=wake,
        is_automatic=config.has_automatic_peer_tls,
        timeout_s=stretched_ms(int(DIAL_S_MAX * 1000), config.election_ms) / 1000,
    )


def peers_over(
    dialler: Dialler,
    config: Config,
    opened: Opened,
    maintenance: Maintenance,
    log: Logger,
    *,
    where: Directory,
    bits: Callable[[int], int],
    clock_us: Callable[[], int],
) -> MemberPeers:
    """Return the other members of a running one, over the connections that `dialler` opens."""
    identity = opened.identity
    me = Self(
        identity.cluster_id,
        identity.member_id,
        bits(64),
        config.peer_pinned,
        election_ms=config.election_ms,
    )
    first = first_contacts(config, restored_for(opened.driver.store))
    roster = LogRoster(opened.driver, first)
    greeter, changed = opened.greeter, maintenance.on_directory_change
    if greeter is not None:
        greeter.is_remote, greeter.has_old_files = _is_remote(config), bool(where.home)
    mesh = Mesh(me, roster, dialler, log, bits, clock_us, greeter, on_directory_change=changed)
    inputs = [] if greeter is None else greeter.inputs
    peers = MemberPeers(mesh, opened.driver.metrics, log, mesh.contradicted, inputs=inputs)
    peers.snapshots = Snapshots(
        mesh,
        opened.driver,
        maintenance,
        Stager(
            where.disk,
            where.data,
            where.vfs,
            identity.cluster_id,
            identity.member_id,
            load_received,
            0 if greeter is None else greeter.incarnation.number,
            str(opened.driver.store.meta.notes.get(PROTECTION_NOTE, "")),
        ),
        log,
        peers.give,
    )
    return peers


def _judge(options: TlsOptions | None) -> Callable[[CertificateNames], str | None]:
    """Return the check for the certificate of a member that was dialled: an error, or None."""
    if options is None or options.is_automatic:
        return lambda names: None
    # The listener for members uses the same files, and logs what is wrong with them.
    tls = ServerTls(options, SILENT, alpn=())

    def refusal(names: CertificateNames) -> str | None:
        tls.context()  # Reloads changed files.
        return tls.refusal(names)

    return refusal
