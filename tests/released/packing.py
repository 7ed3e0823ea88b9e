"""Packs a member's directory into a small file, and unpacks it; blocks of zeros take no space.

Zeros become holes, which GNU tar preserves. Sockets and the lock file of a running member are left
out, and so is the reserve: it is 64 MiB of noise, which each start writes if it is missing.
"""

import subprocess
import tarfile
import tempfile
from pathlib import Path

LEFT_OUT = ("*.sock", "LOCK", "*.log", "reserve")


def pack(directory: Path, file: Path) -> None:
    """Write everything in a directory to a file; equal contents give equal bytes."""
    left_out = [f"--exclude={pattern}" for pattern in LEFT_OUT]
    even = ("--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0")
    command = ["tar", "--create", "--xz", "--sparse", *even, *left_out, f"--file={file}"]
    with tempfile.TemporaryDirectory() as copy:
        holed = ["cp", "--recursive", "--sparse=always", f"{directory}/.", copy]
        subprocess.run(holed, check=True)
        names = sorted(path.name for path in Path(copy).iterdir())
        subprocess.run([*command, f"--directory={copy}", *names], check=True)


def unpack(file: Path, directory: Path) -> None:
    """Restore the contents, with the zeros as holes."""
    directory.mkdir(parents=True, exist_ok=True)
    with tarfile.open(file) as packed:
        packed.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
        packed.extractall(directory)
