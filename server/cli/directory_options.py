"""The data directory as an argument or an option, for `trine recover` and `trine rejoin`."""

from collections.abc import Callable

import click

_DIRECTORY = click.Path(exists=True, file_okay=False)


def directory_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the argument `data_dir` and the option `named` to a command; see `chosen_directory`."""
    argument = click.argument("data_dir", type=_DIRECTORY, required=False)
    option = click.option(
        "--data-dir",
        "--storage-dir",
        "named",
        type=_DIRECTORY,
        help="The same as the argument DATA_DIR.",
    )
    return argument(option(command))


def chosen_directory(data_dir: str | None, named: str | None) -> str:
    """Return the directory that the user gave in either way. Raises UsageError without one."""
    directory = data_dir or named
    if directory is None:
        raise click.UsageError("name the data directory.")
    return directory
