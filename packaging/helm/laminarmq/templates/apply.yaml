{{- $apply := .Values.apply | default dict }}
{{- if and $apply.files (not .Values.restore.enabled) }}
{{- $security := .Values.security }}
{{- if and $security.enabled (not $security.tlsSecret) (not $apply.caSecret) }}
  {{- fail "apply.files needs apply.caSecret, to verify the brokers; install without it, and store the output of `laminarmq cluster ca` there as ca.crt" }}
{{- end }}
{{- $login := list (printf "--brokers=%s:9092" (include "laminarmq.serviceHost" .)) }}
{{- if $security.enabled }}
  {{- $login = concat $login (list "--security=sasl_ssl" "--user=admin" "--password-file=/etc/laminarmq/security/admin.password") }}
  {{- if $apply.caSecret }}
    {{- $login = append $login "--tls-ca=/etc/laminarmq/ca/ca.crt" }}
  {{- end }}
{{- end }}
{{- $labels := set (include "laminarmq.selector" . | fromYaml) "app.kubernetes.io/component" "apply" }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "laminarmq.metadata" (dict "root" . "suffix" "-apply") | nindent 2 }}
data: {{- toYaml $apply.files | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "laminarmq.metadata" (dict "root" . "suffix" "-apply") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    # A job that has failed stays, because its log has the reason.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{- merge dict $labels .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- toYaml .Values.podAnnotations | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- /* An affinity that keeps the brokers apart could leave no machine for this pod. */}}
      {{- include "laminarmq.pod" (dict "Values" (omit .Values "affinity")) | nindent 6 }}
      {{- /* The files may be the fix for any other problem. */}}
      {{- $wait := list "initContainers" "wait" (list "cluster" "health" "--wait=10m" "--only=no_controller") }}
      {{- $run := list "containers" "apply" (concat (list "apply" "/etc/laminarmq/apply") ($apply.args | default list)) }}
      {{- range $step := list $wait $run }}
      {{ index $step 0 }}:
        - name: {{ index $step 1 }}
          {{- include "laminarmq.program" $ | nindent 10 }}
          resources: {{- toYaml ($apply.resources | default dict) | nindent 12 }}
          args:
            {{- range concat (index $step 2) $login }}
            - {{ include "laminarmq.literal" . }}
            {{- end }}
          {{- with $apply.passwordsSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          volumeMounts:
            - {name: files, mountPath: /etc/laminarmq/apply, readOnly: true}
            {{- if $security.enabled }}
            - {name: security, mountPath: /etc/laminarmq/security, readOnly: true}
            {{- end }}
            {{- if $apply.caSecret }}
            - {name: ca, mountPath: /etc/laminarmq/ca, readOnly: true}
            {{- end }}
      {{- end }}
      volumes:
        - name: files
          configMap: {name: {{ print (include "laminarmq.name" .) "-apply" | quote }}}
        {{- if $security.enabled }}
        - name: security
          secret: {secretName: {{ quote $security.existingSecret }}, defaultMode: 288, items: [{key: admin.password, path: admin.password}]}
        {{- end }}
        {{- with $apply.caSecret }}
        - name: ca
          secret: {secretName: {{ quote . }}, defaultMode: 288, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
{{- end }}
