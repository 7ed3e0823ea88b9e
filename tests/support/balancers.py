"""HAProxy and nginx in front of three members, configured as docs/BALANCERS.md says."""

import socket
import subprocess
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

from jepsen.environment.ports import free_ports
from tests.support.members import CHECKOUT, Member
from tests.support.programs import HAPROXY, NGINX
from tests.support.waiting import until

BALANCERS = ("HAProxy by TCP", "HAProxy by gRPC", "nginx by TCP", "nginx by gRPC")
"""Headings of the page."""


@contextmanager
def balancing(heading: str, members: Sequence[Member], directory: Path) -> Generator[str]:
    """Run a balancer, and yield its host and port."""
    (port,) = free_ports(1)
    page = (CHECKOUT / "docs" / "BALANCERS.md").read_text(encoding="utf-8")
    text = page.split(f"## {heading}\n")[1].split("```")[1]
    text = text.replace("10.0.0.9:2379", f"127.0.0.1:{port}")
    for number, member in enumerate(members, start=1):
        text = text.replace(f"10.0.0.{number}:2379", member.endpoint)
    assert "10.0.0." not in text, "an address of the page is left"
    prepare = _haproxy if heading.startswith("HAProxy") else _nginx
    with subprocess.Popen(prepare(text, directory / "balancer.conf")) as process:

        def listens() -> bool:
            assert process.poll() is None, "the balancer has ended"
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        try:
            until(listens, "the balancer does not listen")
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


def _haproxy(text: str, file: Path) -> list[str | Path]:
    file.write_text(f"global\n    maxconn 400\n    nbthread 1\n{text}")
    return [HAPROXY.path(), "-db", "-f", file]


def _nginx(text: str, file: Path) -> list[str | Path]:
    module = NGINX.path().with_name("ngx_stream_module.so")
    head = f"load_module {module};" if module.exists() else ""
    head += "daemon off; master_process off; pid nginx.pid; events { worker_connections 1000; }"
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    paths = "".join(f"{kind}_temp_path temporary;" for kind in kinds)
    file.write_text(head + text.replace("http {", f"http {{ access_log off; {paths}"))
    return [NGINX.path(), "-p", file.parent, "-e", "stderr", "-c", file]
