"""Looks for keys of etcd's second API, which Trine does not serve.

They are in no database: etcd 3.5 keeps them as JSON in `member/snap/*.snap`, and as requests in its
log. Clients' keys lie below `/1`, etcd's own below `/0`.
"""

import mmap
import re
from pathlib import Path
from typing import Final

from net.file_names import ETCD_SNAPSHOTS

_IN_SNAPSHOT: Final = re.compile(rb'"Path":"/1/')
_IN_LOG: Final = re.compile(rb"\x12(?:\x03PUT|\x04POST)\x1a[\x80-\xff]?[\x00-\x7f]/1/")
"""Method and path of a request."""


def may_have_v2_keys(data_dir: str, log_dir: str) -> bool:
    """Whether a client wrote such a key; it may have been deleted since. Raises OSError."""
    newest = sorted(Path(data_dir, ETCD_SNAPSHOTS).glob("*.snap"))[-1:]
    return any(_has(each, _IN_SNAPSHOT) for each in newest) or any(
        _has(each, _IN_LOG) for each in Path(log_dir).glob("*.wal")
    )


def _has(path: Path, pattern: re.Pattern[bytes]) -> bool:
    if not path.stat().st_size:
        return False
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
        return pattern.search(data) is not None
