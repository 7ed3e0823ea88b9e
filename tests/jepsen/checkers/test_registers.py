"""The search over a register agrees with trying every order, and says when it gives up."""

from itertools import combinations, permutations
from random import Random

from jepsen.checkers.registers import RegisterCall, judge_register


def fits(order, calls):
    values = ["nil", *(call.leaves for call in order)]
    return (
        all(call.needs in (None, value) for call, value in zip(order, values, strict=False))
        and all(call in order for call in calls if call.returned_line)
        and not any(0 < b.returned_line < a.invoked_line for a, b in combinations(order, 2))
    )


def test_the_search_agrees_with_trying_every_order():
    chance, verdicts = Random(1), set()
    for _ in range(300):
        lines, pick = chance.sample(range(1, 11), 10), chance.choice
        calls = [
            RegisterCall("", pick((None, "nil", "1", "2")), pick("12"), a, pick((0, b, b)))
            for a, b in (sorted(lines[at : at + 2]) for at in range(0, 10, 2))
        ]
        holds = any(fits(order, calls) for size in range(6) for order in permutations(calls, size))
        assert (not judge_register(calls)) == holds
        verdicts.add(holds)
    assert verdicts == {True, False}


def test_a_search_at_its_limit_is_undecided():
    calls = [RegisterCall("", None, str(n), n, 10 + n) for n in range(1, 9)]
    assert judge_register(calls, 100).startswith("OPEN linear/undecided")
