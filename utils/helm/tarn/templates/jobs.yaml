{{/* The hook runs before the release's objects change, so these variables describe the installed release. */}}
{{- define "tarn.installedEnv" -}}
- name: TARN_INSTALLED_PODS
  valueFrom: {configMapKeyRef: {name: {{ include "tarn.fullname" . | quote }}, key: pods, optional: true}}
- name: TARN_INSTALLED_SHARDS
  valueFrom: {configMapKeyRef: {name: {{ include "tarn.fullname" . | quote }}, key: shards, optional: true}}
- name: TARN_INSTALLED_SHARDED_DATABASES
  valueFrom: {configMapKeyRef: {name: {{ include "tarn.fullname" . | quote }}, key: sharded-databases, optional: true}}
- name: TARN_INSTALLED_GENERATES_SECRET
  valueFrom: {configMapKeyRef: {name: {{ include "tarn.fullname" . | quote }}, key: generates-secret, optional: true}}
- name: TARN_INSTALLED_CLUSTER_SECRET
  valueFrom: {secretKeyRef: {name: {{ include "tarn.secretName" . | quote }}, key: cluster-secret, optional: true}}
{{- end }}
{{- $check := print "tarn-scale check " (include "tarn.sizeFlags" .) }}
{{- with include "tarn.shardedDatabases" . }}
  {{- $check = print $check " --sharded-databases " . }}
{{- end }}
{{- if include "tarn.generatesClusterSecret" . }}
  {{- $check = print $check " --secret-sha256 " (include "tarn.generated" (list . "cluster-secret") | sha256sum) }}
{{- end }}
# Refuses an upgrade or rollback that would delete pods with data. After a refusal, its log gives the reason.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tarn.metadata" (list . "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    {{- $env := include "tarn.installedEnv" . }}
    {{- include "tarn.jobPod" (dict "root" . "name" "check" "args" (splitList " " $check) "env" $env "isHook" true) | nindent 4 }}
{{- if gt (include "tarn.pods" . | int) 3 }}
---
# Adds the pods that an earlier scale-down drained. The first three pods are never drained.
{{ include "tarn.job" (dict "root" . "name" "join" "args" (print "tarn-scale join " (include "tarn.sizeFlags" .) | splitList " ")) }}
{{- end }}
