"""Fuzzers of the ways back to earlier data: backups, the archive of changes, and undo."""
