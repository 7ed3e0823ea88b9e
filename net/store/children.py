"""The environment of the Python processes that are started to work on a store."""

import os
import sys
from typing import Final

_ROOT: Final = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def python_environment() -> dict[str, str]:
    """Return the environment in which another Python process imports this build.

    It does not import from the working directory, nor from where this process was told not to
    (`python -I`, as the Debian package runs it).
    """
    environment = {
        name: value
        for name, value in os.environ.items()
        if not (sys.flags.ignore_environment and name.startswith("PYTHON"))
    }
    if sys.flags.no_user_site:
        environment["PYTHONNOUSERSITE"] = "1"
    paths = os.pathsep.join(filter(None, (_ROOT, environment.get("PYTHONPATH"))))
    return {**environment, "PYTHONPATH": paths, "PYTHONSAFEPATH": "1"}
