"""The client library: calls to running members over gRPC, for commands and for the Python API."""
