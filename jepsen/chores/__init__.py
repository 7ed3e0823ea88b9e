"""What operators do while faults strike: backups, key rotation, defragmentation, users, joins."""
