{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $name := include "tarn.fullname" . }}
{{- $claim := tpl $backup.persistence.existingClaim . | default (print $name "-backup") }}
{{- $service := include "tarn.isCluster" . | empty | ternary "headless" "cluster" }}
{{- $command := printf "sh /config/backup.sh /backup/%s %d --node %s-%s:6379%s" $name (int $backup.keep) $name $service (include "tarn.tlsFlags" .) }}
{{- $args := concat (splitList " " $command) $backup.extraFlags }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "tarn.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        {{- include "tarn.jobPod" (dict "root" . "name" "backup" "args" $args "claim" $claim "resources" $backup.resources) | nindent 8 }}
{{- if not $backup.persistence.existingClaim }}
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
