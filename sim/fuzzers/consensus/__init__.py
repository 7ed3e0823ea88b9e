"""Fuzzers of Raft: engines on disks and links, and the log, the backlog and the outbox."""
