"""Which forwarded packs a leader accepts: none that changes the members.

INV-CHANGE-FITS: a change of members is valid only for the member table that the leader checked it
against. A change that does not affect Raft's configuration, such as new URLs, is in an ordinary
pack, so a leader that has just stepped down would forward it. By then the new leader may have
accepted another change of the same member.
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
