"""Every operation of the five procedures meets a power loss, and a full disk."""

from contextlib import ExitStack
from random import Random

import pytest

from server.directory.layout import Procedure
from sim.fuzzers.directory.switches import SwitchesFuzzer
from sim.fuzzers.fuzzer import Setting


@pytest.mark.full
@pytest.mark.parametrize("procedure", Procedure)
def test_the_old_or_the_new_data_is_whole_after_a_fault_at_each_operation(procedure, slow) -> None:
    for seed in (1, 2) if slow else (1,):
        with ExitStack() as cleanup:
            fuzzer = SwitchesFuzzer(Setting(Random(seed), [], cleanup), procedure)
            assert fuzzer.operations > 30
            print(procedure, fuzzer.operations, "operations")
            for at in range(fuzzer.operations, 0, -1 if slow else -11):
                fuzzer.strike(at, is_full=False)
                fuzzer.strike(at, is_full=True)
