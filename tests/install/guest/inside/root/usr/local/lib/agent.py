"""Runs the scripts that the host sends through a virtio port. Each message is a line of JSON."""

import json
import subprocess
import tempfile


def send(**message):
    answers.write(json.dumps(message).encode() + b"\n")
    answers.flush()


with open("/dev/virtio-ports/agent", "r+b", buffering=0) as port:
    answers = open(port.fileno(), "wb", closefd=False)  # noqa: SIM115 - the port is closed
    send(booted=True)
    for request in open(port.fileno(), "rb", closefd=False):  # noqa: SIM115 - the same
        with tempfile.TemporaryFile("w+", errors="replace") as errors:
            shell = subprocess.Popen(
                ["bash", "-ec", json.loads(request)], text=True, errors="replace",
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors,
            )  # fmt: skip
            with shell:
                for line in shell.stdout:
                    send(line=line)
            errors.seek(0)
            send(code=shell.returncode, errors=errors.read())
