{{- $auth := .Values.auth }}
{{- $name := include "tarn.fullname" . }}
{{- $data := dict }}
{{- if and $auth.enabled (not (tpl $auth.existingSecret .)) }}
  {{- $_ := set $data "redis-password" ($auth.password | default (include "tarn.generated" (list . "redis-password"))) }}
{{- end }}
{{- if and (include "tarn.isCluster" .) (not $auth.existingSecretClusterKey) }}
  {{- $_ := set $data "cluster-secret" ($auth.clusterSecret | default (include "tarn.generated" (list . "cluster-secret"))) }}
{{- end }}
{{- range ternary $auth.acl.users list $auth.acl.enabled }}
  {{- if .password }}{{ $_ := set $data (print "user-" .username) .password }}{{ end }}
{{- end }}
{{- range $file, $source := include "tarn.alternates" . | fromYaml }}
  {{- if and $source.value (not $source.key) }}{{ $_ := set $data $file $source.value }}{{ end }}
{{- end }}
{{- with include "tarn.salt" . }}
  {{- $_ := set $data "checksum-salt" . }}
{{- end }}
{{- if .Values.metrics.serviceMonitor.enabled }}
  {{- $_ := set $data "metrics-username" .Values.metrics.serviceMonitor.username }}
{{- end }}
{{- if $data }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "tarn.metadata" (list . (include "tarn.secretName" . | trimPrefix $name)) | nindent 2 }}
data:
  {{- range $key, $value := $data }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "tarn.metadata" (list . "-tls") | nindent 2 }}
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (include "tarn.tlsSecretName" .)).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $hosts := list "localhost" (print "*." (include "tarn.domain" .)) }}
  {{- range list $name (print $name "-cluster") }}
    {{- $host := print . "." $.Release.Namespace }}
    {{- $hosts = concat $hosts (list . $host (print $host ".svc") (print $host ".svc." $.Values.clusterDomain)) }}
  {{- end }}
  {{- $ca := genCA (print $name " CA") 3650 }}
  {{- $certificate := genSignedCert $name (list "127.0.0.1") $hosts 3650 $ca }}
  {{ quote .Values.tls.certCAFilename }}: {{ b64enc $ca.Cert }}
  {{ quote .Values.tls.certFilename }}: {{ b64enc $certificate.Cert }}
  {{ quote .Values.tls.certKeyFilename }}: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
