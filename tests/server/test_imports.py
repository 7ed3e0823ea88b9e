"""A member loads a large library only if it uses it: each costs memory, and time at every start."""

import subprocess
import sys

ON_DEMAND = {"boto3", "botocore", "cryptography", "grpc", "jwt", "pysyncobj", "rich", "setuptools"}
ON_DEMAND |= {"bcrypt", "concurrent.futures", "difflib", "email", "http.client"}
ON_DEMAND |= {"net.backup.bbolt", "server.encryption.rotation", "server.directory.takeover"}


def test_a_plain_member_loads_none_of_them() -> None:
    modules = "server.main, server.cli.serve, server.process.member, server.process.peering"
    program = f"import sys, {modules}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert ON_DEMAND & set(loaded) == set()
