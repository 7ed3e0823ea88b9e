"""A kube-apiserver that goes on running follows two restores from the archive of changes."""

import json
import shutil
import time
from datetime import UTC, datetime

import pytest

from tests.kube.apiserver import ApiServer, Kubectl
from tests.server.archive.test_members import archived, archiving
from tests.support import command
from tests.support.members import running, trine

pytestmark = [pytest.mark.peer, pytest.mark.slow]

EVENT_TTL_S = 30
EVENT = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "seen"}, "involvedObject": {}}


def test_a_running_apiserver_lists_what_each_restore_brings_and_events_expire(binaries, tmp_path):
    backups = tmp_path / "backups"
    with running(trine(tmp_path / "trine", *archiving(backups))) as store:
        server = ApiServer(binaries[0], tmp_path / "api", store.url, f"--event-ttl={EVENT_TTL_S}s")
        kubectl = Kubectl(binaries[1], server, tmp_path)

        def lists(resource, due, patience_s=90):
            """Wait until the watch cache and a consistent list both have these names."""
            ends, path = time.monotonic() + patience_s, f"/api/v1/namespaces/default/{resource}"
            while True:
                try:
                    found = [
                        json.loads(server.get(path + each)) for each in ("", "?resourceVersion=0")
                    ]
                    names = [sorted(e["metadata"]["name"] for e in one["items"]) for one in found]
                except OSError as fault:
                    names = fault
                if names == [due, due]:
                    return
                assert time.monotonic() < ends, names
                time.sleep(0.2)

        def now():
            archived(store)
            return datetime.now(UTC).isoformat()

        def restore(moment, name):
            store.kill()
            shutil.rmtree(store.directory)
            path = str(tmp_path / name)
            told = command.trine(
                "backup", "fetch", f"--backup-dir={backups}", f"--at={moment}", path
            )
            assert told.code == 0, told.err
            told = command.trine("snapshot", "restore", path, f"--data-dir={store.directory}")
            assert told.code == 0, told.err
            store.start()

        try:
            server.start()
            kubectl("create", "configmap", "first")
            earlier = now()
            kubectl("create", "configmap", "second")
            server.call("POST", "/api/v1/namespaces/default/events", EVENT)
            later = now()
            kubectl("delete", "configmap", "first", "second")
            now()
            restore(earlier, "earlier.db")
            lists("configmaps", ["first"])
            kubectl("create", "configmap", "after-the-first-restore")
            now()
            restore(later, "later.db")
            lists("configmaps", ["first", "second"])
            lists("events", ["seen"])
            lists("events", [], 2 * EVENT_TTL_S)
            now()
        finally:
            server.kill()
    print(command.trine("backup", "list", f"--backup-dir={backups}").out)
