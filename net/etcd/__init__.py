"""etcd's API: the gRPC services, and the client port that serves their connections."""
