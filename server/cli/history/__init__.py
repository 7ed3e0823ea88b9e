"""`trine history`, `diff` and `undo`: their options, their connection, and their output."""
