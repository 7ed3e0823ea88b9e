"""Runs a fuzzer of the simulator for the tests of the part that it checks."""

from collections.abc import Iterable

from sim.fuzzers.catalogue import fuzz


def first_failure(name: str, seeds: Iterable[int]) -> str:
    """Return the first seed that fails, with the rule that it breaks; "" if all pass."""
    runs = (fuzz(name, seed) for seed in seeds)
    return next((f"seed {each.seed}: {each.broken}" for each in runs if each.broken), "")
