"""Lets the creation of one file fail, as on a disk whose last inode went just before."""

import errno
import os

import pytest


def without_room_for(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    real = os.open

    def refusing(path, flags, *more, **named):
        if flags & os.O_CREAT and os.path.basename(path) == name:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), path)
        return real(path, flags, *more, **named)

    monkeypatch.setattr(os, "open", refusing)
