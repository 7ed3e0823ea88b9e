"""Adapters for the names of earlier releases. No live code imports them."""
