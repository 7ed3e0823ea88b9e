"""Imported code is hidden from the garbage collector, which then works as before."""

import subprocess
import sys

PROGRAM = """
import gc
from server.process.importing import importing
with importing():
    import fractions
    print(gc.isenabled())
print(gc.isenabled(), any(each is fractions.Fraction for each in gc.get_objects()))
"""


def test_the_collector_pauses_and_never_visits_what_was_imported() -> None:
    said = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True)
    assert said == "False\nTrue False\n"
