"""Fuzzers of the data directory: which one counts, a start on it, and its replacement."""
