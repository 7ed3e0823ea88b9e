"""The peers of releases 0.1.0 and 0.1.1, whose dialler got its `wake` when they were started."""

from collections.abc import Callable

from net.etcd.maintenance import Maintenance
from net.observe.telemetry import Logger
from net.peers.dial import Adopt
from net.peers.peers import MemberPeers
from net.retired.dial import ThreadDialler
from server.configuration.config import Config
from server.directory.opening import Directory, Opened
from server.process.peering import peers_over, socket_dialler


def member_peers(
    config: Config,
    opened: Opened,
    maintenance: Maintenance,
    log: Logger,
    *,
    where: Directory,
    bits: Callable[[int], int],
    clock_us: Callable[[], int],
    adopt: Adopt,
) -> MemberPeers:
    """Return the other members of a running one. Raises TlsConfigError."""
    made = socket_dialler(config, adopt, wake=lambda: None)
    dialler = ThreadDialler(made.context, made.judge, adopt, made.is_plain_allowed)
    return peers_over(
        dialler, config, opened, maintenance, log, where=where, bits=bits, clock_us=clock_us
    )
