"""Where the modules of the first release are today, so that programs written for it keep working.

`import core.patience` gives the module `core.requests.timeouts`: the same object, never a second
copy. Trine itself imports by the new paths only. This is the one file of the core that touches the
import system; `core/__init__.py` calls `install`.
"""

import sys
from collections.abc import Mapping, Sequence
from functools import partial, wraps
from importlib import import_module
from importlib.abc import InspectLoader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, spec_from_loader
from operator import attrgetter
from types import CodeType, ModuleType
from typing import Any, Final, cast

MODULES: Final[Mapping[str, str]] = {
    "core.answering": "core.requests.local_queries",
    "core.answers": "core.model.answers",
    "core.asking": "core.requests.leader_requests",
    "core.autocompaction": "core.mvcc.autocompaction",
    "core.changelog": "core.mvcc.changelog",
    "core.checks": "core.model.checks",
    "core.codec": "core.model.codec",
    "core.compaction": "core.mvcc.compaction",
    "core.contacts": "core.cluster.peer_status",
    "core.effects": "core.events.effects",
    "core.errors": "core.model.errors",
    "core.hashing": "core.mvcc.hashing",
    "core.ids": "core.model.ids",
    "core.index": "core.mvcc.index",
    "core.inputs": "core.events.inputs",
    "core.invariants": "core.mvcc.invariants",
    "core.keys": "core.model.keys",
    "core.lessor": "core.lease.lessor",
    "core.limits": "core.model.limits",
    "core.listing": "core.mvcc.listing",
    "core.loading": "core.mvcc.loading",
    "core.machine": "core.apply.machine",
    "core.matching": "core.watch.range_map",
    "core.member_codec": "core.model.member_codec",
    "core.members": "core.model.members",
    "core.membership": "core.cluster.pending_change",
    "core.operations": "core.model.operations",
    "core.ordered": "core.mvcc.ordered",
    "core.patience": "core.requests.timeouts",
    "core.piecemeal": "core.model.incremental",
    "core.quorums": "core.cluster.reconfig_check",
    "core.quota": "core.mvcc.quota",
    "core.ranges": "core.mvcc.ranges",
    "core.reconfiguring": "core.apply.membership",
    "core.records": "core.model.records",
    "core.roles": "core.cluster.roles",
    "core.rounds": "core.requests.read_index",
    "core.settings": "core.model.settings",
    "core.slices": "core.requests.long_reads",
    "core.state": "core.mvcc.state",
    "core.streaming": "core.mvcc.streaming",
    "core.tuples": "core.model.tuples",
    "core.txn": "core.apply.txn",
    "core.watches": "core.watch.hub",
    "core.watching": "core.events.watch_types",
    "core.writes": "core.mvcc.writes",
    "jepsen.clock": "jepsen.clients.real_time",
    "jepsen.cluster": "jepsen.environment.cluster",
    "jepsen.disk": "jepsen.environment.disk",
    "jepsen.endpoint": "jepsen.clients.endpoint",
    "jepsen.export.words": "jepsen.export.edn_syntax",
    "jepsen.harm": "jepsen.nemesis.selection",
    "jepsen.judge": "jepsen.checkers.verdict",
    "jepsen.judging": "jepsen.checkers",
    "jepsen.judging.expiries": "jepsen.checkers.expiries",
    "jepsen.judging.finding": "jepsen.checkers.finding",
    "jepsen.judging.lists": "jepsen.checkers.lists",
    "jepsen.judging.owners": "jepsen.checkers.owners",
    "jepsen.judging.tally": "jepsen.checkers.tally",
    "jepsen.judging.witnesses": "jepsen.checkers.witnesses",
    "jepsen.known": "jepsen.workloads.known_faults",
    "jepsen.machines": "jepsen.environment.machines",
    "jepsen.matrix": "jepsen.runs.matrix",
    "jepsen.nemesis.blow": "jepsen.nemesis.fault",
    "jepsen.nemesis.choice": "jepsen.nemesis.targets",
    "jepsen.nemesis.operator": "jepsen.nemesis.admin_requests",
    "jepsen.nemesis.storm": "jepsen.nemesis.injector",
    "jepsen.network": "jepsen.environment.network",
    "jepsen.ports": "jepsen.environment.ports",
    "jepsen.processes": "jepsen.environment.process",
    "jepsen.proxy": "jepsen.environment.link_proxy",
    "jepsen.pulse": "jepsen.clients.status_polls",
    "jepsen.registry": "jepsen.environment.registry",
    "jepsen.run": "jepsen.runs.phases",
    "jepsen.schedule": "jepsen.workloads.plan",
    "jepsen.servers": "jepsen.environment.servers",
    "jepsen.whole": "jepsen.runs.run",
    "jepsen.witness": "jepsen.workloads.witness",
    "net.application": "net.transport.application",
    "net.backlog": "net.event_loop.apply_queue",
    "net.changes": "net.raft.changes",
    "net.checkpoints": "net.event_loop.checkpoints",
    "net.concurrency.calls": "net.etcd.concurrency",
    "net.correspondence": "net.event_loop.outbox",
    "net.deadlines": "net.event_loop.timers",
    "net.driver": "net.event_loop.driver",
    "net.etcd.port": "net.retired.port",
    "net.event_loop.full_disk": "net.retired.full_disk",
    "net.duration": "net.observe.duration",
    "net.etcd.decode": "net.pb.decode",
    "net.etcd.pb": "net.pb",
    "net.etcd.pb.auth_pb2": "net.pb.auth_pb2",
    "net.etcd.pb.health_pb2": "net.pb.health_pb2",
    "net.etcd.pb.health_pb2_grpc": "net.pb.health_pb2_grpc",
    "net.etcd.pb.kv_pb2": "net.pb.kv_pb2",
    "net.etcd.pb.rpc_pb2": "net.pb.rpc_pb2",
    "net.etcd.pb.rpc_pb2_grpc": "net.pb.rpc_pb2_grpc",
    "net.etcd.usual": "net.etcd.fast_decode",
    "net.flush": "net.event_loop.store_buffer",
    "net.founding": "net.event_loop.founding",
    "net.handshake": "net.transport.handshake",
    "net.http1": "net.transport.http1",
    "net.listen": "net.transport.listen",
    "net.local": "net.raft.local",
    "net.metrics": "net.observe.metrics",
    "net.packs": "net.event_loop.proposals",
    "net.questions": "net.event_loop.leader_request_codec",
    "net.raft.elections": "net.raft.election",
    "net.raft.factory": "net.retired.raft",
    "net.raft.followers": "net.raft.progress",
    "net.raft.following": "net.raft.follower",
    "net.raft.guards": "net.raft.pysyncobj.guards",
    "net.raft.inner": "net.raft.decisions",
    "net.raft.leading": "net.raft.leader",
    "net.raft.library": "net.raft.pysyncobj.library",
    "net.raft.life": "net.raft.pysyncobj.life",
    "net.raft.makers": "net.retired.raft",
    "net.raft.own": "net.retired.raft",
    "net.raft.reads": "net.raft.read_index",
    "net.raft.rules": "net.retired.raft",
    "net.raft.voting": "net.raft.votes",
    "net.raft.wire": "net.raft.messages",
    "net.raft.wrapped": "net.raft.pysyncobj.wrapped",
    "net.reactor": "net.transport.reactor",
    "net.received": "net.event_loop.staged_snapshots",
    "net.replicator": "net.raft.replicator",
    "net.revocation": "net.transport.revocation",
    "net.slow": "net.observe.slow_requests",
    "net.sockets": "net.transport.sockets",
    "net.sweeps": "net.transport.deadline_scan",
    "net.store.snapshot": "net.backup.snapshot",
    "net.syncer": "net.transport.syncer",
    "net.tally": "net.event_loop.metric_updates",
    "net.telemetry": "net.observe.telemetry",
    "net.tls": "net.transport.tls",
    "net.turns": "net.event_loop.driver_io",
    "net.unsynced": "net.event_loop.pending_syncs",
    "server.arguments": "server.configuration.arguments",
    "server.bulletin": "server.cluster.cluster_files",
    "server.check": "server.cli.check",
    "server.ciphers": "server.configuration.ciphers",
    "server.cli.live_move": "server.move.live_move",
    "server.cli.move": "server.move.command",
    "server.cli.move_sources": "server.move.sources",
    "server.cli.move_sources.choice": "server.move.sources.choice",
    "server.cli.move_sources.etcd": "server.move.sources.etcd",
    "server.cli.move_sources.k8s_dqlite": "server.move.sources.k8s_dqlite",
    "server.cli.move_sources.kine": "server.move.sources.kine",
    "server.cli.move_sources.running": "server.move.sources.running",
    "server.cli.running_etcd": "server.move.running_etcd",
    "server.cli.successor": "server.move.successor",
    "server.client": "server.cli.client",
    "server.clustering": "server.configuration.clustering",
    "server.compactor": "server.process.compactor",
    "server.config": "server.configuration.config",
    "server.configfile": "server.configuration.config_file",
    "server.control": "server.http.control",
    "server.documents": "server.http.documents",
    "server.dqlite": "server.configuration.dqlite",
    "server.endpoint": "server.http.endpoint",
    "server.flags": "server.configuration.flags",
    "server.ground": "server.process.platform",
    "server.health": "server.http.health",
    "server.identity": "server.process.identity",
    "server.inert": "server.configuration.ignored_flags",
    "server.joining": "server.cluster.joining",
    "server.logs": "server.configuration.logs",
    "server.member": "server.process.member",
    "server.members": "server.cli.members",
    "server.memory": "server.configuration.memory",
    "server.metric_table": "server.http.metric_table",
    "server.metrics": "server.http.metrics",
    "server.output": "server.cli.output",
    "server.peering": "server.process.peering",
    "server.preflight": "server.configuration.preflight",
    "server.presence": "server.process.member_view",
    "server.process.moving_in": "server.move.moving_in",
    "server.process.source_service": "server.move.source_service",
    "server.reach": "server.cluster.admin_client",
    "server.reading": "server.configuration.parsing",
    "server.rebuilding": "server.process.disaster_recovery",
    "server.recover": "server.process.recover",
    "server.rescue": "server.cli.recover_command",
    "server.serve": "server.cli.serve",
    "server.settings": "server.configuration.settings",
    "server.shell": "server.cli.shell",
    "server.snapshots": "server.cli.snapshots",
    "server.sql": "server.cli.sql",
    "server.status": "server.cli.status",
    "server.storagedir": "server.configuration.storage_directory",
    "server.tabular": "server.cli.tabular",
    "server.transport": "server.configuration.transport",
    "server.urls": "server.configuration.urls",
    "server.writing": "server.configuration.atomic_files",
    "sim.alarm": "sim.environment.alarm",
    "sim.clients": "sim.workloads.clients",
    "sim.cluster": "sim.fault_injection.cluster",
    "sim.commits": "sim.batches.commits",
    "sim.disk": "sim.environment.disk",
    "sim.engines": "sim.consensus.engines",
    "sim.faults": "sim.fault_injection.faults",
    "sim.generate": "sim.generation.generate",
    "sim.history": "sim.histories.history",
    "sim.history_file": "sim.histories.history_file",
    "sim.ledger": "sim.consensus.ledger",
    "sim.logbook": "sim.histories.logbook",
    "sim.marks": "sim.runs.marks",
    "sim.member": "sim.environment.single_member",
    "sim.menu": "sim.plans.fault_kinds",
    "sim.models": "sim.tier_1.models",
    "sim.network": "sim.environment.network",
    "sim.ops": "sim.histories.ops",
    "sim.oracle": "sim.etcd_oracle.oracle",
    "sim.oracle_alarms": "sim.etcd_oracle.alarms",
    "sim.oracle_checks": "sim.etcd_oracle.checks",
    "sim.oracle_errors": "sim.etcd_oracle.errors",
    "sim.oracle_history": "sim.etcd_oracle.history",
    "sim.oracle_members": "sim.etcd_oracle.members",
    "sim.oracle_range": "sim.etcd_oracle.ranges",
    "sim.oracle_watch": "sim.etcd_oracle.watch",
    "sim.perfect": "sim.consensus.perfect",
    "sim.perfect_candidate": "sim.consensus.perfect_candidate",
    "sim.perfect_followers": "sim.consensus.perfect_followers",
    "sim.perfect_log": "sim.consensus.perfect_log",
    "sim.perfect_messages": "sim.consensus.perfect_messages",
    "sim.plan": "sim.plans.plan",
    "sim.plan_file": "sim.generation.plan_file",
    "sim.planted.gate": "sim.batches.planted_gate",
    "sim.platter": "sim.environment.platter",
    "sim.provision": "sim.environment.machines",
    "sim.recall": "sim.runs.decode_cache",
    "sim.recorder": "sim.histories.recorder",
    "sim.replay": "sim.report.replay",
    "sim.restoring": "sim.runs.restoring",
    "sim.run": "sim.runs.run",
    "sim.runner": "sim.batches.runner",
    "sim.runner_pool": "sim.batches.pool",
    "sim.runner_progress": "sim.batches.progress",
    "sim.runner_task": "sim.batches.task",
    "sim.runner_worker": "sim.batches.worker",
    "sim.shrink": "sim.generation.shrink",
    "sim.smaller": "sim.generation.smaller",
    "sim.streams": "sim.environment.streams",
    "sim.swapping": "sim.environment.swapping",
    "sim.tier1": "sim.tier_1.tier1",
    "sim.tier1_clients": "sim.tier_1.clients",
    "sim.tier1_disk": "sim.tier_1.disk",
    "sim.tier1_member": "sim.tier_1.member",
    "sim.tier1_ports": "sim.tier_1.ports",
    "sim.tier1_words": "sim.tier_1.words",
    "sim.tier2": "sim.tier_2.tier2",
    "sim.tier2_buggify": "sim.tier_2.buggify",
    "sim.tier2_clock": "sim.tier_2.clock",
    "sim.tier2_disks": "sim.tier_2.disks",
    "sim.tier2_ground": "sim.tier_2.platform",
    "sim.tier2_log": "sim.tier_2.log",
    "sim.tier2_machine": "sim.tier_2.machine",
    "sim.tier2_moments": "sim.tier_2.moments",
    "sim.tier2_peers": "sim.tier_2.peers",
    "sim.tier2_torture": "sim.tier_2.torture",
    "sim.tier_1.greetings": "sim.tier_1.papers",
    "sim.tier_2.greetings": "sim.retired",
    "sim.trial": "sim.batches.trial",
    "sim.truth": "sim.consensus.raft_checker",
    "sim.vfs": "sim.environment.vfs",
    "sim.well_typed": "sim.histories.well_typed",
    "sim.wire": "sim.client_wire.connections",
    "sim.wire_codes": "sim.client_wire.codes",
    "sim.wire_http2": "sim.client_wire.http2",
    "sim.wire_words": "sim.client_wire.words",
    "sim.wording": "sim.histories.wording",
    "sim.world": "sim.environment.world",
}
"""Each module that moved: its path in the first release, and its path today."""

NAMES: Final[Mapping[str, Mapping[str, str]]] = {
    "core.apply.auth": {"reform": "apply_auth_change"},
    "core.apply.packs": {"apply_usual": "core.retired.apply_usual"},
    "core.cluster.incarnations": {
        "Outlook": "LocalView",
        "Met": "LastSeen",
        "judge(outlook)": "view",
        "judge(met)": "seen",
        "tells_another_history(outlook)": "view",
    },
    "core.cluster.peer_status": {"Contacts": "PeerStatus"},
    "core.cluster.pending_change": {
        "MembershipQueue.is_mute": "refuses_as_learner",
        "MembershipQueue.farewell": "role_to_leave_with",
        "MembershipQueue.heir": "successor",
        "Membership": "MembershipQueue",
        "Standing": "Leadership",
    },
    "core.cluster.reconfig_check": {"View": "LeaderView"},
    "core.events.effects": {"AskLeader": "ForwardToLeader"},
    "core.events.inputs": {
        "Asked": "QueryReceived",
        "Offered": "CommandReceived",
        "ChangeOffered": "ChangeReceived",
        "PeerAsked": "ForwardedRequestReceived",
        "LeaderTold": "LeaderAnswered",
        "WatchAsked": "WatchCreateReceived",
        "WatchProgressAsked": "WatchProgressReceived",
    },
    "core.model.incremental": {"Piecework": "IncrementalJob", "Piecemeal": "Steps"},
    "core.mvcc.writes": {"put_one": "core.retired.put_one"},
    "core.node": {
        "HAND_OVER_AGAIN_MS": "core.cluster.hand_over.HAND_OVER_AGAIN_MS",
        "Node.expired_count": ".applier.expired_count",
        "Node.has_room": ".hand_over.has_room",
        "Node.on_disk_room": ".hand_over.on_disk_room",
        "Node.propose": ".proposals.propose",
        "Node.on_command": ".commands.on_command",
        "Node.on_commands": ".commands.on_commands",
        "Node.on_query": ".queries.on_query",
        "Node.on_read_lost": ".queries.on_read_lost",
        "Node.on_read_ready": ".queries.on_read_ready",
    },
    "core.requests.leader_requests": {"Questions": "ForwardedRequests"},
    "core.requests.local_queries": {"answer_whole": "answer_query"},
    "core.requests.long_reads": {"Slices": "LongReads"},
    "core.requests.read_index": {"Rounds": "PendingReads"},
    "core.requests.timeouts": {"Patience": "RequestTimeouts", "Overdue": "TimedOut"},
    "jepsen.checkers.tally": {"OWED": "EXPECTED_CHECKS"},
    "jepsen.checkers.witnesses": {
        "Story": "WitnessedHistory",
        "Picture": "FinalStore",
        "Fact": "Change",
        "made": "changes_of",
        "wrote": "has_written",
        "stories_of": "witnessed_histories",
    },
    "jepsen.clients.endpoint": {"lean": "share_large_values"},
    "jepsen.clients.status_polls": {"Pulse": "StatusPolls", "PATIENCE_S": "TIMEOUT_S"},
    "jepsen.environment.disk": {
        "lose": "shut_down",
        "relieve": "free_space",
        "is_lost": "is_shut_down",
        "is_possible": "why_no_disks",
    },
    "jepsen.environment.link_proxy": {"STRANGER": "UNKNOWN_DIALER", "VERB_S": "CALL_S"},
    "jepsen.environment.machines": {
        "Machines(seen_whole)": "witnessed_rev",
        "Machines.seen_whole": "witnessed_rev",
    },
    "jepsen.environment.registry": {
        "Registry.note": "record",
        "sweep": "clean_up_ended_runs",
        "unmade": "remove_recorded",
    },
    "jepsen.nemesis.admin": {
        "DEEDS": "OPERATIONS",
        "roll": "rolling_restart",
        "KEPT": "KEPT_REVISIONS",
    },
    "jepsen.nemesis.admin_requests": {"insist": "retry", "wait": "wait_until"},
    "jepsen.nemesis.catalogue": {"COMPANY": "PAIR_SHARE", "wanted": "needs_of"},
    "jepsen.nemesis.clock": {
        "bend": "set_rate",
        "leap": "jump_ahead",
        "RIGHT": "NO_OFFSET",
        "ENVIRONMENT": "jepsen.environment.faketime.ENVIRONMENT",
        "LIBRARIES": "jepsen.environment.faketime.LIBRARIES",
        "library": "jepsen.environment.faketime.library",
    },
    "jepsen.nemesis.corrupt": {"cut": "truncate", "flip": "flip_bit", "used": "used_bytes"},
    "jepsen.nemesis.fault": {
        "Blow": "PlannedFault",
        "Held": "InjectedFault",
        "IdleError": "NotApplicableError",
    },
    "jepsen.nemesis.injector": {
        "ActiveFault.blow": "fault",
        "ActiveFault.held": "injected",
        "FaultInjector.blows": "faults",
        "FaultInjector.idle": "skipped",
        "Storm": "FaultInjector",
        "InForce": "ActiveFault",
        "Finding": "Violation",
        "Tell": "ReportFault",
    },
    "jepsen.nemesis.member": {
        "take_out": "remove_member",
        "join": "add_member",
        "replace": "replace_member",
    },
    "jepsen.nemesis.partition": {"cut": "blocked_pairs"},
    "jepsen.nemesis.selection": {
        "RunNemeses(storm)": "injector",
        "RunNemeses.storm": "injector",
        "Chosen": "SelectedNemeses",
        "chosen": "select_nemeses",
        "Harm": "RunNemeses",
        "UnmetError": "MissingNeedError",
        "CALM_MS": "QUIET_MS",
    },
    "jepsen.nemesis.targets": {"WHO": "TARGETS", "chosen": "choose_members"},
    "jepsen.report.rate": {"silence": "longest_gap"},
    "jepsen.runs.phases": {
        "Trial(disturbance)": "fault_injection",
        "Trial(testimony)": "witnessed",
        "Trial.disturbance": "fault_injection",
        "Trial.testimony": "witnessed",
        "Disturbance": "FaultInjection",
        "Tell": "jepsen.nemesis.injector.ReportFault",
    },
    "jepsen.runs.run": {
        "Asked": "RunArguments",
        "whole_run": "execute_run",
        "OURS": "OUTPUT_NAMES",
    },
    "jepsen.workloads.known_faults": {"SPARED": "AVOIDED", "spared": "avoid_known_faults"},
    "jepsen.workloads.plan": {"Even": "EvenPace", "EMPTY": "FIRST_READ"},
    "jepsen.workloads.witness": {
        "WitnessedRevisions(whole_rev)": "complete_rev",
        "WitnessedRevisions.whole_rev": "complete_rev",
        "WitnessedRevisions.seen_whole": "complete_to",
        "WitnessedRevisions.saw": "record",
        "WitnessedRevisions.held": "limit_compactions",
        "Testimony": "WitnessedRevisions",
        "AGAIN_MS": "REOPEN_MS",
        "BEYOND": "FUTURE_OFFSET",
    },
    "net.backup.saving": {"here": "save_in_process", "beside": "save_in_subprocess"},
    "net.etcd.cluster": {"Cluster.begin": "net.retired.services.begin_cluster"},
    "net.etcd.fast_decode": {"usual_put": "decode_put", "usual_txn": "decode_txn"},
    "net.etcd.maintenance": {"Maintenance.is_mute": "is_learner"},
    "net.etcd.passwords": {
        "BYTES_MAX": "net.passwords.BYTES_MAX",
        "COST_MAX": "net.passwords.COST_MAX",
        "COST_MIN": "net.passwords.COST_MIN",
        "TOO_LONG": "net.passwords.TOO_LONG",
        "decoy": "net.passwords.decoy",
        "hash_of": "net.passwords.hash_of",
        "is_right": "net.passwords.is_right",
    },
    "net.etcd.services": {
        "Services.administer": "net.etcd.handlers.administer",
        "Services.alarm": "net.etcd.handlers.alarm",
        "Services.compact": "net.etcd.handlers.compact",
        "Services.concur": "net.etcd.handlers.concur",
        "Services.delete_range": "net.etcd.handlers.delete_range",
        "Services.hash_kv": "net.etcd.handlers.hash_kv",
        "Services.lease_grant": "net.etcd.handlers.lease_grant",
        "Services.lease_leases": "net.etcd.handlers.lease_leases",
        "Services.lease_revoke": "net.etcd.handlers.lease_revoke",
        "Services.lease_time_to_live": "net.etcd.handlers.lease_time_to_live",
        "Services.put": "net.etcd.handlers.put",
        "Services.range_stream": "net.etcd.handlers.range_stream",
        "Services.txn": "net.etcd.handlers.txn",
        "Services.range": "net.etcd.handlers.range_keys",
        "Services.unused": "net.etcd.handlers.bidirectional",
        "Services.is_mute": ".gate.is_learner",
        "Services.misses_leader": ".gate.misses_leader",
        "Services.credentials": ".users.credentials",
        "Services.watch_calls": ".calls.watches",
        "Services.keepalive_calls": ".calls.keepalives",
        "Services.stream_calls": ".calls.streams",
        "TOKEN_WAIT_MS": "net.etcd.user_checks.TOKEN_WAIT_MS",
    },
    "net.event_loop.apply_queue": {"Backlog": "ApplyQueue"},
    "net.event_loop.driver": {
        "Driver.packs": "proposals",
        **{
            f"Driver.{name}": f"net.retired.driver.{name}"
            for name in (
                "append_batch", "append_switch", "clock_us", "disk_full", "is_reserve_gone",
                "on_disk_full", "on_standing_aside", "replay", "send_now", "sync_here", "turn",
            )
        },
    },  # fmt: skip
    "net.event_loop.driver_io": {"ASK": "LEADER_REQUEST", "TELL": "LEADER_ANSWER"},
    "net.event_loop.leader_request_codec": {
        "Remote": "ForwardedBy",
        "encode_question": "encode_request",
        "decode_question": "decode_request",
    },
    "net.event_loop.metric_updates": {
        "Tally": "MetricUpdates",
        "Scrubs": "CompactionTimes",
        "MetricUpdates.answered": "net.retired.driver.answered",
    },
    "net.event_loop.outbox": {"Correspondence": "Outbox"},
    "net.event_loop.pending_syncs": {
        "Unsynced": "PendingSyncs",
        "PendingSyncs.needs_thread": "net.retired.driver.needs_thread",
    },
    "net.event_loop.proposals": {"Packs": "Proposals"},
    "net.event_loop.staged_snapshots": {
        "Received": "StagedSnapshots",
        "StagedSnapshots.judged": "discard_unrequested",
    },
    "net.event_loop.timers": {"Deadlines": "Timers"},
    "net.peers.stream": {"Offer": "SnapshotOffer", "Taken": "SnapshotWritten"},
    "net.raft.decisions": {
        "RaftDecisions.asked": "vote_requested",
        "RaftDecisions.voted": "vote_granted",
        "Inner": "RaftDecisions",
    },
    "net.raft.election": {
        "ElectionTimer(canvassing)": "pre_vote_term",
        "ElectionTimer.canvass": "begin_pre_vote",
        "ElectionTimer.canvassing": "pre_vote_term",
        "ElectionTimer.has_support": "has_pre_votes",
        "ElectionTimer.is_content": "hears_leader",
        "ElectionTimer.supported": "grant_pre_vote",
        "Elections": "ElectionTimer",
    },
    "net.raft.engine": {
        "OWED_MS": "net.raft.disk_faults.OWED_MS",
        "RaftEngine.take_as_leader": "net.retired.raft.take_as_leader",
        "TERMS_AHEAD_MAX": "net.raft.dispatch.TERMS_AHEAD_MAX",
    },
    "net.raft.follower": {
        "Follower.answer_older": "reject_older_term",
        "Follower.linked_again": "leader_relinked",
        "Follower.lose_offered": "drop_forwarded",
        "Follower.taken": "proposal_answered",
        "Follower.told": "read_index_answered",
        "Following": "Follower",
    },
    "net.raft.leader": {
        "Leader(handover)": "transfer",
        "Leader.asked": "read_index",
        "Leader.book": "progress",
        "Leader.heartbeat_answered": "probe_answered",
        "Leader.hearing": "replication_targets",
        "Leader.is_alone": "net.retired.raft.is_alone",
        "Leader.handover": "transfer",
        "Leader.must_tell": "must_send",
        "Leader.newcomer": "snapshot_needed",
        "Leader.offered": "forwarded",
        "Leader.pong": "probe_answered",
        "Leading": "Leader",
        "Handover": "LeadershipTransfer",
    },
    "net.raft.messages": {
        "AppendEntriesResponse(differs)": "rejected",
        "AppendEntriesResponse.differs": "rejected",
        "AppendEntriesResponse(upto)": "match_index",
        "AppendEntriesResponse.upto": "match_index",
        "AppendEntriesResponse(upto_term)": "conflict_term",
        "AppendEntriesResponse.upto_term": "conflict_term",
        "Append": "AppendEntries",
        "Ack": "AppendEntriesResponse",
        "Newcomer": "NeedSnapshot",
        "Canvass": "PreVote",
        "Support": "PreVoteResponse",
        "AskVote": "RequestVote",
        "Vote": "RequestVoteResponse",
        "StepUp": "TimeoutNow",
        "Newer": "HigherTerm",
        "Ping": "ReadIndexProbe",
        "Pong": "ReadIndexProbeResponse",
        "Heartbeat": "ReadIndexProbe",
        "HeartbeatResponse": "ReadIndexProbeResponse",
        "Ask": "ReadIndexRequest",
        "Told": "ReadIndexResponse",
        "Offer": "ForwardedProposal",
        "Taken": "ForwardedProposalResponse",
    },
    "net.raft.progress": {
        "Progress(must_hear)": "must_send",
        "Progress(offered)": "forwarded",
        "Progress(told)": "commit_sent",
        "Progress.flies": "record_sent",
        "Progress.gives_up": "expire_in_flight",
        "Progress.got_snapshot": "net.retired.raft.got_snapshot",
        "Progress.land_all": "forget_in_flight",
        "Progress.landed": "record_response",
        "Progress.must_hear": "must_send",
        "Progress.must_send": "net.retired.raft.must_send",
        "Progress.offered": "forwarded",
        "Progress.tells_end": "record_log_end",
        "Progress.told": "commit_sent",
        "Progress.wants_snapshot": "net.retired.raft.wants_snapshot",
        "Follower": "Progress",
    },
    "net.raft.pysyncobj.wrapped": {
        "PysyncobjDecisions(leading)": "leader",
        "PysyncobjDecisions.asked": "vote_requested",
        "PysyncobjDecisions.voted": "vote_granted",
        "Wrapped": "PysyncobjDecisions",
    },
    "net.raft.read_index": {
        "Asker": "ReadIndexClient",
        "ReadIndexRounds.lose": "take_all",
        "ReadRounds": "ReadIndexRounds",
    },
    "net.raft.replica": {
        "Replica.has_voted": "is_hard_state_dirty",
        "Replica.inner": "decisions",
        "Replica.owes_term": "term_write_failed",
        "Replica.turn": "set_term_and_vote",
        "Gathered": "StepOutput",
    },
    "net.raft.replicator": {"SnapshotSent(well)": "succeeded", "SnapshotSent.well": "succeeded"},
    "net.raft.room": {"Room.is_lacking": "net.retired.raft.is_lacking"},
    "net.raft.votes": {"Votes.patience_ends": "on_election_timeout", "Voting": "Votes"},
    "net.retired.raft": {
        "RaftRules(leading)": "leader",
        "RaftRules.asked": "vote_requested",
        "RaftRules.voted": "vote_granted",
        "Own": "RaftRules",
        "maker": "decisions_of",
    },
    "net.transport.deadline_scan": {"Sweeps": "DeadlineScan"},
    "server.cluster.cluster_files": {"Bulletin": "ClusterFiles"},
    "server.http.control": {"Question": "OwnRequest"},
    "server.process.member_view": {"Presence": "MemberView", "Attendance": "ControlServices"},
    "server.process.platform": {"Ground": "Platform", "System": "OsPlatform"},
    "sim.batches.pool": {"Patience": "TimeLimits"},
    "sim.consensus.raft_checker": {"Truth": "RaftChecker"},
    "sim.environment.machines": {"Provision": "Machines"},
    "sim.plans.fault_kinds": {
        "Dish": "FaultKind",
        "DISHES": "FAULT_KINDS",
        "MENU": "FAULT_KIND_BY_NAME",
        "MEMBERSHIP_DISHES": "MEMBERSHIP_FAULTS",
        "ROLE_DISHES": "ROLE_FAULTS",
        "WHOLE_DISHES": "WHOLE_MEMBER_FAULTS",
    },
    "sim.tier_1.papers": {"greet": "sim.retired.greet"},
    "sim.tier_2.platform": {"SimGround": "SimPlatform"},
}
"""For each module of today: the public names that were renamed in it, and what they are now.

A name that moved to another module has that module's path before it. `Class.name` was an attribute
or a method of that class, `Class(name)` a keyword of a class or function. If `Class.name` maps to a
path, the function or property there is its adapter, and is imported at its first use. If it maps
to `.part.name`, it is now an attribute or a method of that part of the object.
"""


def install() -> None:
    """Let the import system find old paths and names. A second call changes nothing."""
    if not any(isinstance(finder, _OldPaths) for finder in sys.meta_path):
        sys.meta_path.insert(0, _OldPaths())


class _OldPaths(MetaPathFinder):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname in MODULES:
            return spec_from_loader(fullname, _Moved(MODULES[fullname]))
        if fullname not in NAMES:
            return None
        spec = PathFinder.find_spec(fullname, path, target)
        if spec is not None:
            spec.loader = _Renamed(cast(InspectLoader, spec.loader), NAMES[fullname])
        return spec


class _Moved(InspectLoader):
    """Loads a module by its old path: imports it by the new one and returns that object."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._spec: ModuleSpec | None = None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = import_module(self._path)
        self._spec = module.__spec__
        # Only programs that import old paths pay for this at each construction.
        for owner, renamed in _keywords(module, NAMES.get(self._path, {})).items():
            if isinstance(owner, type) and not issubclass(owner, tuple):
                _accept_keywords(owner, "__init__", renamed)
        return module

    def exec_module(self, module: ModuleType) -> None:
        # The module ran when it was imported. Only the spec, which the import system has replaced
        # by the old path's, is put back.
        module.__spec__ = self._spec

    def get_source(self, fullname: str) -> str | None:
        return self._own_loader().get_source(self._path)

    def get_code(self, fullname: str) -> CodeType | None:
        """Return the module's code: `python -m` asks for it."""
        return self._own_loader().get_code(self._path)

    def _own_loader(self) -> InspectLoader:
        spec = find_spec(self._path)
        assert spec is not None, self._path
        return cast(InspectLoader, spec.loader)


class _Renamed(InspectLoader):
    """Loads a module as its own loader does, then adds the old names to it."""

    def __init__(self, loader: InspectLoader, names: Mapping[str, str]) -> None:
        self._loader = loader
        self._names = names

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return self._loader.create_module(spec)

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        module.__spec__.loader = module.__loader__ = self._loader
        self._loader.exec_module(module)
        for old, new in self._names.items():
            if old.endswith(")"):
                continue
            owner, _, attribute = old.rpartition(".")
            path, _, name = new.rpartition(".")
            if owner:
                alias = (
                    _Adapter(path, name) if path and new[0] != "." else _same_as(new.lstrip("."))
                )
                setattr(getattr(module, owner), attribute, alias)
            elif path:
                vars(module)["__getattr__"] = partial(_moved_name, module.__name__, self._names)
            else:
                setattr(module, old, getattr(module, name))
        for kind, renamed in _keywords(module, self._names).items():
            if not isinstance(kind, type):
                _accept_keywords(module, kind.__name__, renamed)
            elif issubclass(kind, tuple):  # Hot paths make them by `core.model.tuples.new`.
                _accept_keywords(kind, "__new__", renamed)
                _accept_keywords(kind, "_replace", renamed)

    def get_source(self, fullname: str) -> str | None:
        return self._loader.get_source(fullname)

    def get_code(self, fullname: str) -> CodeType | None:
        return self._loader.get_code(fullname)


class _Adapter:
    """Stands in a class for a function or property of another module."""

    def __init__(self, path: str, name: str) -> None:
        self._path, self._name = path, name

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return getattr(import_module(self._path), self._name).__get__(instance, owner)

    def __set__(self, instance: object, value: object) -> None:
        getattr(import_module(self._path), self._name).__set__(instance, value)


def _moved_name(module: str, names: Mapping[str, str], old: str) -> object:
    """Return what a module has given to another one, which is imported only now."""
    path, _, name = names.get(old, "").rpartition(".")
    if not path:
        raise AttributeError(f"module {module!r} has no attribute {old!r}")
    return getattr(import_module(path), name)


def _same_as(name: str) -> property:
    """Return a property that reads and sets another attribute."""

    def change(owner: object, value: object) -> None:
        part, _, last = name.rpartition(".")
        setattr(attrgetter(part)(owner) if part else owner, last, value)

    return property(attrgetter(name), change)


def _keywords(module: ModuleType, names: Mapping[str, str]) -> dict[Any, dict[str, str]]:
    """Return the classes and functions that have renamed keywords: old name -> new name."""
    keywords: dict[Any, dict[str, str]] = {}
    for old, new in names.items():
        if old.endswith(")"):
            owner, _, keyword = old[:-1].partition("(")
            keywords.setdefault(getattr(module, owner), {})[keyword] = new
    return keywords


def _accept_keywords(owner: Any, method: str, renamed: Mapping[str, str]) -> None:
    """Let a method or function also take keywords by their old names."""
    begin = getattr(owner, method)

    @wraps(begin)
    def translated(*given: object, **named: object) -> object:
        for old in renamed.keys() & named.keys():
            new = renamed[old]
            if new in named:
                raise TypeError(f"{owner.__name__}() got {new} twice: {old} is its old name")
            named[new] = named.pop(old)
        return begin(*given, **named)

    setattr(owner, method, translated)
