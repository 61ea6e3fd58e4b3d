{{/* The parts that the pods of the brokers, of a restore, of a mirror and of `apply` share. They meet the restricted Pod Security Standard. */}}

{{- define "laminarmq.pod" -}}
# A Service named laminarmq would set variables that look like settings.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
  {{- with get $.Values $field }}
{{ dict $field . | toYaml }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "laminarmq.program" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "laminarmq.container" -}}
{{- $usesBackup := or .Values.backup.enabled .Values.restore.enabled -}}
{{ include "laminarmq.program" . }}
resources: {{- toYaml .Values.resources | nindent 2 }}
{{- if and $usesBackup .Values.backup.credentialsSecret }}
envFrom:
  - secretRef: {name: {{ quote .Values.backup.credentialsSecret }}}
{{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/laminarmq}
  {{- range $directory, $_ := include "laminarmq.secrets" . | fromYaml }}
  - {name: {{ $directory }}-secret, mountPath: /etc/laminarmq/{{ $directory }}, readOnly: true}
  {{- end }}
  {{- if and $usesBackup .Values.backup.existingClaim }}
  - {name: backup, mountPath: /backup}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
    {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The Secrets of a pod, by their directory in /etc/laminarmq. */}}
{{- define "laminarmq.secrets" -}}
{{- if and .Values.security.enabled (not .Values.restore.enabled) }}
security: {{ quote .Values.security.existingSecret }}
  {{- with .Values.security.tlsSecret }}
tls: {{ quote . }}
  {{- end }}
{{- end }}
{{- if and (or .Values.backup.enabled .Values.restore.enabled) .Values.backup.keySecret }}
backup: {{ quote .Values.backup.keySecret }}
{{- end }}
{{- end }}

{{/* All volumes except "data". The mode 288 is 0440: the files of a Secret belong to root and to the pod's fsGroup. */}}
{{- define "laminarmq.volumes" -}}
{{- range $directory, $secret := include "laminarmq.secrets" . | fromYaml }}
- name: {{ $directory }}-secret
  secret: {secretName: {{ quote $secret }}, defaultMode: 288}
{{- end }}
{{- if and (or .Values.backup.enabled .Values.restore.enabled) .Values.backup.existingClaim }}
- name: backup
  persistentVolumeClaim: {claimName: {{ quote .Values.backup.existingClaim }}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "laminarmq.dataClaim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ quote .Values.storage.size }}}
{{- end }}
