#!/usr/bin/python3
"""Stands in for systemctl on the machines of `machines.py`, where systemd does not run.

It follows a unit's ExecStart, ExecReload, EnvironmentFile, User, Type=notify, WatchdogSec and
ProtectSystem, and enables a unit by its link.
"""

import os
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path


def file_of(name):
    files = (Path(f"{top}/lib/systemd/system/{name}.service") for top in ("/usr/local", ""))
    return next(filter(Path.exists, files))


def unit_of(name):
    return dict(
        line.split("=", 1) for line in file_of(name).read_text().splitlines() if "=" in line
    )


def start(name, pid_file):
    unit = unit_of(name)
    script = [f". {unit['EnvironmentFile']}"] if "EnvironmentFile" in unit else []
    if unit.get("ProtectSystem") == "strict":
        writable = (f"/var/lib/{unit['StateDirectory']}", unit["ReadWritePaths"].lstrip("-"))
        script += [f"mount --bind {each} {each}" for each in (*writable, "/tmp")]
        script += ["mount -o remount,bind,ro /"]
    user = f"--reuid={unit['User']} --regid={unit['User']} --init-groups"
    script += [f"exec setpriv {user} --no-new-privs --bounding-set=-all {unit['ExecStart']}"]
    log = Path(f"/var/log/{name}.log")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, log.open("a") as output:
        manager.bind("\0notify")
        manager.settimeout(1)
        told = {"NOTIFY_SOCKET": "@notify", "WATCHDOG_USEC": f"{unit.get('WatchdogSec', 0)}000000"}
        service = subprocess.Popen(
            ["unshare", "--mount", "sh", "-ec", "\n".join(script)],
            cwd="/", env={**os.environ, **told}, stdout=output, stderr=output,
        )  # fmt: skip
        pid_file.write_text(str(service.pid))
        awaited = {b"READY=1", b"WATCHDOG=1"} if unit.get("Type") == "notify" else set()
        while awaited:
            try:
                awaited -= set(manager.recv(4096).splitlines())
            except TimeoutError:
                if service.poll() is not None:
                    sys.exit(log.read_text())


def stop(pid_file):
    pid = int(pid_file.read_text())
    os.kill(pid, signal.SIGTERM)
    while os.path.exists(f"/proc/{pid}"):
        time.sleep(0.05)
    pid_file.unlink()


def main(*words):
    verb, *names = (word for word in words if not word.startswith("-"))
    name = names[-1].removesuffix(".service") if names else ""
    pid_file = Path(f"/run/{name}.pid")
    link = Path(f"/etc/systemd/system/multi-user.target.wants/{name}.service")
    was_running = pid_file.exists()
    if verb == "is-active":
        sys.exit(0 if was_running else 3)
    if verb == "is-enabled":
        print("enabled" if link.is_symlink() else "disabled")
    if verb in ("enable", "disable"):
        link.unlink(missing_ok=True)
    if verb == "enable":
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(file_of(name))
    if verb == "reload":
        command = unit_of(name)["ExecReload"].replace("${MAINPID}", pid_file.read_text())
        subprocess.run(shlex.split(command), check=True)
    if "--now" in words:
        verb = {"enable": "start", "disable": "stop"}[verb]
    if was_running and verb in ("stop", "restart", "try-restart"):
        stop(pid_file)
    if verb in ("restart", "try-restart" if was_running else "start"):
        start(name, pid_file)


if __name__ == "__main__":
    main(*sys.argv[1:])
