"""The files that are packaged agree with the product and with each other."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from server.version import TRINE_VERSION
from tests.support.configured import configured
from tests.support.sources import CHECKOUT

FILES = CHECKOUT / ".ci/packaging"
UNIT = (FILES / "trine.service").read_text()


def test_the_service_may_write_where_its_settings_point():
    config = configured("--config-file=f", files={"f": (FILES / "trine.yaml").read_text()})
    state = Path(config.data_dir).relative_to("/var/lib")
    needed = {f"StateDirectory={state}", f"ReadWritePaths=-{config.backups.location.path}"}
    assert (needed - set(UNIT.splitlines()), config.notices) == (set(), ())


def test_the_patch_for_kubeadm_names_this_version_and_mounts_its_backups():
    patch = yaml.safe_load((FILES / "kubeadm/patches/etcd.yaml").read_text())
    (etcd,) = patch["spec"]["containers"]
    config = configured(environment={each["name"]: each["value"] for each in etcd["env"]})
    assert etcd["image"] == f"localhost/trine:{TRINE_VERSION}"
    mounts = [each["mountPath"] for each in etcd["volumeMounts"]]
    assert mounts == [config.backups.location.path, str(Path(config.control_socket).parent)]
    assert config.is_under_kubeadm


@pytest.mark.peer
@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="there is no systemd here")
def test_systemd_takes_the_unit(tmp_path):
    path = tmp_path / "trine.service"
    path.write_text(UNIT.replace("ExecStart=", f"ExecStart={Path(sys.executable).parent}/"))
    told = subprocess.run(["systemd-analyze", "verify", path], capture_output=True, text=True)
    assert (told.returncode, told.stdout + told.stderr) == (0, "")
