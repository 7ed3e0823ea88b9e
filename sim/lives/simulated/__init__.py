"""Runs Trine's command line in one process: real files, simulated sockets, threads and time."""
