"""The names in a data directory that `net` needs. `server.directory.layout` has the whole table."""

from typing import Final

FORMAT: Final = "format"
JOURNAL: Final = "journal"
PEERS: Final = "peers"
GIVEN_UP: Final = "given-up"
ACCEPTS_COPIES: Final = "accepts-copies"
ETCD_FOLDER: Final = "member"
ETCD_SNAPSHOTS: Final = f"{ETCD_FOLDER}/snap"
ETCD_DATABASE: Final = f"{ETCD_SNAPSHOTS}/db"
ETCD_LOG: Final = f"{ETCD_FOLDER}/wal"
CERTS: Final = "trine-certs"
