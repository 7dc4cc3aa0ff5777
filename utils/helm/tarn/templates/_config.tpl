{{/* The configuration file, which is the same for all pods. */}}
{{- define "tarn.config" -}}
{{- $port := ternary "tls-port" "port" .Values.tls.enabled -}}
dir /data
{{ $port }} 6379
metrics-port 9121
{{- /* Save rules add up, so the user's rules replace this one. */}}
{{- if not (regexMatch "(?im)^\\s*save\\s" .Values.commonConfiguration) }}
save 3600 1
{{- end }}
protected-mode no
{{- if ((.Values.resources).limits).memory }}
maxmemory 70%
{{- end }}
{{- if .Values.tls.enabled }}
port 0
tls-ca-cert-file /tls/ca.crt
tls-cert-file /tls/tls.crt
tls-key-file /tls/tls.key
tls-auth-clients {{ ternary "yes" "optional" .Values.tls.authClients }}
tls-cluster yes
tls-replication yes
{{- end }}
{{- if include "tarn.isCluster" . }}
cluster-peers
{{- range include "tarn.pods" . | int | until }} {{ include "tarn.fullname" $ }}-{{ . }}.{{ include "tarn.domain" $ }}:6379{{ end }}
cluster-copies {{ include "tarn.copies" . }}
cluster-standalone-{{ $port }} 6380
cluster-preferred-endpoint-type hostname
cluster-require-full-coverage no
cluster-rebalance auto
write-quorum {{ kindIs "string" .Values.writeQuorum | ternary (min 2 .Values.replica.replicaCount) .Values.writeQuorum }}
{{- end }}
{{- if .Values.sentinel.enabled }}
sentinel-{{ $port }} 26379
sentinel-replica-{{ $port }} 6381
sentinel-name {{ .Values.sentinel.masterSet }}
{{- end }}
{{ .Values.commonConfiguration }}
{{- end }}

{{/* One line per user for start.sh: the name, and the quoted ACL rules. */}}
{{- define "tarn.users" -}}
{{- range ternary .Values.auth.acl.users list .Values.auth.acl.enabled }}
{{- $rules := list (dig "keys" "~*" .) (dig "channels" "&*" .) (dig "commands" "+@all" .) | join " " }}
{{- .username }} {{ has .enabled (list false "off") | ternary "off" "on" }}
{{- range regexFindAll "\\S+" $rules -1 }} {{ quote . }}{{ end }}
{{ end }}
{{- end }}
