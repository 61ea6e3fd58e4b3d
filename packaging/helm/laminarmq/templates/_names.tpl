{{/*
A Service needs a name that begins with a letter and has no dots. A StatefulSet needs one of at most 52 characters, or it creates
no pods. Other names of releases are shortened, and get a hash that keeps them distinct.
*/}}
{{- define "laminarmq.name" -}}
  {{- $release := .Release.Name -}}
  {{- $name := contains "laminarmq" $release | ternary $release (printf "%s-laminarmq" $release) -}}
  {{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) -}}
    {{- $name = printf "laminarmq-%s-%s" ($release | replace "." "-" | trunc 33) (sha256sum $release | trunc 8) -}}
  {{- end -}}
  {{- .Values.fullnameOverride | default $name -}}
{{- end }}

{{- define "laminarmq.serviceHost" -}}
  {{ include "laminarmq.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Each pod has a host name in this domain. */}}
{{- define "laminarmq.nodesDomain" -}}
  {{ include "laminarmq.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* All names under which clients reach the Service, separated by commas. */}}
{{- define "laminarmq.hosts" -}}
  {{- $host := include "laminarmq.serviceHost" . -}}
  {{- $own := list (include "laminarmq.name" .) (trimSuffix ".svc" $host) $host (printf "%s.%s" $host .Values.clusterDomain) -}}
  {{- concat $own (.Values.extraHosts | default list) | join "," -}}
{{- end }}

{{/* All names under which a pod is reached through the Service of the nodes, separated by commas. */}}
{{- define "laminarmq.nodeHosts" -}}
  {{- $domain := include "laminarmq.nodesDomain" . -}}
  {{- $short := print (include "laminarmq.name" .) "-nodes" -}}
  {{- $hosts := list -}}
  {{- range list $short (trimSuffix ".svc" $domain) $domain (printf "%s.%s" $domain .Values.clusterDomain) -}}
    {{- $hosts = concat $hosts (list . (print "$(POD_NAME)." .)) -}}
  {{- end -}}
  {{- join "," $hosts -}}
{{- end }}

{{/* Selects the brokers. Kubernetes rejects an upgrade that changes it. */}}
{{- define "laminarmq.selector" -}}
app.kubernetes.io/name: laminarmq
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/component: broker
{{- end }}

{{/* The metadata of an object. Takes a dict with "root", and optionally a "suffix" of the name and further "labels". */}}
{{- define "laminarmq.metadata" -}}
{{- $labels := dict
  "app.kubernetes.io/name" "laminarmq"
  "app.kubernetes.io/instance" .root.Release.Name
  "app.kubernetes.io/managed-by" .root.Release.Service
-}}
name: {{ print (include "laminarmq.name" .root) (.suffix | default "") | quote }}
namespace: {{ quote .root.Release.Namespace }}
labels: {{- merge $labels (.labels | default dict) | toYaml | nindent 2 }}
{{- end }}
