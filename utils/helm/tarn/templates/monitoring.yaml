{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "tarn.metadata" (list . "" $monitor.additionalLabels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tarn.releaseSelector" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: metrics
      interval: {{ $monitor.interval }}
      # A pod keeps its name across restarts, but not its IP address.
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
      {{- $file := eq $monitor.username "default" | ternary "password" (print "user-" $monitor.username) }}
      {{- with get (include "tarn.secretFiles" . | fromYaml) $file }}
      basicAuth:
        username: {name: {{ include "tarn.secretName" $ | quote }}, key: metrics-username}
        password: {{ toJson . }}
      {{- end }}
      {{- if .Values.tls.enabled }}
      {{- $secret := include "tarn.tlsSecretName" . | quote }}
      scheme: https
      tlsConfig:
        serverName: {{ include "tarn.host" . }}
        ca: {secret: {name: {{ $secret }}, key: {{ quote .Values.tls.certCAFilename }}}}
        {{- if .Values.tls.authClients }}
        cert: {secret: {name: {{ $secret }}, key: {{ quote .Values.tls.certFilename }}}}
        keySecret: {name: {{ $secret }}, key: {{ quote .Values.tls.certKeyFilename }}}
        {{- end }}
      {{- end }}
{{- end }}
{{- if .Values.metrics.prometheusRule.enabled }}
{{- /* Each metric is restricted to this release. Otherwise, two releases would raise every alert twice. */}}
{{- $scoped := printf `${1}{namespace="%s",service="%s-headless"}` .Release.Namespace (include "tarn.fullname" .) }}
{{- $backupSeconds := .Values.backup.enabled | ternary (dig "alertAfterHours" 26 .Values.backup) 0 | mulf 3600 | ceil | int }}
{{- $rules := (first (.Files.Get "files/alerts.yml" | fromYaml).groups).rules }}
{{- range $rules }}
  {{- if and (eq .alert "TarnBackupMissing") $backupSeconds }}
    {{- /* The values show that backups are expected, so no target label is needed. The alert belongs to the release,
           so that replacing pods does not restart its timer. */}}
    {{- $_ := set . "expr" `absent(tarn_backup_due_timestamp_seconds and tarn_backup_last_success_timestamp_seconds)` }}
    {{- $_ := set . "for" (printf "%ds" $backupSeconds) }}
    {{- $_ := merge .labels (dict "namespace" $.Release.Namespace "service" (print (include "tarn.fullname" $) "-headless")) }}
    {{- $_ := set .annotations "description" (replace "On {{ $labels.instance }}" (printf "In CronJob %s-backup" (include "tarn.fullname" $)) .annotations.description) }}
  {{- end }}
  {{- $_ := set . "expr" (regexReplaceAll `\b(up|tarn_\w+|redis_\w+)\b` .expr $scoped | replace "}{" ",") }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "tarn.metadata" (list . "" .Values.metrics.prometheusRule.additionalLabels) | nindent 2 }}
spec:
  groups:
    - name: {{ include "tarn.fullname" . | quote }}
      rules: {{- concat $rules .Values.metrics.prometheusRule.rules | toYaml | nindent 8 }}
{{- end }}
