"""A virtual machine without a network card, which runs scripts as root.

Its CPU is emulated, and its clock counts a nanosecond for each instruction. So probes, leases and
timeouts in the guest hold however slow or busy the host is.
"""

import json
import socket
import subprocess
import tarfile
import time
from pathlib import Path
from typing import NamedTuple

SILENCE_S_MAX = 1800
"""Of the host's time. It ends only a guest that hangs: scripts have limits in the guest's time."""
_PROGRESS_INTERVAL_S = 15
_PARCEL_BYTES = 1 << 30
_KERNEL_FLAGS = (
    "root=/dev/vda console=ttyS0 quiet mitigations=off nokaslr norandmaps init_on_alloc=0 "
    "cryptomgr.notests audit=0 systemd.getty_auto=no"
)


class Done(NamedTuple):
    code: int
    out: str
    errors: str


class Guest:
    """Its files lie in `directory`, with the saved states inside disk.qcow2."""

    def __init__(self, base, directory, say):
        self._base, self._directory, self._say = base, directory, say
        self._qemu = self._agent = self._monitor = None
        self._disk, self._parcel = directory / "disk.qcow2", directory / "parcel.tar"
        if not self._disk.exists():
            self.erase()

    def run(self, script):
        """Run a script of bash in /root, in which every command must succeed; return its output."""
        done = self.attempt(script)
        assert done.code == 0, f"{script}\n{done.out[-6000:]}\n{done.errors[-6000:]}"
        return done.out

    def attempt(self, script):
        """Run a script up to the first command that fails."""
        first, *more = script.strip().splitlines()
        self._say(f"$ {first}{' ...' if more else ''}")
        self._agent.send(script)
        lines, said_s = [], time.monotonic()
        with (self._directory / "commands.log").open("a", buffering=1) as log:
            log.write(f"$ {script}\n")
            while "line" in (message := self._agent.receive()):
                lines.append(message["line"])
                log.write(message["line"])
                if time.monotonic() > said_s + _PROGRESS_INTERVAL_S:
                    self._say(f"  {message['line'].strip()}")
                    said_s = time.monotonic()
            log.write(f"{message['errors']}[exit {message['code']}]\n")
        return Done(message["code"], "".join(lines), message["errors"])

    def until(self, condition, limit_s=180):
        """Run a script until it succeeds, for at most that long by the guest's clock."""
        self.run(
            f"until {{ {condition}; }} >/run/last 2>&1; do\n"
            f"((SECONDS < {limit_s})) || {{ cat /run/last; exit 1; }}; sleep 2; done"
        )

    def send(self, directory, *paths):
        """Copy files and directories of the host into a directory."""
        with self._parcel.open("r+b") as parcel, tarfile.open(fileobj=parcel, mode="w") as archive:
            for path in paths:
                archive.add(path, Path(path).name)
        self.run(
            f"mkdir -p {directory}; blockdev --flushbufs /dev/vdb; "
            f"tar --no-same-owner --touch -b 2048 -xf /dev/vdb -C {directory}"
        )

    def log_journals(self):
        """Add the end of the guest's logs to commands.log, if it runs."""
        if self._qemu and self._qemu.poll() is None:
            self.attempt("journalctl -n 150; tail -n 40 /var/log/pods/*_etcd-*/*/*.log")

    def erase(self):
        """Give it a new disk, without saved states."""
        self.cut_power()
        self._directory.mkdir(exist_ok=True)
        self._disk.unlink(missing_ok=True)
        with self._parcel.open("wb") as parcel:
            parcel.truncate(_PARCEL_BYTES)
        subprocess.check_output(
            ["qemu-img", "create", "-fqcow2", "-Fraw", "-b", self._base.disk, self._disk]
        )

    def boot(self):
        self._start()
        self._say("booting")
        assert self._agent.receive() == {"booted": True}

    def cut_power(self):
        """Lose the guest's memory. Of what it has written without a flush, some may stay."""
        if self._qemu:
            self._qemu.kill()
            self._qemu.wait()
            self._agent.close()
            self._monitor.close()
            self._qemu = None

    def cut_power_during(self, script, lines_min):
        """Cut the power once a script has printed that many lines; return all that it printed."""
        self._say(f"$ {script}")
        self._agent.send(script)
        messages = []
        while len(messages) < lines_min:
            messages.append(self._agent.receive())
            assert "line" in messages[-1], f"the script ended before the cut: {messages[-1]}"
        self._qemu.kill()
        messages += self._agent.rest()
        self.cut_power()
        return [message["line"] for message in messages]

    def save(self, state):
        """Save memory and disk under a name, and go on."""
        self._say(f"saving the state {state}")
        # Memory that the guest has freed is left out.
        self.run("sync; echo 1 >/proc/sys/vm/drop_caches")
        self._ask(f"savevm {state}")

    def resume(self, state):
        self._say(f"resuming the state {state}")
        self._start("-loadvm", state)

    def states(self):
        listed = json.loads(self._qemu_img("info", "--force-share", "--output=json"))
        return [snapshot["name"] for snapshot in listed.get("snapshots", ())]

    def forget(self, state):
        if self._qemu:
            self._ask(f"delvm {state}")
        else:
            self._qemu_img("snapshot", "-d", state)

    def _start(self, *more):
        self.cut_power()
        (agent, their_agent), (monitor, their_monitor) = socket.socketpair(), socket.socketpair()
        with their_agent, their_monitor:
            self._qemu = subprocess.Popen(
                [
                    *("setpriv", "--pdeathsig=KILL", "qemu-system-x86_64", "-nodefaults"),
                    *("-nic", "none", "-display", "none", "-serial", "file:console.log"),
                    *("-accel", "tcg,tb-size=1024", "-cpu", "Westmere", "-icount", "shift=0"),
                    *("-rtc", "clock=vm", "-m", "3072", "-append", _KERNEL_FLAGS),
                    *("-kernel", self._base.kernel, "-initrd", self._base.initrd),
                    # A flush reaches the host's page cache, which a cut of the guest spares.
                    *("-drive", "file=disk.qcow2,if=virtio,cache=unsafe"),
                    *("-drive", "file=parcel.tar,if=virtio,format=raw,readonly=on"),
                    *("-device", "virtio-rng", "-device", "virtio-balloon,free-page-reporting=on"),
                    *("-chardev", f"socket,id=agent,fd={their_agent.fileno()}"),
                    *("-device", "virtio-serial"),
                    *("-device", "virtserialport,chardev=agent,name=agent"),
                    *("-chardev", f"socket,id=monitor,fd={their_monitor.fileno()}"),
                    *("-mon", "monitor,mode=control", *more),
                ],
                cwd=self._directory,
                stdin=subprocess.DEVNULL,
                pass_fds=(their_agent.fileno(), their_monitor.fileno()),
            )
        self._agent, self._monitor = _JsonLines(agent), _JsonLines(monitor)
        self._execute("qmp_capabilities")

    def _ask(self, command):
        complaint = self._execute("human-monitor-command", {"command-line": command})
        assert complaint == ""

    def _execute(self, command, arguments=None):
        self._monitor.send({"execute": command, "arguments": arguments or {}})
        while "return" not in (answer := self._monitor.receive()):
            assert "error" not in answer, answer
        return answer["return"]

    def _qemu_img(self, *arguments):
        return subprocess.check_output(["qemu-img", *arguments, self._disk])


class _JsonLines:
    def __init__(self, connection):
        connection.settimeout(SILENCE_S_MAX)
        self._connection, self._lines = connection, connection.makefile("rb")

    def send(self, message):
        self._connection.sendall(json.dumps(message).encode() + b"\n")

    def receive(self):
        line = self._lines.readline()
        assert line, "qemu has ended"
        return json.loads(line)

    def rest(self):
        """Return the whole messages up to the end of the connection."""
        return [json.loads(line) for line in self._lines if line.endswith(b"\n")]

    def close(self):
        self._lines.close()
        self._connection.close()
