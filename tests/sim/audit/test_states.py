"""A broken invariant of a state names the member, the index and the key."""

import pytest

from core.mvcc.state import State
from core.mvcc.writes import Writer
from sim.audit.states import require_consistent


def test_a_key_that_the_index_does_not_list_is_named_with_its_member() -> None:
    state = State(applied_index=7)
    writer = Writer(state)
    writer.put(b"k", b"v", 0)
    writer.commit()
    require_consistent(2, state)
    state.index._keys.remove(b"k")
    words = "^INV-INDEX-ORDER: the index lists None in place of b'k', on m2 at index 7$"
    with pytest.raises(AssertionError, match=words):
        require_consistent(2, state)
