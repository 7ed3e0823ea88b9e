"""The manifest for Kubernetes calls today's command in today's image, with one pod a shard."""

import yaml

from server.version import TRINE_VERSION
from sim.batches.shards import Shard, shard_of
from sim.main import run
from tests.support.sources import CHECKOUT


def test_each_pod_of_the_job_runs_its_own_shard_into_its_own_file() -> None:
    _, job, merge = yaml.safe_load_all((CHECKOUT / ".ci/packaging/sim-job.yaml").read_text())
    pods = [each["spec"]["template"]["spec"]["containers"][0] for each in (job, merge)]
    assert {pod["image"] for pod in pods} == {f"localhost/trine:{TRINE_VERSION}"}
    words = [word.replace("$(JOB_COMPLETION_INDEX)", "3") for word in pods[0]["args"]]
    assert words[:2] == ["sim", "run"]
    given = run.make_context("run", words[2:]).params
    assert shard_of(given["shard"]) == Shard(3, job["spec"]["completions"])
    assert given["resume"] == "/results/3.batch"
