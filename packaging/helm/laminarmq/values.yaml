# docs/operations/kubernetes.md describes the tasks. The chart creates no Secrets: values that end in "Secret" name existing ones.

image:
  # Required: where you have pushed the image of packaging/build, such as registry.example.com/laminarmq.
  repository: ""
  # Default: the version of the chart. It may end in a digest, as in 0.6.0@sha256:...
  tag: ""
  pullPolicy: IfNotPresent
# Such as [{name: registry}].
imagePullSecrets: []

# The name of the Service and the StatefulSet. Default: from the name of the release. Volumes are found by it, so never change it.
fullnameOverride: ""
clusterDomain: cluster.local

# The number of nodes. Three stay available while one is down; two are no more available than one.
replicas: 3
# The lowest id. Ids cannot be used again, so a cluster shrinks by `laminarmq cluster remove` of its lowest ones, and raising this.
firstNode: 1

# The volume of each node. Kubernetes rejects later changes: edit the PersistentVolumeClaims instead.
storage:
  size: 20Gi
  # Default: that of the Kubernetes cluster.
  className: ""

resources:
  requests:
    cpu: 500m
  # Also the request. The broker uses three quarters of it for its buffers.
  limits:
    memory: 2Gi

# Created if they are missing, as NAME[:PARTITIONS[:REPLICAS[:POLICY]]], such as ["orders:3"].
topics: []
# Such as {max.message.bytes: 8MiB}; see docs/reference/topic-and-broker-configs.md.
topicDefaults: {}
# Other settings of docs/reference/serve-flags.md, such as {default-retention: 30d}.
settings: {}

# The console, the HTTP API and the schema registry, on port 8080 of the Service.
httpApi:
  # Without security.enabled, everyone whom networkPolicy admits can read, write and delete everything.
  enabled: false

# Names for the Service besides its own, such as that of an Ingress. The API responds to them, and the certificates have them.
extraHosts: []

# TLS, logins and ACLs.
security:
  enabled: false
  # Required. Has the keys cluster.secret and admin.password.
  existingSecret: ""
  # Has tls.crt and tls.key. Default: certificates from the cluster's own authority.
  tlsSecret: ""

# Without security.enabled, only pods of this namespace and these peers reach the brokers. The cluster must enforce NetworkPolicies.
networkPolicy:
  # Without the policy, the brokers reject public addresses, unless settings has open-network.
  enabled: true
  # They reach all ports. Such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}, {ipBlock: {cidr: 10.1.0.0/16}}].
  clients: []
  # They reach port 8080, which has the metrics, and with httpApi.enabled also the API.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}

# The continuous backup. It needs either url or existingClaim.
backup:
  enabled: false
  # s3://BUCKET/PREFIX
  url: ""
  # Its keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and the others of docs/reference/s3.md.
  credentialsSecret: ""
  # A PersistentVolumeClaim; for several nodes with ReadWriteMany.
  existingClaim: ""
  # Has the key backup.key, which encrypts the backup. Required with security.enabled. Keep a copy outside of Kubernetes.
  keySecret: ""
  interval: 1m
  retention: 7d

# Instead of brokers, runs a Job that restores the backup above into the volume of the first node of a new release.
restore:
  enabled: false
  # Flags of `laminarmq cluster recover`, such as ["--at=2026-11-26T15:00Z"].
  args: []

monitoring:
  # With security.enabled, serves /metrics without a login. Metrics name topics and groups.
  openMetrics: false
  # For the Prometheus Operator.
  podMonitor:
    enabled: false
    labels: {}
    # Has username, password and ca.pem. Required with security.enabled, unless openMetrics is set.
    loginSecret: ""
  # A PrometheusRule. It covers all brokers that a Prometheus scrapes, so enable it in one release.
  alerts:
    enabled: false
    labels: {}
  # A ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

# Runs `laminarmq apply` after each installation and upgrade, once the cluster is healthy. Schemas need httpApi.enabled.
apply:
  # The content of each file by its name. Those named *.toml apply in the order of their names, and can name the others as schemas.
  files: {}
  # Its keys become the variables that password-env names.
  passwordsSecret: ""
  # Has ca.crt, the authority of the brokers. With security.enabled it is required, unless a public authority has signed tlsSecret.
  caSecret: ""
  # Further flags, such as --prune.
  args: []
  resources:
    requests: {cpu: 100m, memory: 64Mi}

# Runs `laminarmq mirror run`, with this cluster as its target. To copy schemas, it needs httpApi.enabled, and so does a laminarmq
# source; otherwise add --no-schemas to args.
mirror:
  enabled: false
  # The brokers of the source, such as kafka:9092.
  source: ""
  # A Secret with the logins for both clusters. Its files are in /etc/laminarmq/mirror.
  secret: ""
  # Further flags, such as --registry=http://registry:8081.
  args: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}

# The time for leaders and clients to return before the next node is restarted. Upgrades ignore it before Kubernetes 1.34.
minReadySeconds: 30

# The remaining values go into the pods as they are.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
podLabels: {}
podAnnotations: {}
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# Default: brokers prefer different machines.
affinity: {}
# They replace the chart's variables of the same name, and can use $(POD_NAME).
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
