"""A member's loop and its driver: it proposes, persists, sends, applies and answers."""
