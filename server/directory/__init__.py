"""The data directory: its files, its state, opening it, and replacing its data."""
