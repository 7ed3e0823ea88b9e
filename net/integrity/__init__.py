"""Finds damage in the files of a running member, and repairs it from memory."""
