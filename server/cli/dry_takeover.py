"""`trine serve --dry-run`: says whether a takeover would succeed, and leaves no trace."""

from net.disk import DiskLocked
from net.store.errors import StoreError
from server.cli.keys import disk_of
from server.configuration.config import Config, ConfigError
from server.configuration.data_directories import has_etcd_database
from server.configuration.memory import size_text
from server.configuration.preflight import is_begun
from server.directory.refusals import RefusedToStartError
from server.directory.takeover import rehearse
from server.output import say, tell


def require_etcds_directory(data_dir: str) -> None:
    """Raise ConfigError unless a start would take a directory over."""
    if is_begun(data_dir) or not has_etcd_database(data_dir):
        raise ConfigError([f"--dry-run tries a takeover, and {data_dir} has nothing to take over."])


def try_takeover(config: Config) -> int:
    """Print what a start would do or refuse; return the exit code."""
    try:
        prepared = rehearse(config, disk_of(config.encryption.source))
    except (RefusedToStartError, StoreError, OSError) as fault:
        tell("serve", f"{fault}.")
        if isinstance(fault.__cause__, DiskLocked):
            tell("serve", "While etcd runs, trine move --dry-run checks quota and memory.")
        return 1
    for warning in prepared.warnings:
        tell("serve", f"{warning}.")
    say(
        f"A start would take over {config.data_dir} at revision {prepared.facts.revision}. The "
        f"data takes up to {size_text(prepared.charge.total_bytes)} of a quota of "
        f"{size_text(config.quota_bytes)}. Nothing was changed."
    )
    return 0
