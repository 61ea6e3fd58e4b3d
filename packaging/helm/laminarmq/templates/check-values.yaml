{{- /* Rejects combinations of values, for which the schema could name no remedy. Renders nothing. */}}
{{- $security := .Values.security }}
{{- $backup := .Values.backup }}
{{- $monitoring := .Values.monitoring }}

{{- if not .Values.image.repository }}
  {{- fail "image.repository is not set; push the image of packaging/build to your registry, and name it there" }}
{{- end }}

{{- if $security.enabled }}
  {{- if not $security.existingSecret }}
    {{- fail "security.enabled needs security.existingSecret: a Secret with the keys cluster.secret and admin.password" }}
  {{- end }}
  {{- if and $backup.enabled (not $backup.keySecret) }}
    {{- fail "the backup of a secured cluster needs backup.keySecret: a Secret with the key backup.key" }}
  {{- end }}
  {{- if and $monitoring.podMonitor.enabled (not $monitoring.podMonitor.loginSecret) (not $monitoring.openMetrics) }}
    {{- fail "the metrics of a secured cluster need a login; set monitoring.podMonitor.loginSecret or monitoring.openMetrics" }}
  {{- end }}
{{- else if or $security.existingSecret $security.tlsSecret }}
  {{- fail "security names a Secret, but the cluster would be open; set security.enabled=true, or remove the name" }}
{{- end }}

{{- if and (or $backup.enabled .Values.restore.enabled) (eq (empty $backup.url) (empty $backup.existingClaim)) }}
  {{- fail "a backup needs exactly one location; set either backup.url or backup.existingClaim" }}
{{- end }}

{{- if and (or $backup.url $backup.existingClaim) (not $backup.enabled) (not .Values.restore.enabled) }}
  {{- fail "backup names a location, but nothing would be backed up; set backup.enabled=true, or remove the location" }}
{{- end }}

{{- range $setting, $value := merge (dict "backup-retention" $backup.retention) .Values.settings }}
  {{- if and (hasSuffix "-retention" $setting) (regexMatch "^[0-9][0-9.e+]*$" (toString $value)) }}
    {{- fail (printf "%s has no unit; write it as 168h or 7d" $setting) }}
  {{- end }}
{{- end }}

{{- if and .Values.restore.enabled (gt (max .Values.replicas .Values.firstNode) 1) }}
  {{- fail "a restore writes the volume of node 1; set replicas=1 and firstNode=1, and add nodes once that one runs" }}
{{- end }}

{{- /* Ports, probes and volumes depend on these settings. */}}
{{- $replacements := dict
  "cluster" "replicas" "cluster-listen" "replicas" "cluster-advertise" "replicas" "join" "replicas" "node-id" "firstNode"
  "data-dir" "storage" "temp" "storage" "http" "httpApi" "http-api" "httpApi" "secure" "security" "backup" "backup"
  "http-hosts" "extraHosts" "certificate-names" "extraHosts" "topic" "topics" "topic-defaults" "topicDefaults"
}}
{{- range $setting, $_ := .Values.settings }}
  {{- with get $replacements $setting }}
    {{- fail (printf "the chart decides settings.%s; use the value %s instead" $setting .) }}
  {{- end }}
{{- end }}
