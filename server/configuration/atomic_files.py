"""Replaces small files atomically and durably.

Rule: a file is written under another name, synced and renamed, and its directory is synced. After a
crash a reader finds either the old content or the new.
"""

from __future__ import annotations

import os

from net.disk import RealDisk
from server.directory.records import write_text


def replace_file(directory: str, name: str, text: str) -> None:
    """Replace a file of a directory, readable by its owner only. Raises OSError."""
    write_text(RealDisk(), directory, name, text)


def remove_file(directory: str, name: str) -> None:
    """Delete a file durably, if it exists. Raises OSError."""
    path = os.path.join(directory, name)
    if os.path.lexists(path):
        os.unlink(path)
        sync_directory(directory)


def sync_directory(directory: str) -> None:
    """Sync a directory: its file names become durable. Raises OSError."""
    RealDisk().sync_directory(directory)
