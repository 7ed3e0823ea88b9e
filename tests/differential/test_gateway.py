"""The JSON gateway answers every request as etcd 3.7 does: status, headers, body, error texts.

pytest tests/differential/test_gateway.py            Trine and etcd, against the record
pytest tests/differential/test_gateway.py --rewrite  take etcd's answers as the record
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.differential import peers
from tests.differential.gateway import ANSWERS, answers

pytestmark = pytest.mark.full


def test_trine_answers_as_etcd_did(tmp_path: Path) -> None:
    with peers.trine(tmp_path) as endpoint:
        assert answers(endpoint) == ANSWERS.read_text()


def test_etcd_still_answers_so(
    etcd_binary: Path, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    if peers.etcd_version(etcd_binary) < (3, 7, 0):
        pytest.skip("the record is of etcd 3.7: give one by --etcd PATH")
    with peers.etcd(etcd_binary, tmp_path) as endpoint:
        told = answers(endpoint)
    if request.config.getoption("--rewrite"):
        ANSWERS.write_text(told)
    assert told == ANSWERS.read_text()
