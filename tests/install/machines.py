"""A new machine: a clean Debian root with mounts, processes and a network of its own."""

import os
import re
import shutil
import subprocess
import urllib.request
from contextlib import contextmanager
from pathlib import Path

from tests.support.sources import CHECKOUT

ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}
OWN_PROCESSES = ("unshare", "--mount", "--pid", "--fork", "--kill-child")
COMMAND_S_MAX = 900
_BOOT = """
mkdir upper work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
mount -t proc proc root/proc
exec chroot root $(test ! -e root/usr/bin/tini || echo tini --) sh -c 'echo up; exec cat'
"""


class Machine:
    """Runs commands. `root` shows its files."""

    def __init__(self, pid, entering):
        self.root = Path(f"/proc/{pid}/root")
        self._inside = ["nsenter", f"--target={pid}", "--mount", "--pid", "--root", "--wd"]
        self._entering = entering

    def run(self, script):
        """Run a script that must succeed; return its output. Only apt-get sees the real network."""
        network = [] if script.startswith("apt-get") else self._entering
        command = [*network, *self._inside, "bash", "-ec", f"umask 022; cd; {script}"]
        done = subprocess.run(
            command, env=ENVIRONMENT, input="", capture_output=True, text=True,
            timeout=COMMAND_S_MAX,
        )  # fmt: skip
        assert done.returncode == 0, f"{script}\n{done.stdout}\n{done.stderr}"
        return done.stdout


@contextmanager
def new_machine(clean_root, directory, entering):
    """Yield a machine. All its processes and mounts end with its process 1, at the end of input."""
    directory.mkdir()
    with subprocess.Popen(
        [*OWN_PROCESSES, "sh", "-ec", _BOOT, "boot", clean_root],
        cwd=directory, env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    ) as holder:  # fmt: skip
        assert holder.stdout.readline() == b"up\n"
        machine = Machine(process_one(holder), entering)
        shutil.copy(Path(__file__).with_name("systemctl.py"), machine.root / "usr/bin/systemctl")
        # Debian's packages must start no service while apt-get sees the real network.
        policy = machine.root / "usr/sbin/policy-rc.d"
        policy.write_text('#!/bin/sh\n[ "$1" = trine.service ] || exit 101\n')
        os.chmod(policy, 0o755)
        yield machine


def process_one(unshare):
    """Return the id, as seen from outside, of the process that `OWN_PROCESSES` started."""
    return int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(unshare.pid)]))


def blocks(heading, document="INSTALL"):
    """Return the blocks of commands below a heading of a document."""
    page = (CHECKOUT / f"docs/{document}.md").read_text()
    section = page.partition(f"# {heading}\n")[2].partition("\n##")[0]
    return re.findall(r"```bash\n(.*?)```", section, re.DOTALL)


def other_ports(text):
    """Replace the default ports, which no test uses."""
    return re.sub(r"\b(2379|2380|2381)\b", r"1\1", text)


def get(network, number, port, path, body=None):
    """Return a page of a machine's loopback; "" if there is no good answer."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    url = f"http://127.0.0.1:{port}{path}"
    try:
        with network.within(number), opener.open(url, body, timeout=30) as answer:
            return answer.read().decode()
    except OSError:
        return ""
