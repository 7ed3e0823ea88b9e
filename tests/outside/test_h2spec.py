"""h2spec, the conformance suite of HTTP/2, finds no error in Trine that it does not find in etcd.

    TRINE_H2SPEC=PATH pytest tests/outside/test_h2spec.py

The etcd for the comparison is that of .ci/peers, or TRINE_ETCD36=PATH. h2spec is a Go program:
`go install github.com/summerwind/h2spec/cmd/h2spec@latest`.
"""

import os
import subprocess
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.support.members import Member, etcd, running, trine
from tests.support.programs import ETCD

PATH = "/etcdserverpb.KV/Range"


def failures(h2spec: str, member: Member, report: Path) -> set[tuple[str, str]]:
    """Return the tests that fail on a member, by section and title."""
    host, _, port = member.endpoint.rpartition("//")[2].rpartition(":")
    command = [h2spec, "--strict", "-h", host, "-p", port, "-P", PATH, "-j", str(report)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    suites = ElementTree.parse(report).getroot()
    cases = [(suite.attrib["package"], case) for suite in suites for case in suite]
    assert len(cases) > 100, done.stdout + done.stderr
    return {
        (package, case.attrib["classname"])
        for package, case in cases
        if case.find("failure") is not None or case.find("error") is not None
    }


@pytest.mark.peer
def test_no_test_of_h2spec_fails_that_passes_on_etcd(tmp_path: Path) -> None:
    h2spec = os.environ.get("TRINE_H2SPEC")
    if h2spec is None:
        pytest.skip("give the path of h2spec: TRINE_H2SPEC=PATH")
    server = ETCD.path()
    with running(trine(tmp_path / "trine")) as ours, running(etcd(server, tmp_path / "etcd")) as it:
        on_trine = failures(h2spec, ours, tmp_path / "trine.xml")
        on_etcd = failures(h2spec, it, tmp_path / "etcd.xml")
    print(f"h2spec: {len(on_trine)} tests fail on Trine, {len(on_etcd)} on etcd")
    assert on_trine - on_etcd == set()
