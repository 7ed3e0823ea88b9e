"""From the settings to a running member: checks them, enrols, joins, and runs it."""

from __future__ import annotations

import os
import platform
import socket
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import attrs
import trio

from net.disk import RealDisk
from net.journal.scan import SUFFIX
from net.native import twins
from net.observe.telemetry import Logger
from server.configuration.clustering import Joined
from server.configuration.config import Config, ConfigError, configure, data_dir_of
from server.configuration.data_directories import CERTS, is_for_takeover
from server.configuration.dqlite import JOIN
from server.configuration.logs import Outputs, open_outputs
from server.configuration.preflight import address_of, is_begun, preflight
from server.configuration.settings import Settings
from server.configuration.storage_directory import adopt
from server.directory.layout import ORIGIN
from server.directory.state import Condition, inspect
from server.process.refusing import log_refusal
from server.process.stopping import end_at_signals
from server.process.systemd import ServiceManager
from server.version import ETCD_VERSION, TRINE_BUILD


def checked_config(settings: Settings) -> tuple[Config, Outputs]:
    """Check the settings and this machine, and open the outputs of the log. Raises ConfigError."""
    try:
        config = configured(settings)
        return config, open_outputs(config.logging)
    except OSError as fault:
        sentence = f"--log-outputs: cannot write {fault.filename}: {fault.strerror}."
        raise ConfigError([sentence]) from fault


def uses_tokens(settings: Settings) -> bool:
    """Whether the member belongs to a cluster with join tokens, or is about to."""
    # An empty --join counts: after a failed `trine token create` no second cluster must begin.
    return "join" in settings.given or os.path.lexists(os.path.join(data_dir_of(settings), CERTS))


def configured(settings: Settings) -> Config:
    """Check the settings and this machine. Raises ConfigError."""
    if uses_tokens(settings):
        # Imported here: other members start without loading cryptography.
        from server.trust.settings import configure_with_tokens

        return configure_with_tokens(settings)
    config = configure(settings, host=socket.gethostname(), resolve=address_of)
    return preflight(adopt(config, settings))


def run_logged(
    config: Config,
    log: Logger,
    manager: ServiceManager | None = None,
    *,
    outputs: Outputs | None = None,
    changed_settings: Callable[[], Sequence[str]] = tuple,
) -> int:
    """Run a member in this process; return its exit code. `manager` replaces the environment's.

    At SIGHUP it opens the `outputs` of its log again, and logs the `changed_settings`.
    """
    # Imported here, so that a wrong flag is reported without loading the whole member.
    from server.process.member import run_member
    from server.process.platform import OsPlatform

    end_at_signals(log)
    announce(config, log)
    if config.wants_native and (obstacle := twins.obstacle()):
        log.info("serving with Python alone, at about half the rate", reason=obstacle)
    manager = manager or ServiceManager.of_environment(os.environ, log)
    if not _prepare(config, log, manager):
        return 1
    if config.trust is not None and not _enrol(config, log, manager):
        return 1
    if not _self_sign(config, log):
        return 1
    has_data = is_begun(config.data_dir) or is_for_takeover(config.data_dir)
    is_new = config.initial_cluster_existing and not has_data
    if is_new or os.path.exists(os.path.join(config.data_dir, JOIN)):
        joined = _joined(config, log, manager)
        if joined is None:
            return 1
        config = attrs.evolve(config, joined=joined)
    ground = OsPlatform(manager, outputs=outputs, changed_settings=changed_settings)
    return trio.run(run_member, config, log, ground)


def _prepare(config: Config, log: Logger, manager: ServiceManager) -> bool:
    """Finish a switch, and restore or recover if asked to; return whether the member can start."""
    is_switching = inspect(RealDisk(), config.data_dir).condition is Condition.SWITCHING
    is_restored = os.path.exists(os.path.join(config.data_dir, ORIGIN))
    has_run = any(Path(config.journal_dir).glob(f"*{SUFFIX}"))
    may_split = is_restored and not has_run and len(config.initial_cluster) > 1
    if not (config.restore or config.forces_new_cluster or is_switching or may_split):
        return True
    from server.destinations.errors import reason_of
    from server.restore.at_start import prepare_start
    from server.restore.errors import FAULTS

    try:
        prepare_start(config, log, manager.starting)
    except FAULTS as fault:
        log_refusal(log, config, fault, reason_of(fault))
        return False
    return True


def _enrol(config: Config, log: Logger, manager: ServiceManager) -> bool:
    """Use the token, and get a certificate; return whether the member can start."""
    from net.transport.listen import ListenError
    from server.cluster.joining import JoinError
    from server.trust.enrolment import enrol
    from server.trust.errors import TrustError

    try:
        enrol(config, log, partial(manager.starting, "joining a cluster: asking its members"))
    except (TrustError, JoinError, ListenError, OSError) as fault:
        log_refusal(log, config, fault)
        return False
    return True


def _self_sign(config: Config, log: Logger) -> bool:
    """Make the automatic certificates, if any are missing; return whether the member can start."""
    if not any(tls and tls.is_automatic for tls in (config.client_tls, config.peer_tls)):
        return True
    from server.trust.automatic import make_certificates

    try:
        make_certificates(config, time.time(), log)
    except OSError as fault:
        log_refusal(log, config, fault)
        return False
    return True


def _joined(config: Config, log: Logger, manager: ServiceManager) -> Joined | None:
    """Return the answer of the cluster that this member joins or has joined; None on failure."""
    from server.cluster.joining import JoinError, join, remember, remembered

    async def ask(call: Callable[[], Joined]) -> Joined:
        manager.starting("joining a cluster: asking its members")
        return await trio.to_thread.run_sync(call)

    try:
        joined = remembered(config.data_dir)
        if joined is not None:
            return joined
        log.info("joining a cluster", peer_urls=config.advertise_peer)
        joined = trio.run(partial(join, config, log, in_thread=ask))
        remember(config.data_dir, joined)
    except (JoinError, OSError) as fault:
        log_refusal(log, config, fault)
        return None
    members = [f"{each.id:x}" for each in joined.members]
    log.info("joined", cluster=f"{joined.cluster_id:x}", member=f"{joined.member_id:x}",
             members=members)  # fmt: skip
    return joined


def announce(config: Config, log: Logger) -> None:
    """Log the start, and a notice for every setting that has no or an unexpected effect."""
    log.info(
        "starting trine",
        version=TRINE_BUILD,
        etcd_api=ETCD_VERSION,
        python=platform.python_version(),
        wire=twins.wire(),
        raft_engine=config.raft_engine,
        pid=os.getpid(),
        name=config.name,
        data_dir=config.data_dir,
        listen_client_urls=[str(url) for url in config.listen_client],
        advertise_client_urls=config.advertise_client,
        quota_backend_bytes=config.quota_bytes,
    )
    for notice in config.notices:
        log.warn(notice.message, **notice.fields)
