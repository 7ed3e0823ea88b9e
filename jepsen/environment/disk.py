"""A small file system for each member: an ext4 image, mounted through a loop device.

Three disk faults need a file system that can be shut down or filled: no space, I/O errors on every
call, and the loss of all data that was never synced. The last two use ext4's shutdown (ioctl
FS_IOC_SHUTDOWN without flushing its log): from then on every call returns EIO, and after the next
mount only synced data are there.

A disk hangs while the file system that holds its image is frozen. Such a disk has XFS, whose writes
to the page cache go on meanwhile; on ext4 they soon wait too, and a member is as good as paused.

The caller must unmount what it has made; the loop device is released with the mount.
"""

import contextlib
import errno
import fcntl
import os
import struct
import subprocess
from pathlib import Path

from jepsen.environment.cluster import ClusterError

MEBIBYTE = 1 << 20
BALLAST, PROBE = "ballast", "probe"
_SHUTDOWN = 0x8004587D
"""FS_IOC_SHUTDOWN, _IOR('X', 125, __u32)."""
_NO_LOG_FLUSH = 2
_FREEZE, _THAW = 0xC0045877, 0xC0045878
"""FIFREEZE and FITHAW."""


def make(image: Path, mount: Path, size_mib: int) -> None:
    """Make an image and mount it, without `lost+found`: servers expect an empty directory."""
    with image.open("wb") as file:
        file.truncate(size_mib * MEBIBYTE)
    _run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=0", str(image))
    mount.mkdir(parents=True, exist_ok=True)
    attach(image, mount)
    with contextlib.suppress(FileNotFoundError):
        (mount / "lost+found").rmdir()


def make_xfs(image: Path, mount: Path, size_mib: int) -> None:
    """Make an image with XFS and mount it."""
    with image.open("wb") as file:
        file.truncate(size_mib * MEBIBYTE)
    _run("mkfs.xfs", "-q", str(image))
    mount.mkdir(parents=True, exist_ok=True)
    _run("mount", "-o", "loop", str(image), str(mount))


def attach(image: Path, mount: Path) -> None:
    """Mount an existing image. Its log is replayed, as after a power failure."""
    _run("mount", "-o", "loop,errors=continue", str(image), str(mount))


def unmount(mount: Path) -> None:
    """Unmount the file system, if it is mounted.

    Raises ClusterError while files on it are open.
    """
    if os.path.ismount(mount):
        _run("umount", str(mount))


def shut_down(mount: Path) -> None:
    """Make every call on the file system return EIO from now on; data never synced are lost."""
    handle = os.open(mount, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.ioctl(handle, _SHUTDOWN, struct.pack("I", _NO_LOG_FLUSH))
    except OSError as error:
        raise ClusterError(f"{mount} cannot be shut down: {error}") from error
    finally:
        os.close(handle)


def is_shut_down(mount: Path) -> bool:
    """Whether the file system returns EIO, as after `shut_down`."""
    try:
        (mount / PROBE).touch()
        (mount / PROBE).unlink()
    except OSError as error:
        return error.errno == errno.EIO
    return False


def freeze(mount: Path) -> None:
    """Make every write to a file system of the run wait, until `thaw`."""
    if not os.path.ismount(mount):
        raise ClusterError(f"{mount} is not mounted: the file system around it must not freeze")
    try:
        _control(mount, _FREEZE)
    except OSError as error:
        raise ClusterError(f"{mount} cannot be frozen: {error}") from error


def thaw(mount: Path) -> None:
    """Let the writes go on; does nothing unless a frozen file system is mounted there."""
    try:
        if os.path.ismount(mount):
            _control(mount, _THAW)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise ClusterError(f"{mount} cannot be thawed: {error}") from error


def fill(mount: Path, left_bytes: int) -> None:
    """Fill the file system with one file, except for `left_bytes`."""
    ballast = mount / BALLAST
    has = ballast.stat().st_size if ballast.exists() else 0
    space = os.statvfs(mount)
    size_bytes = has + space.f_bavail * space.f_frsize - left_bytes
    if size_bytes <= has:
        return
    handle = os.open(ballast, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        # The file's extent map takes space too, so this may fail; the space is then nearly full.
        with contextlib.suppress(OSError):
            os.posix_fallocate(handle, 0, size_bytes)
    finally:
        os.close(handle)


def free_space(mount: Path) -> None:
    """Delete the file made by `fill`."""
    (mount / BALLAST).unlink(missing_ok=True)


def why_no_disks() -> str:
    """Return a sentence that says why such disks cannot be made here, or "". Changes nothing."""
    if os.geteuid() != 0:
        return "a file system can be mounted by root alone"
    if not Path("/dev/loop-control").exists():
        return "there are no loop devices"
    missing = [name for name in ("mkfs.ext4", "mount", "umount") if not _found(name)]
    return f"not installed: {', '.join(missing)}" if missing else ""


def why_no_hanging_disks() -> str:
    """Return a sentence that says why no disk can be made to hang here, or ""."""
    return why_no_disks() or ("" if _found("mkfs.xfs") else "not installed: mkfs.xfs")


def _control(mount: Path, request: int) -> None:
    handle = os.open(mount, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.ioctl(handle, request, 0)
    finally:
        os.close(handle)


def _found(name: str) -> bool:
    folders = [*os.get_exec_path(), "/usr/sbin", "/sbin"]
    return any(os.access(Path(folder) / name, os.X_OK) for folder in folders)


def _run(*command: str) -> None:
    try:
        subprocess.run(command, check=True, capture_output=True)
    except (subprocess.CalledProcessError, OSError) as error:
        words = error.stderr.decode() if isinstance(error, subprocess.CalledProcessError) else error
        raise ClusterError(f"{' '.join(command)}: {words}") from error
