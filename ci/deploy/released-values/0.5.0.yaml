# The values.yaml of the chart in release 0.5.0, without its comments.
image:
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
fullnameOverride: ""
clusterDomain: cluster.local
replicas: 3
firstNode: 1
storage:
  size: 20Gi
  className: ""
resources:
  requests:
    cpu: 500m
  limits:
    memory: 2Gi
topics: []
topicDefaults: {}
settings: {}
httpApi:
  enabled: false
extraHosts: []
security:
  enabled: false
  existingSecret: ""
  tlsSecret: ""
networkPolicy:
  enabled: true
  clients: []
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
backup:
  enabled: false
  url: ""
  credentialsSecret: ""
  existingClaim: ""
  keySecret: ""
  interval: 1m
  retention: 7d
restore:
  enabled: false
  args: []
monitoring:
  openMetrics: false
  podMonitor:
    enabled: false
    labels: {}
    loginSecret: ""
  alerts:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
apply:
  files: {}
  passwordsSecret: ""
  caSecret: ""
  args: []
  resources:
    requests: {cpu: 100m, memory: 64Mi}
mirror:
  enabled: false
  source: ""
  secret: ""
  args: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
minReadySeconds: 30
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
affinity: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
