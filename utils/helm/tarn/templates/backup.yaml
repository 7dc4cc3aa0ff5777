{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $name := include "tarn.fullname" . }}
{{- $claim := tpl $backup.persistence.existingClaim . | default (print $name "-backup") }}
{{- if $backup.url }}{{ $claim = "" }}{{ end }}
{{- $service := include "tarn.isCluster" . | empty | ternary "headless" "cluster" }}
{{- $location := printf "%s/%s" (tpl ($backup.url | default "/backup") . | trimSuffix "/") $name }}
{{- $flags := printf "--keep %v --alert-after %v --node %s-%s:6379%s" (int $backup.keep | default "all") (dig "alertAfterHours" 26 $backup) $name $service (include "tarn.tlsFlags" .) }}
{{- $args := concat (list "tarn-cluster" "backup" $location) (splitList " " $flags) $backup.extraFlags }}
{{- $pod := dict "root" . "name" "backup" "args" $args "claim" $claim "resources" $backup.resources }}
{{- with $backup.extraEnvVars }}{{ $_ := set $pod "env" (toYaml .) }}{{ end }}
{{- with $backup.existingSecret }}{{ $_ := set $pod "envSecret" (tpl . $) }}{{ end }}
{{- /* Earlier versions of Kubernetes have neither timeZone nor podFailurePolicy. */}}
{{- $isRecent := semverCompare ">=1.26-0" .Capabilities.KubeVersion.Version }}
{{- /* In a local time zone, 03:00 may not exist on the day when daylight saving time begins. */}}
{{- $zone := $backup.timeZone | default (and $isRecent (eq $backup.schedule "0 3 * * *") | ternary "Etc/UTC" "") }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "tarn.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  {{- with $zone }}
  timeZone: {{ quote . }}
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      {{- with $backup.activeDeadlineSeconds }}
      activeDeadlineSeconds: {{ int . }}
      {{- end }}
      # Exit code 1 means that the backup is stored, but old ones were not deleted. A retry would store all data again.
      {{- if $isRecent }}
      podFailurePolicy:
        rules:
          # An evicted pod also exits with code 1, but has stored nothing.
          - {action: Count, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
          - {action: FailJob, onExitCodes: {containerName: backup, operator: In, values: [1]}}
      {{- else }}
      backoffLimit: 0
      {{- end }}
      template:
        {{- include "tarn.jobPod" $pod | nindent 8 }}
{{- if and $claim (not $backup.persistence.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "tarn.metadata" (list . "-backup") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "tarn.claim" (list . $backup.persistence) | nindent 2 }}
---
# Many storage classes bind a claim only when a pod uses it, so "helm --wait" would wait for the first backup.
{{ include "tarn.job" (dict "root" . "name" "bind" "args" (list "test" "-w" "/backup") "claim" $claim) }}
{{- end }}
{{- end }}
