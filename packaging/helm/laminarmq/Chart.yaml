apiVersion: v2
name: laminarmq
description: A message broker that speaks Kafka's protocol, as one node or a cluster
type: application
version: 0.6.0
appVersion: 0.6.0
# The id of a node comes from the label apps.kubernetes.io/pod-index. "-0" admits versions such as 1.30.2-gke.1.
kubeVersion: ">=1.28.0-0"
