{{- $isCluster := include "tarn.isCluster" . -}}
# The address for ordinary and Sentinel clients. It leads only to ready pods, and each of them serves every key.
apiVersion: v1
kind: Service
metadata:
  {{- include "tarn.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "tarn.serverSelector" . | nindent 4 }}
  ports:
    - {name: tcp-redis, port: {{ .Values.service.ports.redis }}, targetPort: {{ if $isCluster }}standalone{{ else }}clients{{ end }}}
    {{- if .Values.sentinel.enabled }}
    - {name: tcp-sentinel, port: {{ .Values.service.ports.sentinel }}, targetPort: sentinel}
    {{- end }}
---
# Gives each pod a stable DNS name. Pods need these names to form the cluster, before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "tarn.metadata" (list . "-headless" (dict "app.kubernetes.io/component" "headless")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tarn.serverSelector" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 6379}
    {{- if $isCluster }}
    - {name: tcp-bus, port: 16379}
    {{- end }}
    {{- if .Values.metrics.enabled }}
    - {name: metrics, port: 9121}
    {{- end }}
{{- if $isCluster }}
---
# The seed address for Redis Cluster clients and tarn-cluster.
apiVersion: v1
kind: Service
metadata:
  {{- include "tarn.metadata" (list . "-cluster") | nindent 2 }}
spec:
  clusterIP: None
  selector: {{- include "tarn.serverSelector" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 6379}
{{- end }}
