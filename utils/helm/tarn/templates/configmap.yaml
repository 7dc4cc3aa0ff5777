apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tarn.metadata" (list . "") | nindent 2 }}
data:
  # The next upgrade compares itself with these four keys.
  pods: {{ include "tarn.pods" . | quote }}
  shards: {{ quote .Values.shards }}
  sharded-databases: {{ include "tarn.shardedDatabases" . | quote }}
  generates-secret: {{ include "tarn.generatesClusterSecret" . | quote }}
  {{- dict "tarn.conf" (include "tarn.config" .) | toYaml | nindent 2 }}
  users: {{ include "tarn.users" . | quote }}
  {{- (.Files.Glob "files/*.sh").AsConfig | nindent 2 }}
