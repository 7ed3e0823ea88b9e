"""The commands of docs/CLUSTERS.md work as they stand: certificates, `trine serve`, first request.

The lines are taken from the page. Replaced are the addresses (10.0.0.x by this machine's
127.0.0.x), the ports and the data directory.
"""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from jepsen.environment.ports import free_ports
from tests.support.members import CHECKOUT, Member
from tests.support.waiting import until

pytestmark = pytest.mark.full

PAGE = (CHECKOUT / "docs" / "CLUSTERS.md").read_text(encoding="utf-8")
SECTION = PAGE.partition("## Certificates")[2].partition("\n## ")[0]
MAKE, MAKE_PAIR = re.findall(r"```bash\n(.*?)```", SECTION, re.DOTALL)
(MAKE_BY_TRINE,) = re.findall(r"`(trine certs files .*?)`", SECTION)
FORM = PAGE.partition("## Form")[2]
SERVE = FORM.partition("```\n")[2].partition("```")[0]
ASK = FORM.partition("```bash\n")[2].partition("```")[0]


def bash(lines: str, directory: Path, path: str = "") -> subprocess.CompletedProcess[str]:
    """Run lines in bash; programs in `path` come first."""
    environment = {**os.environ, "PATH": f"{path}:{os.environ['PATH']}"}
    return subprocess.run(
        ["bash", "-eu", "-o", "pipefail", "-c", lines],
        cwd=directory, env=environment, capture_output=True, text=True,
    )  # fmt: skip


@pytest.mark.parametrize("make", [MAKE, MAKE_BY_TRINE], ids=["openssl", "trine"])
def test_three_members_form_a_cluster_with_the_certificates_of_the_page(
    tmp_path: Path, etcdctl: Path, make: str
) -> None:
    client, peer = free_ports(2)

    def here(text: str) -> str:
        text = text.replace("10.0.0.", "127.0.0.")
        return text.replace(":2379", f":{client}").replace(":2380", f":{peer}")

    made = bash(here(make), tmp_path, str(Path(sys.executable).parent))
    assert made.returncode == 0, made.stderr
    members: list[Member] = []
    try:
        for number, name in enumerate("abc", start=1):
            words = shlex.split(here(SERVE).replace("\\\n", " "))
            assert words[:4] == ["trine", "serve", "--name", "a"]
            own = [
                word if "=" in word else word.replace("127.0.0.1", f"127.0.0.{number}")
                for word in words[4:]
            ]
            files = [str(tmp_path / name / word) if word.endswith((".crt", ".key")) else word
                     for word in own]  # fmt: skip
            directory = tmp_path / name / "data"
            files[files.index("/var/lib/trine")] = str(directory)
            command = [sys.executable, "-m", "server.main", "serve", "--name", name, *files]
            members.append(Member(name, [*command, "--quota-backend-bytes=100000000"], directory,
                                  ""))  # fmt: skip
            members[-1].start(wait=False)
        ready = "ready to serve client requests"
        for member in members:
            until(lambda member=member: bool(member.log_lines(ready)), "a member is not ready")  # type: ignore[misc]  # bound now
        told = bash(here(ASK), tmp_path, str(etcdctl.parent))
        assert "is healthy" in told.stdout + told.stderr
    finally:
        for member in members:
            member.kill()


def test_a_member_starts_with_the_pair_of_the_page(tmp_path: Path) -> None:
    assert bash(MAKE_PAIR, tmp_path).returncode == 0
    client, peer = free_ports(2)
    (tmp_path / "init.yaml").write_text(f"Address: 127.0.0.1:{peer}\n")
    command = [sys.executable, "-m", "server.main", "serve", f"--storage-dir={tmp_path}"]
    command += [f"--listen=tcp://127.0.0.1:{client}", "--quota-backend-bytes=100000000"]
    member = Member("n", command, tmp_path, f"http://127.0.0.1:{client}")
    member.start()
    member.kill()
