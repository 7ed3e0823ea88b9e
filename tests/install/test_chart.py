"""What Helm renders from the chart, without a cluster. `tests/kube/test_chart.py` runs it."""

import json
from base64 import b64decode

import pytest
import yaml

from server.configuration.arguments import read_arguments
from server.configuration.config import configure
from server.configuration.settings import ALL_FLAGS, gather
from server.monitoring.dashboard import grafana_dashboard
from server.monitoring.rules import alert_rules
from server.version import TRINE_VERSION
from tests.support.charts import build_chart, helm

pytestmark = pytest.mark.peer
EVERYTHING = (
    "replicas=5,restore=latest,backup.url=s3://bucket/a,backup.endpoint=https://127.0.0.1:1,"
    "backup.stsEndpoint=https://127.0.0.1:2,backup.proxySecret=proxy,backup.region=here,"
    "backup.retention=3,monitoring.serviceMonitor=true,monitoring.rules=true,"
    "monitoring.dashboard=true,monitoring.tenants=true,spreading.nodes=preferred,nodeSelector.a=b"
)


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    home = tmp_path_factory.mktemp("chart")
    chart = build_chart(home)
    (home / "no-cluster").touch(0o600)
    return lambda verb, *args: helm(home, home / "no-cluster", *verb.split(), chart, *args)


def rendered(run, values):
    done = run("template trine", "--is-upgrade", "--namespace=here", "--set", values)
    assert done.returncode == 0, done.stderr
    return {(e["kind"], e["metadata"]["name"]): e for e in yaml.safe_load_all(done.stdout) if e}


def pod_of(workload):
    return workload["spec"]["template"]["spec"]


def test_the_chart_passes_lint(run):
    done = run("lint", "--strict", "--set", EVERYTHING)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize(("values", "size"), [("replicas=1", 1), (EVERYTHING, 5)])
def test_trine_takes_the_command_of_a_member(run, values, size, tmp_path):
    objects = rendered(run, values)
    (container,) = pod_of(objects["StatefulSet", "trine"])["containers"]
    for kind in ("server", "peer"):
        (tmp_path / kind).mkdir()
        for name, content in objects["Secret", f"trine-{kind}"]["data"].items():
            (tmp_path / kind / name).write_bytes(b64decode(content))
    verb, *words = (
        each.replace("$(POD_NAME)", "trine-0").replace("/etc/trine", str(tmp_path))
        for each in container["args"]
    )
    settings = gather(read_arguments(words, ALL_FLAGS), objects["ConfigMap", "trine"]["data"], str)
    config = configure(settings, host="trine-0", resolve=str)
    assert (verb, container["image"]) == ("serve", f"localhost/trine:{TRINE_VERSION}")
    assert (config.founding_faults, len(config.initial_cluster)) == ((), size)
    assert config.metrics_prefixes == (values == EVERYTHING)


def test_every_pod_has_the_restricted_profile(run):
    objects = rendered(run, EVERYTHING)
    for pod in map(pod_of, (objects["StatefulSet", "trine"], objects["Job", "trine-add-1"])):
        assert pod["securityContext"] == {
            "runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"},
            "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532,
            "fsGroupChangePolicy": "OnRootMismatch",
        }  # fmt: skip
        assert [each["securityContext"] for each in pod["containers"]] == [
            {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True,
             "capabilities": {"drop": ["ALL"]}}
        ]  # fmt: skip
        assert {key for each in pod["volumes"] for key in each} <= {"name", "secret", "emptyDir"}


def test_rules_and_dashboard_are_those_of_the_release(run):
    objects = rendered(run, EVERYTHING)
    (endpoint,) = objects["ServiceMonitor", "trine"]["spec"]["endpoints"]
    job = endpoint["relabelings"][0]["replacement"]
    assert objects["PrometheusRule", "trine"]["spec"] == yaml.safe_load(alert_rules(job))
    dashboard = objects["ConfigMap", "trine-dashboard"]["data"]["trine.json"]
    assert json.loads(dashboard) == json.loads(json.dumps(grafana_dashboard()))


def test_given_secrets_replace_those_of_the_chart(run):
    objects = rendered(run, "tls.serverSecret=s,tls.peerSecret=p,tls.clientSecret=c")
    pods = map(pod_of, (objects["StatefulSet", "trine"], objects["Job", "trine-add-1"]))
    used = {e["secret"]["secretName"] for pod in pods for e in pod["volumes"] if "secret" in e}
    assert (used, [key for key in objects if key[0] == "Secret"]) == ({"s", "p", "c"}, [])


@pytest.mark.parametrize(
    ("values", "told"),
    [
        ("replicas=2", "must be one of 1, 3, 5"),
        ("replica=3", "'replica' not allowed"),
        ("resources.limits.memory=null", "memory"),
        ("tls.peerSecret=p", "or none of them"),
        ("backup.url=s3://bucket", "needs backup.endpoint"),
        ("restore=latest", "restore needs backup.url"),
    ],
)
def test_wrong_values_are_refused(run, values, told):
    done = run("template trine", "--set", values)
    assert (done.returncode, told in done.stderr) == (1, True), done.stderr
