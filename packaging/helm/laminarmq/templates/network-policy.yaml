{{- $policy := include "laminarmq.networkPolicyValues" . | fromYaml }}
{{- if and $policy.enabled (not .Values.security.enabled) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "laminarmq.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "laminarmq.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The pods of this namespace, which include the other nodes and the mirror.
    - from:
        - podSelector: {}
    {{- /* A rule with an empty list would admit everyone. */}}
    {{- with $policy.clients }}
    - from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with $policy.monitoring }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: 8080}
    {{- end }}
{{- end }}
