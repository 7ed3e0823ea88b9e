"""Measures this member and its machine: samples for the history, vitals, and gauges of /metrics."""

import os
import resource
import time
from collections.abc import Callable, Iterator
from functools import lru_cache

from core.cluster.disputes import FORKS
from core.cluster.upgrading import HeldBack, held_back
from core.management.tables import TrustedKey
from core.mvcc.state import State
from core.mvcc.usage import history_bytes, uncompacted_revisions
from net.disk import RealDisk
from net.event_loop.driver import Driver
from net.peers.greeter import Greeter
from net.transport.tls import file_validity
from server.configuration.config import Config
from server.configuration.memory import memory_use, resident_bytes
from server.directory.protection import offer_of
from server.directory.rejoining import folders_with_lost_writes
from server.directory.repairs import unacknowledged
from server.doctor.facts import MEMBER_CERTIFICATE, SHARED_CERTIFICATE, Certificate, Refused, Vitals
from server.doctor.history import History, Sample
from server.version import TRINE_BUILD


class Instruments:
    """Reads the state of one running member. Nothing here walks over its keys."""

    def __init__(
        self,
        driver: Driver,
        config: Config,
        free_bytes: Callable[[], int],
        greeter: Greeter | None = None,
    ) -> None:
        self._greeter = greeter
        self._driver = driver
        self._config = config
        self._free_bytes = free_bytes
        self._began_s = time.monotonic()
        self.history = History(self.sample())

    def sample(self) -> Sample:
        """Return the numbers that the history keeps."""
        node, metrics = self._driver.node, self._driver.metrics
        return Sample(
            at_s=time.monotonic(),
            revision=node.state.revision,
            uncompacted_revisions=uncompacted_revisions(node.state),
            used_bytes=node.state.resident_bytes,
            memory_bytes=resident_bytes(),
            slow_watchers=len(node.hub.unsynced),
            requests=sum(each.started for each in metrics.rpc.values()),
            slow_requests=metrics.slow_requests_total,
            leader_changes=metrics.leader_changes_seen_total,
            backup_failures=metrics.backup_failures_total,
            archive_gaps=metrics.archive_gaps_total,
            forced_compactions=node.room.compactions,
            syncs=tuple(metrics.wal_fsync_us.counts),
        )

    def measure(self) -> None:
        """Set the gauges of history, disk, memory, data directories, clock and certificates."""
        state, metrics = self._driver.node.state, self._driver.metrics
        metrics.uncompacted_revisions = uncompacted_revisions(state)
        metrics.history_bytes = history_bytes(state)
        metrics.disk_available_bytes = self._free_bytes()
        metrics.memory_used_bytes, metrics.memory_limit_bytes, _ = memory_use()
        metrics.two_histories = sum(each.matter in FORKS for each in self._refused())
        metrics.refuses_clients = int(self._greeter is not None and self._greeter.refuses_clients)
        metrics.lost_writes = len(list(folders_with_lost_writes(RealDisk(), self._config.data_dir)))
        metrics.unacknowledged_repairs = len(self._repairs())
        metrics.clock_s = round(time.time())
        ends_s = [each.ends_s for each in certificates(self._config)]
        metrics.certificate_expiry_s = min(ends_s + client_certificate_ends(state), default=0)

    def held_back(self) -> HeldBack | None:
        """Return the members that wait for the upgrade of others."""
        node = self._driver.node
        return held_back(node.state, node.membership.contacts, node.now_ms)

    def vitals(self) -> Vitals:
        """Return what this member says of itself. The gauges must be up to date."""
        driver, metrics, now = self._driver, self._driver.metrics, self.sample()
        leader = driver.engine.role.leader
        files_max, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        held = self.held_back() or HeldBack((), ())
        offered = offer_of(self._config).protection
        return Vitals(
            id=f"{driver.node.config.member_id:x}",
            version=TRINE_BUILD,
            clock_ms=time.time_ns() // 1_000_000,
            uptime_s=int(now.at_s - self._began_s),
            leader=f"{leader:x}" if leader else "",
            linked=tuple(f"{each:x}" for each, peer in metrics.peers.items() if peer.is_active),
            commit_index=driver.engine.commit_index,
            applied_index=driver.node.state.applied_index,
            quota_bytes=metrics.quota_backend_bytes,
            is_disk_full=driver.space.is_full,
            disk_free_bytes=metrics.disk_available_bytes,
            memory_used_bytes=metrics.memory_used_bytes,
            memory_limit_bytes=metrics.memory_limit_bytes,
            open_files=_open_files(metrics.connections),
            open_files_max=files_max,
            slow_watchers=now.slow_watchers,
            certificates=tuple(certificates(self._config)),
            has_auto_compaction=self._config.compaction is not None,
            backup_interval_s=metrics.backup_interval_s,
            backup_last_s=metrics.backup_last_success_s,
            archive_interval_s=metrics.archive_interval_s,
            archive_from_s=metrics.archive_from_s,
            archive_until_s=metrics.archive_until_s,
            is_archive_writer=bool(metrics.archive_is_writer),
            is_disk_stalled=bool(metrics.disk_stalled),
            recent=self.history.recent(now),
            is_damaged=metrics.damaged_files > 0,
            damage_found=metrics.damage_found_total,
            held_back=tuple(f"{each:x}" for each in held.waiting),
            outdated=tuple(f"{each:x}" for each in held.outdated),
            applied_term=driver.node.state.applied_term,
            refuses_clients=bool(metrics.refuses_clients),
            refused=self._refused(),
            lost_writes=metrics.lost_writes,
            repairs=self._repairs(),
            raft_engine=self._config.raft_engine,
            compacts_for_room=driver.node.config.compacts_for_room,
            disarms_nospace=driver.node.config.disarms_nospace,
            protection=None if offered is None else offered.value,
            is_encrypted=self._config.encryption.source is not None,
        )

    def _repairs(self) -> tuple[str, ...]:
        return tuple(each.value for each in unacknowledged(RealDisk(), self._config.data_dir))

    def _refused(self) -> tuple[Refused, ...]:
        disputes = {} if self._greeter is None else self._greeter.disputes
        return tuple(
            Refused(f"{peer:x}", matter, claim.applied_index, claim.applied_term, claim.leader != 0)
            for peer, (matter, claim) in sorted(disputes.items())
        )


def client_certificate_ends(state: State) -> list[int]:
    """Return when the certificates of the clients in the trust store end."""
    return [row.expires for row in state.management.rows(TrustedKey) if row.expires]


def certificates(config: Config) -> Iterator[Certificate]:
    """Yield the validity of each certificate file that can be read, once for each file."""
    flags: dict[str, str] = {}
    if (peer := config.peer_tls) is not None and config.trust is not None:
        flags = {peer.cert_file: MEMBER_CERTIFICATE, peer.trusted_ca_file or "": "ca.crt"}
    elif peer is not None and config.peer_pinned:
        flags = {peer.cert_file: SHARED_CERTIFICATE}
    for tls, prefix in ((config.client_tls, "--"), (config.peer_tls, "--peer-")):
        if tls is not None:
            if not tls.is_automatic:
                flags.setdefault(tls.cert_file, f"{prefix}cert-file")
            if tls.trusted_ca_file:
                flags.setdefault(tls.trusted_ca_file, f"{prefix}trusted-ca-file")
    if config.peer_dial_pair is not None:
        flags.setdefault(config.peer_dial_pair[0], "--peer-client-cert-file")
    for path, flag in flags.items():
        try:
            status = os.stat(path)
        except OSError:
            # It is being replaced, or gone; the listener logs that, and keeps what it had read.
            continue
        if found := _certificate(flag, path, (status.st_ino, status.st_ctime_ns)):
            yield found


@lru_cache(maxsize=16)
def _certificate(flag: str, path: str, _edition: tuple[int, int]) -> Certificate | None:
    validity = file_validity(path, has_authorities=flag.endswith("ca-file"))
    if validity is None:
        return None
    return Certificate(flag, int(validity.begins_s), int(validity.ends_s))


def _open_files(connections: int) -> int:
    """Count descriptors; without /proc, or a free one to list it with, only the connections."""
    try:
        return len(os.listdir("/proc/self/fd"))
    except OSError:
        return connections
