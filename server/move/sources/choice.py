"""Tells by its files what kind of server the source of a move is."""

import os.path
from typing import Any

from net.backup.opening import Kind, kind_of
from net.disk import RealDisk
from server.client.calls import Access
from server.configuration.data_directories import K8S_DQLITE, TRINE, owner_of
from server.move.running_etcd import MoveError
from server.move.sources.etcd import RunningEtcd
from server.move.sources.k8s_dqlite import RunningK8sDqlite
from server.move.sources.kine import RunningKine
from server.move.sources.running import Running


def source_of(access: Access, files: str | None, *, drops_history: bool = False) -> Running[Any]:
    """Return the source; without files it is etcd or Trine. Raises MoveError, StoreError."""
    if files is None:
        return RunningEtcd(access, drops_history=drops_history)
    owner = owner_of(files)
    if owner == "etcd":
        return RunningEtcd(access, files, drops_history=drops_history)
    if owner == K8S_DQLITE:
        return RunningK8sDqlite(access, files, drops_history=drops_history)
    if owner == TRINE:
        raise MoveError("to move from Trine use --fence=corrupt-alarm, without --source-data")
    # SQLite keeps the WAL beside the file itself, not beside a link to it.
    file = os.path.realpath(os.path.join(files, "state.db") if owner == "kine" else files)
    if os.path.isfile(file) and kind_of(file, RealDisk()) is Kind.KINE:
        return RunningKine(access, file, drops_history=drops_history)
    raise MoveError(
        f"--source-data: {files} is not etcd's data directory, kine's SQLite file or k8s-dqlite's "
        "storage directory"
    )
