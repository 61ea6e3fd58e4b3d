# The cluster of laminarmq.yaml with TLS, logins and ACLs:
#
#     kubectl create secret generic laminarmq \
#         --from-file=cluster.secret=<(openssl rand -hex 32) --from-file=admin.password=<(openssl rand -hex 16)
#     kubectl apply -k packaging/kubernetes
#     kubectl exec laminarmq-1 -- laminarmq cluster ca > ca.pem
#     kubectl exec laminarmq-1 -- laminarmq user create shop --for java
#
# The console and the schema registry are at https://laminarmq:8080, and need a login.
#
# Commands in a pod need no login. The probes stay as they are: they answer in plain HTTP too. To secure a cluster that has
# clients already, follow docs/operations/security.md instead.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - laminarmq.yaml
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: laminarmq
      spec:
        template:
          spec:
            containers:
              - name: laminarmq
                env:
                  # Repeated, because these variables come first, and can use only earlier ones.
                  - name: POD_NAMESPACE
                    valueFrom:
                      fieldRef:
                        fieldPath: metadata.namespace
                  - name: LAMINARMQ_SECURE
                    value: "true"
                  # The names of the Service.
                  - name: LAMINARMQ_CERTIFICATE_NAMES
                    value: laminarmq,laminarmq.$(POD_NAMESPACE),laminarmq.$(POD_NAMESPACE).svc,laminarmq.$(POD_NAMESPACE).svc.cluster.local
                  - name: LAMINARMQ_CLUSTER_SECRET_FILE
                    value: /etc/laminarmq/cluster.secret
                  - name: LAMINARMQ_ADMIN_PASSWORD_FILE
                    value: /etc/laminarmq/admin.password
                volumeMounts:
                  - name: secrets
                    mountPath: /etc/laminarmq
                    readOnly: true
            volumes:
              - name: secrets
                secret:
                  secretName: laminarmq
                  # 0440: the files belong to root and to the pod's fsGroup.
                  defaultMode: 288
