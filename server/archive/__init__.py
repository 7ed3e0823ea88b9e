"""The archive of changes beside the backups: its writer, its reader, and restore to a time."""
