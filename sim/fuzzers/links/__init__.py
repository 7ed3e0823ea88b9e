"""Fuzzers of the links between members: dialling, greetings, messages and snapshots."""
