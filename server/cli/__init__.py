"""The commands: their options, their questions, and what they print."""
