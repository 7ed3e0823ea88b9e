"""Which forwarded packs a leader accepts: none that changes the members.

INV-CHANGE-FITS: a change of members holds only for the table that its proposer checked as leader.
One that leaves Raft's configuration alone travels in an ordinary pack, and a leader that has just
handed over would forward it. The next leader may have checked another change against the same row.
"""

from typing import get_args

from core.model.codec import CodecError, decode_pack
from core.model.operations import MembersChange

_CHANGES = frozenset(get_args(MembersChange))


def may_be_forwarded(payload: bytes) -> bool:
    """Whether a payload from another member is a valid pack, without a change of members."""
    try:
        pack = decode_pack(payload)
    except CodecError:
        return False
    return _CHANGES.isdisjoint([type(each.command) for each in pack])
