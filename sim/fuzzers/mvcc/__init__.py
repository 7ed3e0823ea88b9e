"""Fuzzers of the core's state: its structures, old versions, scans, hashes and compaction."""
