"""What guards a directory: no weaker protection unasked, no etcd on it, and no fault unreported.

A member starts again and again with other listeners. It leaves traces of repairs and of settings
that take effect once, and it logs a disk that hangs.
"""

import json
import os
from contextlib import closing
from typing import Final

from attrs import evolve

from net.observe.telemetry import Logger, Sink
from net.raft.replicator import DiskState
from server.directory import layout, neighbours, repairs
from server.directory.disk_reports import DiskReports
from server.directory.done_at_start import done_in, done_text
from server.directory.protection import offer_of
from server.directory.records import write_text
from server.directory.refusals import RefusedToStartError
from server.directory.repairs import Repair
from sim.fuzzers.directory.real_member import RealFuzzer, config_of, start
from sim.fuzzers.fuzzer import Actions, Setting, same

_PLAIN, _TLS, _FILE = "http://127.0.0.1:1", "https://127.0.0.1:2", "unix:///run/trine"
_ANYONE, _WITH_TLS, _WITH_A_CERTIFICATE, _NO_ONE = range(4)
"""Who gets in over the network; each is fewer than the one before."""
_HANGS: Final = (DiskState.HUNG, DiskState.LEFT_BEHIND)


class GuardsFuzzer(RealFuzzer):
    """One directory."""

    STEPS = 12

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, encrypted=0)
        self._data = self.root / "member"
        self._data.mkdir()
        self._admitted = _ANYONE
        """Who got in when the data was last on the network."""
        self._repairs: set[Repair] = set()
        self._marks: set[str] = set()
        self._lines: list[str] = []
        self._log = Logger(Sink(self._lines.append, self.wall.time_ns))

    def actions(self) -> Actions:
        return {
            self._start: 6, self._repair: 2, self._keep_etcd_out: 1.5, self._set_once: 1.5,
            self._hang: 1.5,
        }  # fmt: skip

    def finish(self) -> None:
        """Each step has checked its own result."""

    def _start(self) -> None:
        urls = self.pick([_PLAIN], [_TLS], [_TLS], [_TLS, _FILE], [_PLAIN, _TLS], [_FILE])
        needs_certificate, may_be_weaker = _TLS in urls and self.odds(0.5), self.odds(0.2)
        self.note(urls, "needs a certificate:", needs_certificate, "may be weaker:", may_be_weaker)
        config = config_of(
            f"--listen-client-urls={','.join(urls)}", f"--advertise-client-urls={urls[0]}",
            *["--cert-file=c", "--key-file=k"] * (_TLS in urls),
            *["--client-cert-auth", "--trusted-ca-file=a"] * needs_certificate,
            *["--allow-weaker-protection"] * may_be_weaker,
        )  # fmt: skip
        with_tls = _WITH_A_CERTIFICATE if needs_certificate else _WITH_TLS
        admitted = _ANYONE if _PLAIN in urls else with_tls if _TLS in urls else _NO_ONE
        is_harmful = admitted < self._admitted and not may_be_weaker
        try:
            with closing(start(self, self.directory(self._data), offer_of(config))):
                killed = self.copy_of(self._data)
        except RefusedToStartError as refusal:
            if not is_harmful:
                raise AssertionError(f"it refuses without a reason: {refusal}") from refusal
            return
        assert not is_harmful, "it lets in clients that the data was protected from"
        self._admitted = self._admitted if admitted == _NO_ONE else admitted
        self._data = self.pick(self._data, killed)

    def _repair(self) -> None:
        data, repair = str(self._data), self.pick(*Repair, None)
        if repair is None:
            same("acknowledged repairs", {*repairs.acknowledge(self.disk, data)}, self._repairs)
            self._repairs = set()
        else:
            repairs.record(self.disk, data, repair)
            self._repairs.add(repair)
        same("traces of repairs", {*repairs.unacknowledged(self.disk, data)}, self._repairs)

    def _keep_etcd_out(self) -> None:
        data, is_mounted = self.new_path("guarded"), self.odds(0.5)
        folder, link = data / layout.ETCD_FOLDER, data / layout.NO_ROLLBACK
        assert neighbours.bar_etcd(str(data)), "the operator is not told that the guard is missing"
        (folder if is_mounted else data).mkdir(parents=True)
        if self.odds(0.5):
            link.write_bytes(b"what a copy makes of the link")
        for _ in range(2):
            self._lines.clear()
            same("what keeps the guard away", neighbours.bar_etcd(str(data), self._log), "")
            neighbours.guard_against_kubeadm(str(data), self._log)
            same("warnings", self._lines, [])
            is_barred = (data / layout.ETCD_PROXY).exists() if is_mounted else folder.is_file()
            assert is_barred, "etcd could start in the directory"
            assert min(os.listdir(data)) == link.name, "kubeadm's rollback reaches data first"
            assert link.is_symlink(), "kubeadm's rollback can write its first file"

    def _set_once(self) -> None:
        flag = self.pick("--force-new-cluster", "--restore=/a.db", "--restore=/b.db", "--name=a")
        config, data = evolve(config_of(flag), data_dir=str(self._data)), str(self._data)
        write_text(self.disk, data, layout.DONE_AT_START, done_text(self.disk, config))
        self._marks |= {flag} - {"--name=a"}
        same("number of settings that took effect", len(done_in(self.disk, data)), len(self._marks))

    def _hang(self) -> None:
        """Each hang is logged as an error once, and so is its end."""
        reports, hangs = DiskReports(self._log, "journal"), set[DiskState]()
        for state in self.chance.choices([*DiskState, DiskState.KEEPS_UP], k=12):
            self._lines.clear()
            self.now_s += 3_600
            reports.changed(state, 1_000)
            if state is DiskState.KEEPS_UP:
                due, hangs = ["info"] * bool(hangs), set[DiskState]()
            elif state in _HANGS:
                due, hangs = ["error"] * (state not in hangs), hangs | {state}
            else:
                due = ["warn"] * (not hangs and state is not DiskState.RECOVERING)
            same(f"log at {state}", [json.loads(each)["level"] for each in self._lines], due)
