"""Fuzzers of a member's files: the journal, the store, and the jobs that work on them."""
