"""An operator's consent that the cluster replaces a data directory: the empty file `DIR/given-up`.

`trine rejoin` creates it, also while the member runs. It changes nothing for a directory that the
cluster accepts, and the member deletes it once a leader does. `DIR/accepts-copies` is the consent
that old copies elect this member; it ends with the next election.
"""

from attrs import frozen

from net.disk import Disk
from net.file_names import ACCEPTS_COPIES as ACCEPTS_COPIES, GIVEN_UP

NAME = GIVEN_UP


@frozen
class Consent:
    """The file in one data directory. Raises OSError as its disk does."""

    disk: Disk
    directory: str
    name: str = NAME

    @property
    def to_copies(self) -> "Consent":
        """The consent of `trine rejoin --accept-copies` in the same directory."""
        return Consent(self.disk, self.directory, ACCEPTS_COPIES)

    @property
    def is_given(self) -> bool:
        """Whether the file exists."""
        return self.disk.exists(f"{self.directory}/{self.name}")

    def give(self) -> None:
        """Create the file, durably."""
        if not self.is_given:
            self.disk.create(f"{self.directory}/{self.name}").close()
        self.disk.sync_directory(self.directory)

    def withdraw(self) -> None:
        """Delete the file, durably."""
        if self.is_given:
            self.disk.unlink(f"{self.directory}/{self.name}")
            self.disk.sync_directory(self.directory)
