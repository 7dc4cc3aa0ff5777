{{/* The files in /secret, each with the Secret's name and key that it comes from. */}}
{{- define "tarn.secretFiles" -}}
{{- $auth := .Values.auth }}
{{- $own := include "tarn.secretName" . }}
{{- $existing := tpl $auth.existingSecret . }}
{{- $files := dict }}
{{- if $auth.enabled }}
  {{- $key := and $existing $auth.existingSecretPasswordKey | default "redis-password" }}
  {{- $_ := set $files "password" (dict "name" ($existing | default $own) "key" $key) }}
{{- end }}
{{- if include "tarn.isCluster" . }}
  {{- $key := $auth.existingSecretClusterKey }}
  {{- $_ := set $files "cluster-secret" (dict "name" (and $key $existing | default $own) "key" ($key | default "cluster-secret")) }}
{{- end }}
{{- range ternary $auth.acl.users list $auth.acl.enabled }}
  {{- $file := print "user-" .username }}
  {{- $_ := set $files $file (dict "name" $own "key" $file) }}
  {{- if not .password }}
    {{- $_ := set $files $file (dict "name" (tpl $auth.acl.userSecret $) "key" .username) }}
  {{- end }}
{{- end }}
{{- range $file, $source := include "tarn.alternates" . | fromYaml }}
  {{- if $source.key }}
    {{- $_ := set $files $file (pick $source "name" "key") }}
  {{- else if $source.value }}
    {{- /* The last step of a rotation deletes this key while pods of the previous revision still refer to it. */}}
    {{- $_ := set $files $file (dict "name" $own "key" $file "optional" true) }}
  {{- end }}
{{- end }}
{{- toYaml $files }}
{{- end }}

{{/* The second credentials of a rotation, by file in /secret. Each has a key of the user's Secret, a value, or neither. */}}
{{- define "tarn.alternates" -}}
{{- $auth := .Values.auth }}
{{- $existing := tpl $auth.existingSecret . }}
{{- $all := dict }}
{{- if $auth.enabled }}
  {{- $_ := set $all "alternate-password" (dict "name" $existing "key" $auth.existingSecretAlternatePasswordKey "value" $auth.alternatePassword) }}
{{- end }}
{{- if include "tarn.isCluster" . }}
  {{- $_ := set $all "alternate-cluster-secret" (dict "name" $existing "key" $auth.existingSecretAlternateClusterKey "value" $auth.alternateClusterSecret) }}
{{- end }}
{{- range ternary $auth.acl.users list $auth.acl.enabled }}
  {{- $_ := set $all (print "alternate-user-" .username) (dict "name" (tpl $auth.acl.userSecret $) "key" .alternatePasswordKey "value" .alternatePassword) }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* The name of the chart's own Secret, which must not be that of a Secret that the user supplies. */}}
{{- define "tarn.secretName" -}}
{{- $name := include "tarn.fullname" . }}
{{- $taken := list (tpl .Values.auth.existingSecret .) (tpl .Values.auth.acl.userSecret .) (tpl .Values.tls.existingSecret .) }}
{{- $name }}{{ if has $name $taken }}-generated{{ end }}
{{- end }}

{{- define "tarn.tlsSecretName" -}}
{{ tpl .Values.tls.existingSecret . | default (print (include "tarn.fullname" .) "-tls") }}
{{- end }}

{{/* Not empty if the release needs a cluster secret, and the user supplies none. */}}
{{- define "tarn.generatesClusterSecret" -}}
{{ if not (or .Values.auth.clusterSecret .Values.auth.existingSecretClusterKey) }}{{ include "tarn.isCluster" . }}{{ end }}
{{- end }}

{{/* The installed value of a key of the chart's Secret, or a random one that all templates share.
     Takes a list: the root context and the key. */}}
{{- define "tarn.generated" -}}
{{- $root := first . }}
{{- $cache := print "tarn.generated." (last .) }}
{{- if not (hasKey $root $cache) }}
  {{- $installed := lookup "v1" "Secret" $root.Release.Namespace (include "tarn.secretName" $root) }}
  {{- $_ := set $root $cache (dig "data" (last .) "" $installed | b64dec | default (randAlphaNum 32)) }}
{{- end }}
{{- get $root $cache }}
{{- end }}

{{/* A secret salt for the pods' checksum, which would otherwise allow guessing the passwords in the values.
     A supplied auth.clusterSecret is in the checksum and serves as the salt, so "helm template" stays repeatable. */}}
{{- define "tarn.salt" -}}
{{- $password := or .Values.auth.password .Values.auth.alternatePassword .Values.auth.alternateClusterSecret }}
{{- range .Values.auth.acl.users }}{{ $password = or $password .password .alternatePassword }}{{ end }}
{{- if and $password (not .Values.auth.clusterSecret) }}{{ include "tarn.generated" (list . "checksum-salt") }}{{ end }}
{{- end }}

{{/* The TLS options of tarn-cluster and redis-cli, each after a space. */}}
{{- define "tarn.tlsFlags" -}}
{{ if .Values.tls.enabled }} --tls --cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key{{ end }}
{{- end }}
