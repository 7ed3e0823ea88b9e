"""Restoring a member: its source, its members, the plan, and the settings that act at a start."""
