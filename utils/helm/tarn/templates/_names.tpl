{{- define "tarn.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* The prefix of all object names. Its limit of 45 characters leaves space for the suffixes of CronJobs and
     controller revisions. A hash keeps shortened names distinct. */}}
{{- define "tarn.fullname" -}}
{{- $chart := include "tarn.name" . }}
{{- $name := contains $chart .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $chart) }}
{{- $name = regexReplaceAll "[^a-z0-9-]" (.Values.fullnameOverride | default $name | lower) "-" }}
{{- if not (regexMatch "^[a-z]" $name) }}{{ $name = print "tarn-" $name }}{{ end }}
{{- if gt (len $name) 45 }}{{ $name = printf "%s-%s" (trunc 38 $name) (sha256sum $name | trunc 6) }}{{ end }}
{{- $name }}
{{- end }}

{{/* Not empty if the pods form a cluster. */}}
{{- define "tarn.isCluster" -}}
{{ if eq .Values.architecture "replication" }}true{{ end }}
{{- end }}

{{- define "tarn.copies" -}}
{{ if include "tarn.isCluster" . }}{{ add1 .Values.replica.replicaCount }}{{ else }}1{{ end }}
{{- end }}

{{- define "tarn.pods" -}}
{{ mul .Values.shards (include "tarn.copies" .) }}
{{- end }}

{{/* The arguments of tarn-scale that describe this release. */}}
{{- define "tarn.sizeFlags" -}}
--shards {{ .Values.shards }} --replicas {{ sub (include "tarn.copies" .) 1 }}
{{- end }}

{{/* The DNS name of the main Service. */}}
{{- define "tarn.host" -}}
{{ include "tarn.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "tarn.domain" -}}
{{ include "tarn.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The names under which port 9121 answers, besides IP addresses: the Services and the pods, with each DNS suffix. */}}
{{- define "tarn.webHosts" -}}
{{- $name := include "tarn.fullname" . }}
{{- $namespace := print "." .Release.Namespace }}
{{- $hosts := list }}
{{- range list $name (print $name "-headless") (print "*." $name "-headless") }}
{{- $hosts = concat $hosts (list . (print . $namespace) (print . $namespace ".svc") (print . $namespace ".svc." $.Values.clusterDomain)) }}
{{- end }}
{{- concat $hosts (.Values.metrics.hosts | default list) | join " " }}
{{- end }}

{{/* Selects all pods of the release, including those of Jobs. */}}
{{- define "tarn.releaseSelector" -}}
app.kubernetes.io/name: {{ include "tarn.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "tarn.serverSelector" -}}
{{ include "tarn.releaseSelector" . }}
app.kubernetes.io/component: server
{{- end }}

{{/* The metadata of an object. Takes a list: the root context, the name's suffix, and further labels. */}}
{{- define "tarn.metadata" -}}
{{- $root := first . }}
{{- $labels := include "tarn.releaseSelector" $root | fromYaml }}
{{- range slice . 2 }}{{ $labels = merge $labels (. | default dict) }}{{ end }}
{{- $chart := printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" }}
{{- $labels = merge $labels (dict "app.kubernetes.io/managed-by" $root.Release.Service "helm.sh/chart" $chart) -}}
name: {{ print (include "tarn.fullname" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- merge $labels $root.Values.commonLabels | toYaml | nindent 2 }}
{{- end }}
