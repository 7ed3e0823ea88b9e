"""The flags for limits and room: off by default, and alike as flag, variable and in the file."""

import pytest

from server.configuration.quotas import Quotas
from tests.support.configured import configured, faults

ALL = Quotas((("/a/", "1GiB"), ("/b=c/", "5%"), ("", "40%")), True, True)
FILE = """
quota-prefix:
  - /a/=1GiB
  - /b=c/ = 5%
quota-each-resource: 40%
quota-auto-compaction: yes
quota-auto-disarm: true
"""


def test_with_the_flags_of_etcd_alone_all_is_off() -> None:
    assert configured("--quota-backend-bytes=1000000").quotas == Quotas((), False, False)


def test_file_and_environment_give_the_same() -> None:
    variables = {
        "TRINE_QUOTA_PREFIX": "/a/=1GiB,/b=c/=5%",
        "TRINE_QUOTA_EACH_RESOURCE": "40%",
        "TRINE_QUOTA_AUTO_COMPACTION": "true",
        "TRINE_QUOTA_AUTO_DISARM": "true",
    }
    assert configured("--config-file=f.yaml", files={"f.yaml": FILE}).quotas == ALL
    assert configured(environment=variables).quotas == ALL


@pytest.mark.parametrize(
    ("flag", "advice"),
    [
        ("--quota-prefix=/a/",
         'in "/a/": write PREFIX=SIZE, such as /registry/example.com/=500MiB'),
        ("--quota-prefix==1",
         'in "=1": the prefix is empty: give one such as /registry/example.com/'),
        ("--quota-prefix=/a/=1,/a/=2", 'in "/a/=2": its prefix is given twice'),
        ("--quota-each-resource=0%", "give a share above 0% and up to 100%"),
    ],
)  # fmt: skip
def test_a_wrong_limit_is_named(flag: str, advice: str) -> None:
    assert faults(flag) == (f"{flag}: {advice}.",)
