"""CRC-32 as zlib computes it, for the bytes of every write. `crc32_of` has a native twin.

zlib 1.2 takes 3.6 instructions a byte, and releases the interpreter's lock from 5 KiB on.
"""

import zlib
from collections.abc import Callable

crc32_of: Callable[[bytes | bytearray | memoryview, int], int] = zlib.crc32
"""Returns the CRC of data, given that of the bytes before it: 0 if there are none."""
