"""The error of every step of a backup."""


class BackupError(Exception):
    """A backup was not taken, stored, read or verified; the text says why, and what to do."""


def reason_of(fault: Exception) -> str:
    """Return an error as a sentence for operators: of the system's, the file and the cause."""
    if isinstance(fault, OSError) and fault.filename:
        return f"{fault.filename}: {fault.strerror}"
    return str(fault)
