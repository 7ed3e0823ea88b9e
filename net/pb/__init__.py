"""etcd's messages: the .proto files, the generated code, the table of RPCs, decoders."""
