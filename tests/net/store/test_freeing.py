"""A deleted file is emptied in pieces, but never one that can still be read."""

import os
from contextlib import ExitStack

import pytest

from net.disk import RealDisk
from net.store.freeing import PIECE_BYTES, close_in_pieces

SIZE = 3 * PIECE_BYTES + 5


@pytest.mark.parametrize(("other_use", "left"), [("none", 5), ("name", SIZE), ("reader", SIZE)])
def test_only_a_file_without_another_use_is_shortened(tmp_path, other_use, left) -> None:
    path = tmp_path / "state-1.db"
    path.write_bytes(bytes(SIZE))
    file = RealDisk().open(str(path), writable=False)
    with ExitStack() as stack:
        # Such a descriptor shows the size, and is no reader.
        stack.callback(os.close, observer := os.open(path, os.O_PATH))
        if other_use == "name":
            os.link(path, tmp_path / "kept by the operator")
        elif other_use == "reader":
            stack.enter_context(path.open("rb"))
        path.unlink()
        close_in_pieces(file)
        assert (os.fstat(observer).st_size, file.fileno()) == (left, -1)
