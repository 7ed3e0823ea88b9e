"""Counts by resource and prefix, limits by prefix, and keeping room below the quota."""
