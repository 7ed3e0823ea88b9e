"""Runs one member: opens its directory, starts its tasks in one nursery, and stops them in order.

Unforeseen exceptions that `net.transport.boundary` does not absorb come here: it logs them and ends
the process with exit code 1, and the next start recovers. `server.process.assembly` creates
the parts, and `server.process.platform` is the system below them.
"""

import time
import traceback
from collections.abc import Sequence
from functools import partial
from inspect import signature
from typing import TYPE_CHECKING

import trio

from core.node import NodeConfig
from net.disk import DiskLocked
from net.encryption.keys import KeysUnreadable
from net.etcd.member_handle import MemberHandle
from net.journal import JournalDamaged, JournalFailed, JournalUnreadable
from net.observe.metrics import Metrics, rpc_table
from net.observe.telemetry import Logger
from net.store.encrypted_disk import EncryptedDisk
from net.store.errors import StoreError
from net.transport.boundary import Boundary
from net.transport.listen import ListenError
from net.transport.sockets import Sockets
from net.transport.tls import TlsConfigError
from server.configuration.config import Config
from server.directory.opening import Directory, Opened, RefusedToStartError
from server.directory.refusals import after_removal
from server.directory.settling import settle_at_start
from server.process.assembly import (
    REMOVED_MS as REMOVED_MS,
    REQUEST_OVERHEAD_BYTES as REQUEST_OVERHEAD_BYTES,
    Assembled,
    assemble,
)
from server.process.compactor import Compactor
from server.process.damaged_start import DamagedStarts
from server.process.departures import Restart, next_start
from server.process.disk_space import has_room
from server.process.first_revision import agree_on_revision, give_way_to_restored
from server.process.member_view import ControlServices
from server.process.monitor import MemberMonitor, MonitorRequests
from server.process.peering import require_own_directory
from server.process.platform import OsPlatform, Platform, Running
from server.process.refusing import joining_of, log_refusal
from server.process.reloading import Reloadable, jwt_keys
from server.process.verifier import Verifier
from server.remedies import Action, Step, by_hand, do

if TYPE_CHECKING:
    from server.encryption.rotation import Rotation

EXIT_OK = 0
EXIT_FAILED = 1
RESERVE_RETRY_S = 10
VOTERS = STAND_BYS = 3
"""The number of voters and of stand-bys that k8s-dqlite's clusters maintain."""


async def run_member(config: Config, log: Logger, ground: Platform | None = None) -> int:
    """Serve until a signal or the platform stops it; return the exit code.

    `ground` is the platform: by default the operating system. If the cluster no longer accepts the
    data directory, or the start finds it damaged, the member restarts here with new files.
    """
    platform = ground or OsPlatform()
    damaged = DamagedStarts(log)
    try:
        damaged.reconsider(platform.directory(config))
        while True:
            where = platform.directory(config)
            settle_at_start(where, log)
            with next_start(config, where, log) as current:
                ended = await _run(current, log, platform, damaged)
            if isinstance(ended, int):
                return ended
            ended(where, _stamp(platform))
    except (
        RefusedToStartError,
        DiskLocked,
        ListenError,
        TlsConfigError,
        JournalDamaged,
        JournalUnreadable,
        KeysUnreadable,
        StoreError,
        OSError,
    ) as refusal:
        log_refusal(log, config, refusal)
    except Exception as fault:
        # A broken invariant: only a new start recovers from it.
        trace = "".join(traceback.format_exception(fault))
        log.fatal("internal error that this member cannot handle, shutting down; please report "
                  "this line", error=cause_of(fault), trace=trace)  # fmt: skip
    return EXIT_FAILED


def cause_of(fault: BaseException) -> str:
    """Return the text of an error; of a nursery's group of errors, the texts of those."""
    inner: Sequence[BaseException] = getattr(fault, "exceptions", ())
    return "; ".join(map(cause_of, inner)) or str(fault) or type(fault).__name__


def _stamp(platform: Platform) -> str:
    """Return the time in the format of directory names."""
    from email.utils import parsedate_to_datetime  # Only a member that rejoins needs it.

    return parsedate_to_datetime(platform.date()).strftime("%Y%m%dT%H%M%SZ")


async def _run(
    config: Config, log: Logger, platform: Platform, damaged: DamagedStarts
) -> int | Restart:
    """Serve once; return the exit code, or how the member restarts."""
    metrics = Metrics(
        rpc=rpc_table(has_handling=config.metrics_extensive), raft_engine=config.raft_engine
    )
    boundary = Boundary(log, metrics.internal_errors)
    sockets = _listen(platform, config, log, boundary)
    try:
        opened = platform.open(config, _node_config(config, platform), metrics, log)
        _require_own(config, opened)
    except (JournalDamaged, StoreError, RefusedToStartError, OSError) as fault:
        sockets.close()
        judge = partial(damaged.restart_after, fault, config, platform.directory(config))
        if (repair := await platform.in_thread(judge)) is None:
            raise
        return repair
    except BaseException:
        sockets.close()
        raise
    monitor = MonitorRequests()
    parts = assemble(config, opened, sockets, log, platform, boundary, monitor)
    loop, handle, endpoint, services, reactor, departures, credentials = parts
    code = EXIT_FAILED
    try:
        async with trio.open_nursery() as nursery:
            where = platform.directory(config)
            make = partial(MemberMonitor, opened, endpoint, config, where, log, nursery)
            end = None if departures is None else departures.end
            start_monitor = partial(monitor.start, make)
            rotation = _rotation(where, opened, parts, platform, log)
            keys = jwt_keys(config.authentication.jwt, credentials, log)
            keys += [] if rotation is None else [Reloadable("encryption keys", rotation.reload)]
            running = Running(
                opened, handle, reactor, start_monitor, when_stopped=end, reloadables=keys
            )
            await platform.attend(nursery, running, log)
            nursery.start_soon(_guard_reserve, opened, where, platform, log)
            services.start(nursery)
            nursery.start_soon(_back_up, config, opened, services, where, log)
            if rotation is not None:
                nursery.start_soon(rotation.run, config.encryption.reload_ms)
            _serve_tokens(nursery, config, running, services, log)
            _start_upkeep(nursery, config, running, platform, log)
            await reactor.run()
            nursery.cancel_scope.cancel()
        code = EXIT_OK
    except* (OSError, JournalFailed, StoreError) as errors:
        for error in errors.exceptions:
            _report_io_error(error, log)
    finally:
        loop.close()
        reactor.close()
    # After an error write nothing more: the state in memory may be wrong.
    if code == EXIT_OK:
        code = _close(config, opened, handle, log)
    restart = None if departures is None else departures.restart
    return restart if restart is not None and code == EXIT_OK else code


def _listen(platform: Platform, config: Config, log: Logger, boundary: Boundary) -> Sockets:
    """Bind the listeners. A platform written for release 0.1.1 takes no boundary."""
    if "boundary" in signature(platform.listen).parameters:
        return platform.listen(config, log, boundary)
    return platform.listen(config, log)


def _start_upkeep(
    nursery: trio.Nursery, config: Config, running: Running, platform: Platform, log: Logger
) -> None:
    """Start the verification of the files and automatic compaction, if they are on."""
    driver, handle = running.opened.driver, running.handle
    if config.verify_interval_ms:
        verifier = Verifier(driver, handle, log, running.reactor.wake)
        nursery.start_soon(verifier.run, config.verify_interval_ms)
    if config.compaction is not None:
        compactor = Compactor(config.compaction, handle, driver.node, log, now_ms=platform.now_ms)
        nursery.start_soon(compactor.run)


def _require_own(config: Config, opened: Opened) -> None:
    try:
        require_own_directory(config, opened)
    except RefusedToStartError:
        opened.close()
        raise


def _close(config: Config, opened: Opened, handle: MemberHandle, log: Logger) -> int:
    """Write what is left, and close the files; return the exit code."""
    try:
        handle.repair_store()
        opened.close()
    except (OSError, JournalFailed, StoreError) as error:
        _report_io_error(error, log)
        return EXIT_FAILED
    log.report_left_out()
    if handle.is_removed:
        remedy = after_removal().fitted(joining_of(config))
        log.warn("stopped", remedy=remedy.text, ways=remedy.to_json())
    else:
        log.info("stopped")
    return EXIT_OK


def _report_io_error(error: BaseException, log: Logger) -> None:
    log.fatal("I/O error, shutting down; all acknowledged writes had reached the disk: "
              "check the disk, then restart",
              error=str(error), cause=str(error.__cause__ or ""),
              ways=do(by_hand("check the disk"), Step(Action.START)).to_json())  # fmt: skip


def _rotation(
    where: Directory, opened: Opened, parts: Assembled, platform: Platform, log: Logger
) -> "Rotation | None":
    if not isinstance(where.disk, EncryptedDisk):
        return None
    from server.encryption.rotation import Rotation

    return Rotation(
        where.disk, opened.driver, parts.handle, log, parts.reactor.wake, platform.in_thread
    )


def _serve_tokens(
    nursery: trio.Nursery, config: Config, running: Running, services: ControlServices, log: Logger
) -> None:
    """Import and start tokens and certificates, in a cluster that has them."""
    if config.trust is None:
        return
    from server.trust.keeper import Parts
    from server.trust.service import TrustService

    opened, reactor = running.opened, running.reactor
    parts = Parts(
        config=config, cluster_id=opened.identity.cluster_id, node=opened.driver.node,
        tables=services.tables, log=log, wake=reactor.wake, disconnect=reactor.disconnect,
        end=running.handle.removed,
    )  # fmt: skip
    TrustService(parts, config.trust, nursery).start(services.control)


def _node_config(config: Config, platform: Platform) -> NodeConfig:
    return NodeConfig(
        member_id=0,
        origin=platform.bits(64),
        quota_bytes=config.quota_bytes,
        request_bytes_max=config.request_bytes_max,
        fragment_bytes=config.request_bytes_max + REQUEST_OVERHEAD_BYTES,
        progress_interval_ms=config.watch_progress_ms,
        name=config.name,
        client_urls=config.advertise_client,
        failure_domain=config.failure_domain,
        is_strict=config.strict_reconfig,
        replaces_directories=config.replaces_directories,
        avoids_leading=config.avoids_leading,
        learners_max=config.learners_max,
        voters_wanted=VOTERS if config.is_dqlites else 0,
        stand_bys_wanted=STAND_BYS if config.is_dqlites else 0,
        token_ttl_s=config.authentication.token_ttl_s,
        limits=config.quotas.limits,
        compacts_for_room=config.quotas.compacts_for_room,
        disarms_nospace=config.quotas.disarms_nospace,
    )


async def _back_up(
    config: Config, opened: Opened, services: ControlServices, where: Directory, log: Logger
) -> None:
    """Give a restored cluster its revision, then take scheduled backups.

    A member without a schedule does not import their code.
    """
    node, metrics = opened.driver.node, opened.driver.metrics
    async with trio.open_nursery() as nursery:
        if config.restore is not None:
            nursery.start_soon(give_way_to_restored, config, opened, where, log)
        await agree_on_revision(node, services.tables, where, log, lambda: int(1000 * time.time()))
        nursery.cancel_scope.cancel()
    if config.backups is not None:
        from server.backups.scheduler import back_up

        await back_up(config.backups, opened.driver, services.tables, metrics, log)


async def _guard_reserve(opened: Opened, where: Directory, platform: Platform, log: Logger) -> None:
    """Keep the reserve file complete; notice when a full disk has free space again."""
    driver = opened.driver
    while True:
        is_complete = await platform.in_thread(opened.reserve.fill)
        # A member that never had space for a reserve resumes without one.
        may_resume = driver.space.is_full and (is_complete or not driver.space.is_reserve_gone)
        if may_resume and await platform.in_thread(partial(has_room, where)):
            driver.space.freed()
            if driver.node.refuses_puts and not driver.node.config.disarms_nospace:
                log.info("the disk has free space again; to accept writes, clear the alarm: "
                         "etcdctl alarm disarm")  # fmt: skip
            else:
                log.info("the disk has free space again; this member catches up")
        await trio.sleep(RESERVE_RETRY_S)
