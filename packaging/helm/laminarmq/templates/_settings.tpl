{{/* A string for args or env, in which Kubernetes would expand $(NAME) and reduce $$ to $. */}}
{{- define "laminarmq.literal" -}}
  {{ replace "$" "$$" . | toJson }}
{{- end }}

{{/*
A map as a JSON list of NAME=VALUE, without null values. Helm reads numbers as floats, which are exact below 2^53, and would print
604800000 as 6.048e+08.
*/}}
{{- define "laminarmq.pairs" -}}
  {{- $pairs := list -}}
  {{- range $name, $value := . -}}
    {{- if kindIs "float64" $value -}}
      {{- if ge $value 9007199254740992.0 -}}
        {{- fail (printf "Helm would round the number of %s; put it in quotes" $name) -}}
      {{- end -}}
      {{- $value = toJson $value -}}
    {{- end -}}
    {{- if not (kindIs "invalid" $value) -}}
      {{- $pairs = append $pairs (printf "%s=%v" $name $value) -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $pairs -}}
{{- end }}

{{- define "laminarmq.members" -}}
  {{- $members := list -}}
  {{- range $index := until (int .Values.replicas) -}}
    {{- $id := add $.Values.firstNode $index -}}
    {{- $host := printf "%s-%d.%s" (include "laminarmq.name" $) $id (include "laminarmq.nodesDomain" $) -}}
    {{- $members = append $members (printf "%d@%s:9094" $id $host) -}}
  {{- end -}}
  {{- join "," $members -}}
{{- end }}

{{- define "laminarmq.backupUrl" -}}
  {{ .Values.backup.url | default "file:///backup" }}
{{- end }}

{{/* The variables of a broker, as a YAML map. */}}
{{- define "laminarmq.brokerVariables" -}}
{{- if gt (int .Values.replicas) 1 }}
LAMINARMQ_CLUSTER: {{ include "laminarmq.members" . }}
{{- else }}
# A single node has an address for nodes too, so that others can join it later.
LAMINARMQ_CLUSTER_ADVERTISE: $(POD_NAME).{{ include "laminarmq.nodesDomain" . }}:9094
{{- end }}
LAMINARMQ_CLUSTER_LISTEN: 0.0.0.0:9094
LAMINARMQ_ADVERTISE: $(POD_NAME).{{ include "laminarmq.nodesDomain" . }}:9092
LAMINARMQ_LOG_FORMAT: json
LAMINARMQ_HTTP_API: {{ .Values.httpApi.enabled | default false | quote }}
LAMINARMQ_HTTP_HOSTS: {{ print (include "laminarmq.hosts" .) "," (include "laminarmq.nodeHosts" .) | quote }}
{{- with .Values.topics }}
LAMINARMQ_TOPIC: {{ join "," . | include "laminarmq.literal" }}
{{- end }}
{{- with include "laminarmq.pairs" .Values.topicDefaults | fromJsonArray }}
LAMINARMQ_TOPIC_DEFAULTS: {{ join "," . | include "laminarmq.literal" }}
{{- end }}

{{- if .Values.security.enabled }}
LAMINARMQ_SECURE: "true"
LAMINARMQ_CLUSTER_SECRET_FILE: /etc/laminarmq/security/cluster.secret
LAMINARMQ_ADMIN_PASSWORD_FILE: /etc/laminarmq/security/admin.password
  {{- if .Values.security.tlsSecret }}
LAMINARMQ_TLS_CERT: /etc/laminarmq/tls/tls.crt
LAMINARMQ_TLS_KEY: /etc/laminarmq/tls/tls.key
  {{- else }}
LAMINARMQ_CERTIFICATE_NAMES: {{ include "laminarmq.hosts" . | quote }}
  {{- end }}
  {{- if .Values.monitoring.openMetrics }}
LAMINARMQ_OPEN_METRICS: "true"
  {{- end }}
{{- else if (include "laminarmq.networkPolicyValues" . | fromYaml).enabled }}
# The policy decides, since pods may have public addresses. LAMINARMQ_SECURITY=plaintext would also open volumes that were secured.
LAMINARMQ_OPEN_NETWORK: "true"
{{- end }}

{{- if .Values.backup.enabled }}
LAMINARMQ_BACKUP: {{ include "laminarmq.backupUrl" . | include "laminarmq.literal" }}
LAMINARMQ_BACKUP_INTERVAL: {{ include "laminarmq.literal" .Values.backup.interval }}
LAMINARMQ_BACKUP_RETENTION: {{ include "laminarmq.literal" .Values.backup.retention }}
  {{- if .Values.backup.keySecret }}
LAMINARMQ_BACKUP_KEY_FILE: /etc/laminarmq/backup/backup.key
  {{- end }}
{{- end }}
{{- end }}
