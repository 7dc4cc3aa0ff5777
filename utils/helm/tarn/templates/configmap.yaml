apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tarn.metadata" (list . "") | nindent 2 }}
data:
  # The next upgrade compares its size with these.
  pods: {{ include "tarn.pods" . | quote }}
  shards: {{ quote .Values.shards }}
  {{- dict "tarn.conf" (include "tarn.config" .) | toYaml | nindent 2 }}
  users: {{ include "tarn.users" . | quote }}
  {{- (.Files.Glob "files/*.sh").AsConfig | nindent 2 }}
