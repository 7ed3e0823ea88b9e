apiVersion: v2
name: trine
description: A datastore for Kubernetes with etcd's v3 API
# .ci/package sets both.
version: 0.0.0
appVersion: 0.0.0
kubeVersion: ">=1.27.0-0"
