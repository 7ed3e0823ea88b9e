"""moto's S3 on loopback, with one bucket."""

import socket
import ssl
import subprocess
import sys
import urllib.request
from contextlib import contextmanager

from jepsen.environment.ports import free_ports
from tests.support.waiting import until

CREDENTIALS = "[default]\naws_access_key_id = made-up\naws_secret_access_key = made-up\n"


@contextmanager
def mock_s3(authority=None, host="127.0.0.1"):
    """Yield the endpoint of `s3://bucket`; with an authority it speaks TLS."""
    (port,) = free_ports(1)
    command = [sys.executable, "-m", "moto.server", "-H", host, "-p", str(port)]
    environment = {"AWS_EC2_METADATA_DISABLED": "true"}
    endpoint, context = f"http://{host}:{port}", None
    if authority is not None:
        files = authority.issue("s3", host)
        command += ["-c", files.cert_file, "-k", files.key_file]
        endpoint = f"https://{host}:{port}"
        context = ssl.create_default_context(cafile=authority.ca_file)

    def is_listening():
        with socket.socket() as sock:
            return sock.connect_ex((host, port)) == 0

    with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as server:
        try:
            until(is_listening, "moto does not listen")
            create = urllib.request.Request(f"{endpoint}/bucket", method="PUT")
            urllib.request.urlopen(create, context=context).close()
            yield endpoint
        finally:
            server.kill()
