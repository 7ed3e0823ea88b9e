"""`trine put`, `get`, `del` and `watch`, with the flags, output and exit codes of etcdctl."""
