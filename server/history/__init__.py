"""Going back in time: the changes of keys, their differences, and undoing deletions."""
