"""Fuzzers: each simulates one part of a member alone, with faults at every few steps.

A whole cluster seldom has a late vote, a full disk and a truncation at once, and its timeouts and
retries hide a part that answers late or never. A fuzzer owns all inputs of its part, so it knows
what each step must give.

The subpackages group the fuzzers by the part that they check. What several groups share lies here.
"""
