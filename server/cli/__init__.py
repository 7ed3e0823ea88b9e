"""The commands: serve, status, member, snapshot, check, recover, sql, shell."""
