"""Fuzzers of membership: changes of members, the member table, and joins by token."""
