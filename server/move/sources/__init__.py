"""The servers that `trine move` follows: etcd, kine and k8s-dqlite."""
