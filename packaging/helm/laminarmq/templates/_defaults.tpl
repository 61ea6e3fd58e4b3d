{{/*
`helm upgrade --reuse-values` ignores the values.yaml of this chart, and takes that of the installed one. So each value that was
added after the previous release repeats its default here.
*/}}

{{/* The value "networkPolicy" as a YAML map. */}}
{{- define "laminarmq.networkPolicyValues" -}}
  {{- $monitoring := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" "monitoring")) -}}
  {{- $values := dict "enabled" true "clients" list "monitoring" (list $monitoring) -}}
  {{- /* Helm removes a key that is set to null. Installed values that have "enabled" had "monitoring" too. */ -}}
  {{- $given := .Values.networkPolicy | default dict -}}
  {{- if hasKey $given "enabled" -}}
    {{- $_ := set $values "monitoring" list -}}
  {{- end -}}
  {{- range $name, $value := .Values.networkPolicy -}}
    {{- $_ := set $values $name $value -}}
  {{- end -}}
  {{- toYaml $values -}}
{{- end }}
