"""Which prefixes /metrics of a real member shows while users are enabled."""

import subprocess

import pytest

from tests.support.members import running, trine


@pytest.mark.parametrize("flags", [(), ("--metrics-prefixes",)])
def test_prefixes_of_tenants_show_only_on_request(flags, tmp_path, etcdctl):
    with running(trine(tmp_path / "member", "--bcrypt-cost=4", *flags)) as member:
        for line in ("put /tenant/pods/shop/web v", "user add root:made-up",
                     "user grant-role root root", "auth enable"):  # fmt: skip
            subprocess.run([etcdctl, f"--endpoints={member.endpoint}", *line.split()], check=True)
        shown = {k: v for k, v in member.metrics().items() if k.startswith("trine_resource_keys")}
        series = 'trine_resource_keys{prefix="/tenant/pods/",resource="pods"}'
        assert shown == ({series: 1} if flags else {})
