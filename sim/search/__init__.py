"""An exhaustive search over the rules that decide which data directory counts as a member."""
