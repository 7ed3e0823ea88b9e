"""The running member: its start, its background tasks, and its stop."""
