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
{{- /* With one replica, the server's default applies. Images of 0.5.0 cannot parse "write-quorum auto". */}}
{{- if not (kindIs "string" .Values.writeQuorum) }}
write-quorum {{ .Values.writeQuorum }}
{{- else if gt (int .Values.replica.replicaCount) 1 }}
write-quorum 2
{{- end }}
{{- end }}
{{- if .Values.sentinel.enabled }}
sentinel-{{ $port }} 26379
sentinel-replica-{{ $port }} 6381
sentinel-name {{ .Values.sentinel.masterSet }}
{{- end }}
{{ .Values.commonConfiguration }}
{{- end }}

{{/* Not empty if the user's own options choose the sharded databases. */}}
{{- define "tarn.optionsChooseDatabases" -}}
{{- print .Values.commonConfiguration "\n" (join "\n" .Values.extraFlags) | regexFind `(?im)^\s*(--)?cluster-(sharded-)?databases\b` }}
{{- end }}

{{/* The value shardedDatabases. Empty if it is not set, for a single node, or if options choose the databases.
     With --reuse-values, a release of an earlier chart has no such value. */}}
{{- define "tarn.shardedDatabases" -}}
{{- if and (include "tarn.isCluster" .) (not (include "tarn.optionsChooseDatabases" .)) (not (kindIs "invalid" .Values.shardedDatabases)) }}
{{- .Values.shardedDatabases }}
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
