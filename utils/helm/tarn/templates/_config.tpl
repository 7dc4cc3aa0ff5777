{{/* The configuration file, which is the same for all pods. */}}
{{- define "tarn.config" -}}
{{- $port := ternary "tls-port" "port" .Values.tls.enabled -}}
dir /data
{{ $port }} 6379
metrics-port 9121
{{- if not (regexMatch "(?im)^\\s*metrics-hosts\\s" .Values.commonConfiguration) }}
metrics-hosts {{ include "tarn.webHosts" . }}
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
{{- with (.Values.site).name }}
cluster-site {{ . }}
{{- end }}
{{- with (.Values.site).remotePeers }}
cluster-remote-peers {{ join " " . }}
cluster-bootstrap {{ if $.Values.site.bootstrap }}yes{{ else }}no{{ end }}
{{- end }}
cluster-standalone-{{ $port }} 6380
cluster-standalone-scope cluster
{{- with include "tarn.shardedDatabases" . }}
cluster-sharded-databases {{ . }}
{{- end }}
{{- if .Values.relaxedOrder }}
cluster-relaxed yes
{{- end }}
{{- if (.Values.replicaReads).enabled }}
cluster-standalone-replica-reads yes
cluster-replica-reads {{ .Values.replicaReads.consistency | default "lease" }}
{{- end }}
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

{{/* The value shardedDatabases. Empty for a single node, or if the user's own options choose the databases.
     With --reuse-values, a release of an earlier chart has no such value. */}}
{{- define "tarn.shardedDatabases" -}}
{{- $options := print .Values.commonConfiguration "\n" (join "\n" .Values.extraFlags) }}
{{- if and (include "tarn.isCluster" .) (not (regexMatch `(?im)^\s*(--)?cluster-(sharded-)?databases\b` $options)) }}
{{- .Values.shardedDatabases | default "0" }}
{{- end }}
{{- end }}

{{/* One line per user for start.sh: the name, and the quoted ACL rules. */}}
{{- define "tarn.users" -}}
{{- range ternary .Values.auth.acl.users list .Values.auth.acl.enabled }}
{{- $rules := list (dig "keys" "~*" .) (dig "channels" "&*" .) (dig "commands" "+@all" .) | join " " }}
{{- .username }} {{ has .enabled (list false "off") | ternary "off" "on" }}
{{- range regexFindAll "\\S+" $rules -1 }} {{ quote . }}{{ end }}
{{ end }}
{{- end }}
