{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tarn.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "tarn.serverSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "tarn.releaseSelector" . | nindent 14 }}
        {{- with .Values.networkPolicy.remoteSite }}{{ toYaml . | nindent 8 }}{{ end }}
    - ports:
        - port: 6379
        {{- if include "tarn.isCluster" . }}
        - port: 6380
        {{- end }}
        {{- if .Values.sentinel.enabled }}
        - port: 6381
        - port: 26379
        {{- end }}
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels: { {{- include "tarn.fullname" . }}-client: "true"}
      {{- end }}
    {{- if and .Values.metrics.enabled .Values.networkPolicy.metrics.allowExternal }}
    - ports:
        - port: 9121
    {{- end }}
    {{- with .Values.networkPolicy.extraIngress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
