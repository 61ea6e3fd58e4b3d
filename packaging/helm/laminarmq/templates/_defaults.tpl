{{/*
`helm upgrade --reuse-values` ignores the values.yaml of this chart, and takes that of the installed one. So each value that was
added after 0.2.0, the first release with a chart, repeats its default here.
*/}}

{{/* The value "mirror" as a YAML map. `merge` would also replace what the user has left empty on purpose. */}}
{{- define "laminarmq.mirrorValues" -}}
  {{- $values := dict
    "enabled" false "source" "" "secret" "" "args" list
    "resources" (dict "requests" (dict "cpu" "100m" "memory" "128Mi"))
  -}}
  {{- range $name, $value := .Values.mirror -}}
    {{- $_ := set $values $name $value -}}
  {{- end -}}
  {{- toYaml $values -}}
{{- end }}

{{/* The value "networkPolicy" as a YAML map. */}}
{{- define "laminarmq.networkPolicyValues" -}}
  {{- $monitoring := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" "monitoring")) -}}
  {{- $values := dict "enabled" true "clients" list "monitoring" (list $monitoring) -}}
  {{- range $name, $value := .Values.networkPolicy -}}
    {{- $_ := set $values $name $value -}}
  {{- end -}}
  {{- toYaml $values -}}
{{- end }}
