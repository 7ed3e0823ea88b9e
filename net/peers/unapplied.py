"""Whether the entries that a member has not applied may hold a write of a client.

A member that is stopped right after its first election never applies its first entries. It must
not need an operator's consent for those.
"""

from core.model.codec import CodecError, decode_pack
from core.model.ids import Index
from core.model.operations import MemberPublish, MembersChange, Noop
from net.journal import Journal, JournalDamaged
from net.raft.changes import pack_of

ENTRIES_MAX = 64
"""More entries are not read, and count as writes."""


def may_hold_writes(journal: Journal, applied_index: int) -> bool:
    """Whether an entry after `applied_index` is anything but members' own. Raises OSError."""
    first, last = Index(applied_index + 1), journal.last_index
    if first > last:
        return False
    if first < journal.first_index or last - first >= ENTRIES_MAX:
        return True
    try:
        return any(
            not isinstance(each.command, Noop | MemberPublish | MembersChange)
            for _, _, payload in journal.read(first, last)
            for each in decode_pack(pack_of(payload))
        )
    except (CodecError, JournalDamaged):
        return True  # An entry that cannot be read may be anything.
