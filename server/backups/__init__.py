"""Scheduled backups: when and by whom they are taken, their verification, their succession."""
