"""Makes the archive's Python find authorities, time zones and terminals wherever it lies.

Its libraries look below the path that they were built for. The machine's own files come first:
they get its updates, and have the authorities that its operator added.
"""

import os
import sys

_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/ssl/ca-bundle.pem",  # SUSE
)

os.environ.setdefault(
    "SSL_CERT_FILE", next(filter(os.path.isfile, _BUNDLES), f"{sys.prefix}/ssl/cacert.pem")
)
os.environ.setdefault("PYTHONTZPATH", f"/usr/share/zoneinfo:{sys.prefix}/share/zoneinfo")
os.environ.setdefault("TERMINFO_DIRS", "/etc/terminfo:/lib/terminfo:/usr/share/terminfo")
