# A cluster of three nodes. Needs Kubernetes 1.28 or newer, and an image that the nodes can pull:
#
#     kubectl apply -f packaging/kubernetes/laminarmq.yaml
#
# Clients connect to laminarmq:9092 in the same namespace. There is no authentication: kustomization.yaml adds it.
# Until then, clients and probes from public addresses are rejected, unless you set LAMINARMQ_OPEN_NETWORK=true.
#
# Without it, the console and the schema registry are off. This opens them at laminarmq:8080 to everyone who reaches that port:
#
#     kubectl set env statefulset/laminarmq LAMINARMQ_HTTP_API=true LAMINARMQ_HTTP_HOSTS=laminarmq
apiVersion: v1
kind: Service
metadata:
  name: laminarmq
  labels: {app.kubernetes.io/name: laminarmq}
spec:
  selector: {app.kubernetes.io/name: laminarmq}
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka
    - name: api
      port: 8080
      targetPort: http
---
# Gives each node a name. The nodes of a new cluster must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: laminarmq-nodes
  labels: {app.kubernetes.io/name: laminarmq}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: laminarmq}
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka
    - name: cluster
      port: 9094
      targetPort: cluster
    - name: http
      port: 8080
      targetPort: http
---
# Partitions have three replicas and need two of them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: laminarmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: laminarmq}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: laminarmq
  labels: {app.kubernetes.io/name: laminarmq}
spec:
  serviceName: laminarmq-nodes
  # To grow, add the new nodes to LAMINARMQ_CLUSTER too. To shrink, see docs/operations/kubernetes.md.
  replicas: 3
  # Node ids begin at 1.
  ordinals:
    start: 1
  # A new cluster starts once all nodes have been reached.
  podManagementPolicy: Parallel
  # The time for leaders and clients to return before the next node is restarted. Ignored before Kubernetes 1.34.
  minReadySeconds: 30
  selector:
    matchLabels: {app.kubernetes.io/name: laminarmq}
  template:
    metadata:
      labels: {app.kubernetes.io/name: laminarmq}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: laminarmq}
      containers:
        - name: laminarmq
          image: laminarmq:0.6.0
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: LAMINARMQ_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: LAMINARMQ_CLUSTER
              value: 1@laminarmq-1.laminarmq-nodes:9094,2@laminarmq-2.laminarmq-nodes:9094,3@laminarmq-3.laminarmq-nodes:9094
            - name: LAMINARMQ_CLUSTER_LISTEN
              value: 0.0.0.0:9094
            # Also for clients in other namespaces.
            - name: LAMINARMQ_ADVERTISE
              value: $(POD_NAME).laminarmq-nodes.$(POD_NAMESPACE).svc:9092
            # Clients outside of the Kubernetes cluster need a second listener, and an address that leads to each pod. Replace
            # LAMINARMQ_ADVERTISE by:
            # - name: LAMINARMQ_LISTEN
            #   value: internal://0.0.0.0:9092,external://0.0.0.0:9093
            # - name: LAMINARMQ_ADVERTISE
            #   value: internal://$(POD_NAME).laminarmq-nodes.$(POD_NAMESPACE).svc:9092,external://$(POD_NAME).example.com:9093
            - name: LAMINARMQ_LOG_FORMAT
              value: json
          ports:
            - name: kafka
              containerPort: 9092
            - name: cluster
              containerPort: 9094
            - name: http
              containerPort: 8080
          # An upgrade stops the next pod only when this one has caught up. From then on, other nodes do not affect the probe.
          readinessProbe:
            httpGet:
              path: /readyz?caught-up
              port: http
            periodSeconds: 5
          # Answers during recovery too, so that no startup probe is needed.
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: 500m
              memory: 2Gi
            # The broker uses three quarters of this for its buffers.
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/laminarmq
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
