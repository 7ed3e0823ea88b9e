"""Keeps pip from choosing wheels for a newer glibc than `ARCHIVE_GLIBC` (PEP 600)."""

import os


def manylinux_compatible(major: int, minor: int, _architecture: str) -> bool:
    """Whether pip may take wheels that need this version of glibc."""
    return [major, minor] <= [int(part) for part in os.environ["ARCHIVE_GLIBC"].split(".")]
