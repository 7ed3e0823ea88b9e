"""Reads the values that Kubernetes stores: protobuf, JSON and CBOR, as trees and as YAML."""
