"""Fuzzers of what the core answers to clients: keys, watches, leases, users and limits."""
