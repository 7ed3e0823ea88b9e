"""An operator's consent that the cluster replaces a data directory: the empty file `DIR/given-up`.

`trine rejoin` creates it, also while the member runs. It changes nothing for a directory that the
cluster accepts, and the member deletes it once a leader does.
"""

from attrs import frozen

from net.disk import Disk

NAME = "given-up"


@frozen
class Consent:
    """The file in one data directory. Raises OSError as its disk does."""

    disk: Disk
    directory: str

    @property
    def is_given(self) -> bool:
        """Whether the file exists."""
        return self.disk.exists(f"{self.directory}/{NAME}")

    def give(self) -> None:
        """Create the file, durably."""
        if not self.is_given:
            self.disk.create(f"{self.directory}/{NAME}").close()
        self.disk.sync_directory(self.directory)

    def withdraw(self) -> None:
        """Delete the file, durably."""
        if self.is_given:
            self.disk.unlink(f"{self.directory}/{NAME}")
            self.disk.sync_directory(self.directory)
