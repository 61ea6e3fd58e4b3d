{{- $mirror := .Values.mirror }}
{{- if and $mirror.enabled (not .Values.restore.enabled) }}
{{- $selector := set (include "laminarmq.selector" . | fromYaml) "app.kubernetes.io/component" "mirror" }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "laminarmq.metadata" (dict "root" . "suffix" "-mirror") | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge dict $selector .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- toYaml .Values.podAnnotations | nindent 8 }}
    spec:
      {{- /* An affinity that keeps the brokers apart could leave no machine for this pod. */}}
      {{- include "laminarmq.pod" (dict "Values" (omit .Values "affinity")) | nindent 6 }}
      containers:
        - name: mirror
          {{- include "laminarmq.program" . | nindent 10 }}
          resources: {{- toYaml $mirror.resources | nindent 12 }}
          args:
            - mirror
            - run
            - {{ required "mirror.source must name the brokers to mirror" $mirror.source | print "--brokers=" | include "laminarmq.literal" }}
            - --to-brokers={{ include "laminarmq.serviceHost" . }}:9092
            {{- range $mirror.args }}
            - {{ include "laminarmq.literal" . }}
            {{- end }}
      {{- with $mirror.secret }}
          volumeMounts:
            - {name: logins, mountPath: /etc/laminarmq/mirror, readOnly: true}
      volumes:
        - name: logins
          secret: {secretName: {{ quote . }}, defaultMode: 288}
      {{- end }}
{{- end }}
