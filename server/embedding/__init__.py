"""A member that another Python program runs: its configuration, and its process."""
