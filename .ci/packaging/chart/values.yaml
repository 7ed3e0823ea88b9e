# docs/HELM.md explains these values, and how to change a running cluster.

# 1, 3 or 5. Change it with helm upgrade, not with kubectl scale or helm rollback.
replicas: 3
# Ends all pods. Members and volumes stay.
stopped: false
# latest, a backup's name, or a time such as 2026-12-26T14:03:00Z. Set it while the pods are stopped.
restore: ""

image:
  repository: localhost/trine
  # By default the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Trine chooses its quota from the memory limit, up to 2 GiB.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

storage:
  size: 8Gi
  className: ""

tls:
  # Give all three Secrets, each with tls.crt, tls.key and ca.crt, or none: the chart then makes them.
  serverSecret: ""
  peerSecret: ""
  clientSecret: ""

backup:
  # s3://BUCKET/PREFIX; if empty, there are no backups.
  url: ""
  schedule: "0 */6 * * *"
  retention: "28"
  # How often all changes are archived; 0s for never.
  changes: 10s
  endpoint: ""
  region: ""
  # A Secret with the key credentials, in the format of ~/.aws/credentials.
  credentialsSecret: ""
  # Or the token service for the web identity of the service account.
  stsEndpoint: ""
  # A Secret with the key ca.crt, for a private authority of the store.
  caSecret: ""
  # A Secret with the key url, for an HTTP proxy.
  proxySecret: ""

monitoring:
  serviceMonitor: false
  rules: false
  dashboard: false
  # Figures by prefix, also while users are enabled.
  tenants: false
  # Labels by which Prometheus selects the monitor and the rules.
  labels: {}

spreading:
  # required: never two members on one node. preferred: only if there is no other node.
  nodes: required

serviceAccount:
  annotations: {}
clusterDomain: cluster.local
extraArgs: []
extraEnv: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Set the ids to null where the platform assigns them.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
